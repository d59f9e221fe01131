package app_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/apptest"
	"github.com/hactl/hactl/app/bootstrap"
	appcerts "github.com/hactl/hactl/app/certs"
	"github.com/hactl/hactl/app/datastore"
	"github.com/hactl/hactl/app/encryption"
	appetcd "github.com/hactl/hactl/app/etcd"
	"github.com/hactl/hactl/app/lb"
	"github.com/hactl/hactl/app/node"
	apprecover "github.com/hactl/hactl/app/recover"
	"github.com/hactl/hactl/app/repair"
	"github.com/hactl/hactl/app/reset"
	"github.com/hactl/hactl/app/upgrade"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/kubeadm"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/nodeinfo"
)

// run runs a command line, and returns its error as a user sees it. Known is false for a line that only looks at
// something, or that this world cannot run.
func (w *pairWorld) run(line string) (failure *app.Explanation, known bool) {
	ctx, began, a := w.T.Context(), time.Now(), *w.app
	for _, prefix := range slices.Backward(slices.Sorted(maps.Keys(w.commands(&a)))) {
		args, found := strings.CutPrefix(line+" ", "hactl "+prefix+" ")
		if !found {
			continue
		}
		updateRecords := repair.KeepRecords(&a)
		err := w.commands(&a)[prefix](ctx, strings.Fields(args))
		time.Sleep(5 * time.Second)
		if err == nil {
			updateRecords(ctx)
			return nil, true
		}
		x := app.Explain(err)
		for _, hint := range app.UnfinishedHints(ctx, w.Host, "hactl "+prefix, x.Code, began) {
			x.Fix = x.Fix.And(hint.String())
		}
		return &x, true
	}
	return nil, false
}

func (w *pairWorld) must(line string) {
	w.T.Helper()
	if failure, known := w.run(line); failure != nil || !known {
		w.T.Fatalf("%s: %v", line, failure)
	}
}

func only[T any](_ T, err error) error { return err }

type command func(ctx context.Context, args []string) error

// commands all accept an outage, because the cluster has one control plane.
func (w *pairWorld) commands(a *app.App) map[string]command {
	outage := upgrade.ReconfigureInput{AllowOutage: true}
	all := map[string]command{
		"init": func(ctx context.Context, args []string) error {
			in := apptest.Input()
			in.Config.Cluster.Version, in.UploadCerts = firstVersion, false
			in.Config.CertificateKey = ""
			if slices.Contains(args, "sqlite") {
				in.Config.Cluster.Datastore = &config.Datastore{Type: config.SQLite}
			}
			w.mayFound.Store(true)
			err := only(bootstrap.Init(ctx, a, in, noTitle, apptest.Silent))
			w.mayFound.Store(err != nil) // the etcd of a failed init may start later
			return err
		},
		"reset": func(ctx context.Context, _ []string) error {
			in := reset.Input{Config: &config.Reset{Force: true}}
			err := only(reset.Reset(ctx, a, in, noTitle, apptest.Silent))
			if err == nil {
				w.forgetCluster()
			}
			return err
		},
		"apply": func(ctx context.Context, args []string) error { return w.apply(ctx, a, args[0]) },
		"node refresh": func(ctx context.Context, _ []string) error {
			return only(upgrade.Refresh(ctx, a, outage, noTitle, apptest.Silent))
		},
		"upgrade apply": func(ctx context.Context, _ []string) error {
			in := upgradeTo(nextVersion)
			return only(upgrade.Upgrade(ctx, a, in, noTitle, apptest.Silent))
		},
		"diff --drop": func(ctx context.Context, _ []string) error {
			return only(upgrade.Diff(ctx, a, upgrade.DiffInput{Drop: true, AllowOutage: true}, noTitle, apptest.Silent))
		},
		"node reload": func(ctx context.Context, args []string) error {
			in := node.ReloadInput{Files: args[:1], AllowOutage: true, Limit: 90 * time.Second}
			if len(args) > 1 {
				in.From = "/root/new"
				w.File(in.From+args[0], strings.ReplaceAll(contentOf[args[0]], "VALUE", args[1]), 0o644)
			}
			return only(node.Reload(ctx, a, in, apptest.Silent))
		},
		"node reboot": func(ctx context.Context, _ []string) error {
			err := only(node.Reboot(ctx, a, node.RebootInput{SkipDrain: true, AllowOutage: !w.hasDeadMember.Load()}, apptest.Silent))
			if err == nil {
				w.boot()
			}
			return err
		},
		"node stop": func(ctx context.Context, _ []string) error {
			return only(node.Stop(ctx, a, node.StopInput{}, apptest.Silent))
		},
		"node resume": func(ctx context.Context, _ []string) error {
			return only(node.Resume(ctx, a, time.Minute, apptest.Silent))
		},
		"node set-address": func(ctx context.Context, _ []string) error {
			return only(node.SetAddress(ctx, a, node.AddressInput{To: netip.MustParseAddr(w.address)}, apptest.Silent))
		},
		"node remember": func(ctx context.Context, _ []string) error { return only(repair.Remember(ctx, a)) },
		"node repair":   func(ctx context.Context, _ []string) error { return repairHost(ctx, a) },
		"certs renew": func(ctx context.Context, args []string) error {
			return only(appcerts.Renew(ctx, a, appcerts.RenewInput{Items: args}, apptest.Silent))
		},
		"certs rotate-ca": func(ctx context.Context, args []string) error { return rotateToTheEnd(ctx, a, args) },
		"encryption": func(ctx context.Context, args []string) error {
			in := encryption.Input{AllowOutage: true}
			in.Action, in.Continue = encryption.Action(args[0]), len(args) > 1
			return only(encryption.Change(ctx, a, in, noTitle, apptest.Silent))
		},
		"node update": func(ctx context.Context, args []string) error {
			w.publishRunc()
			in := node.UpdateInput{Versions: args, Mirror: "/mirror", MaxUnavailable: 1}
			if args[0] == "--rollback" {
				in.Versions, in.Rollback = nil, true
			}
			return only(node.Update(ctx, a, in, apptest.Silent))
		},
		"lb install": func(ctx context.Context, args []string) error {
			in := lb.Input{Program: "haproxy", BindPort: 8443, Servers: args, Check: "readyz"}
			return only(lb.Install(ctx, a, lb.InstallInput{Input: in}, noTitle, apptest.Silent))
		},
	}
	maps.Copy(all, w.datastoreCommands(a))
	return all
}

const snapshotFile = "/var/lib/hactl/first.snapshot"

func (w *pairWorld) datastoreCommands(a *app.App) map[string]command {
	return map[string]command{
		"etcd init": func(ctx context.Context, _ []string) error {
			w.mayFound.Store(true)
			defer w.mayFound.Store(false)
			return only(appetcd.Init(ctx, a, appetcd.HostInput{Runtime: "systemd"}, noTitle, apptest.Silent))
		},
		"etcd snapshot save": func(ctx context.Context, _ []string) error {
			return only(appetcd.SnapshotSave(ctx, a, appetcd.SnapshotSaveInput{File: snapshotFile, Plain: true}, apptest.Silent))
		},
		"recover --snapshot": func(ctx context.Context, _ []string) error {
			return only(apprecover.Restore(ctx, a, apprecover.RestoreInput{File: snapshotFile, Config: config.NewInit()}, noTitle, apptest.Silent))
		},
		"recover": func(ctx context.Context, _ []string) error {
			return only(apprecover.Recover(ctx, a, apprecover.Input{}, noTitle, apptest.Silent))
		},
		"etcd member replace": func(ctx context.Context, _ []string) error {
			in := appetcd.ReplaceInput{Member: "cp-1", Endpoints: []string{otherMembers["etcd-2"]}, Force: true}
			return only(appetcd.Replace(ctx, a, in, noTitle, apptest.Silent))
		},
		"etcd move out": func(ctx context.Context, _ []string) error {
			return only(appetcd.MoveOut(ctx, a, appetcd.MoveInput{}, noTitle, apptest.Silent))
		},
		"etcd upgrade": func(ctx context.Context, _ []string) error {
			w.publishEtcd()
			return only(appetcd.Upgrade(ctx, a, appetcd.UpgradeInput{Version: nextEtcd, Mirror: "/mirror", NoSnapshot: true}, noTitle, apptest.Silent))
		},
		"datastore migrate": func(ctx context.Context, _ []string) error {
			return only(datastore.Migrate(ctx, a, datastore.MigrateInput{}, noTitle, apptest.Silent))
		},
	}
}

// contentOf has the files that a reload can replace.
var contentOf = map[string]string{
	companyCA:       "VALUE",
	kubeletDefaults: "KUBELET_EXTRA_ARGS=--node-labels=a=VALUE\n",
	ownPod:          "kind: Pod\nmetadata: {name: own, namespace: default}\nspec: {containers: [{name: own, image: VALUE}]}\n",
}

// apply gives the API server a flag with a value, and the kubelet another number of pods.
func (w *pairWorld) apply(ctx context.Context, a *app.App, value string) error {
	etcdHosts, moves := "", value == "move-etcd"
	if moves || strings.Contains(string(w.file(serverManifest)), otherMembers["etcd-2"]) {
		etcdHosts = fmt.Sprintf(`etcd: {external: {endpoints: ["https://%s:2379"], caFile: %setcd/ca.crt,
  certFile: %[2]sapiserver-etcd-client.crt, keyFile: %[2]sapiserver-etcd-client.key}}`, otherMembers["etcd-2"], pki)
	}
	docs, err := kubeadm.LoadShared("file", fmt.Appendf(nil, `apiVersion: kubeadm.k8s.io/v1beta4
kind: ClusterConfiguration
encryptionAlgorithm: ECDSA-P256
apiServer: {extraArgs: [{name: external-hostname, value: %s}]}
%s
---
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
maxPods: %d
`, value, etcdHosts, 100+len(value)))
	succeed(w.T, err)
	in := upgrade.ApplyInput{Given: &docs.Init.Cluster, Kinds: docs.Kinds, MoveEtcd: moves}
	in.AllowOutage = true
	return only(upgrade.Apply(ctx, a, in, noTitle, apptest.Silent))
}

// repairHost fails if damage is left.
func repairHost(ctx context.Context, a *app.App) error {
	in := repair.Input{Scope: nodeinfo.ScopeHost, AllowOutage: true, Config: apptest.Input().Config}
	if nodefiles.Any(ctx, a.Host, haproxyFile) {
		in.Scope = nodeinfo.ScopeBalancer
	}
	in.Confirm, in.Mirror = func(context.Context, *repair.Result) error { return nil }, "/mirror"
	r, err := repair.Repair(ctx, a, in, apptest.Silent)
	if err != nil || len(r.Damage) == 0 {
		return err
	}
	d := r.Damage[0]
	return faults.CodeFailed.Fault(d.What(), errors.New(strings.Join(append(d.Evidence, d.Tried...), "\n")), d.Fix.Texts()...)
}

// rotateToTheEnd begins a rotation if args name a key, and follows what the results say.
func rotateToTheEnd(ctx context.Context, a *app.App, args []string) error {
	in := appcerts.RotateInput{AllowOutage: true}
	switch {
	case slices.Contains(args, "--finish"):
		in.Finish = true
	case len(args) > 0 && args[0] == "front-proxy-ca":
		in.Keys = args[:1]
	}
	r, err := appcerts.RotateCA(ctx, a, in, apptest.Silent)
	if err == nil && r.Outcome != "finished" {
		return only(appcerts.RotateCA(ctx, a, appcerts.RotateInput{AllowOutage: true, Finish: true}, apptest.Silent))
	}
	return err
}

// forgetCluster empties the API, whose data a reset has moved aside.
func (w *pairWorld) forgetCluster() {
	for name := range w.Objects() {
		w.Without(objectNamed(name))
	}
	w.c.stored = map[string]string{}
	w.setRoll(roll{peer: "https://" + w.address + ":2380"})
}
