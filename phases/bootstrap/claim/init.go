package claim

import (
	"context"
	"errors"
	"path"
	"slices"
	"strings"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/templates/staticpod"
)

// Init is what InitPhase works from.
type Init struct {
	Files   host.Files
	Cluster *config.Cluster
	// Ignore names the checks of preflight whose failures are warnings.
	Ignore []string
	// Before is what an earlier run noted, nil if there was none; Now is what
	// this run would note.
	Before *nodefiles.Record
	Now    nodefiles.Record
	// Same says whether the manifest of a static pod on this node is the one
	// that this run would write.
	Same func(ctx context.Context, pod string) (bool, error)

	// Resumed says that an earlier run with this configuration is continued.
	// Judge sets it.
	Resumed bool
}

// InitPhase is the first phase of an init: whether it may begin on this node.
func InitPhase() workflow.Phase[Init] {
	p := phase([]string{nodefiles.JournalPath, config.KubernetesDir, "data of etcd"}, (*Init).Judge)
	p.Flags, p.Patches, p.Version = []string{"ignore-preflight-errors"}, true, true // it compares manifests
	return p
}

// phase makes the phase of init and of join: a check, which runs every time.
func phase[T any](reads []string, judge func(*T, context.Context) error) workflow.Phase[T] {
	return workflow.Phase[T]{
		Name: "claim", Title: "check that this node may be used", Reads: reads, Required: true, Worker: true,
		Apply: func(ctx context.Context, t *T) error { return judge(t, ctx) },
	}
}

// Judge refuses a node that another configuration or another cluster has. The
// error is a *faults.Fault.
func (t *Init) Judge(ctx context.Context) error {
	if err := t.sameConfiguration(ctx); err != nil {
		return err
	}
	return t.mayBegin(ctx)
}

// OnlyOurs says whether this node has static pods, and all as this run would
// write them.
func (t *Init) OnlyOurs(ctx context.Context) bool {
	v := t.inventory(ctx)
	return len(v.other) == 0 && len(v.same) > 0
}

// inventory is what a node has of a cluster.
type inventory struct {
	// same and other are the manifests that this run would write and those
	// that it would not.
	same, other []string
	data        string // of etcd, "" if there is none
	missing     []string
	server      string // that the kubelet talks to, "" without kubelet.conf
	rotated     bool   // the kubelet has got a certificate of its own
}

// inventory looks at the node. What cannot be read is left to preflight.
func (t *Init) inventory(ctx context.Context) inventory {
	var v inventory
	for _, name := range nodefiles.StaticPods() {
		file := staticpod.Path(config.ManifestsDir, name)
		if !nodefiles.Any(ctx, t.Files, file) {
			continue
		}
		if same, err := t.Same(ctx, name); err == nil && same {
			v.same = append(v.same, file)
		} else {
			v.other = append(v.other, file)
		}
	}
	if l := t.Cluster.Etcd.Local; l != nil && nodefiles.Any(ctx, t.Files, nodefiles.WAL(l.DataDir)) {
		v.data = l.DataDir
		// They are made before etcd first runs, and no others open its data.
		for _, name := range []string{"ca.crt", "sa.key", "etcd/ca.crt"} {
			if file := path.Join(t.Cluster.CertificatesDir, name); !nodefiles.Any(ctx, t.Files, file) {
				v.missing = append(v.missing, file)
			}
		}
	}
	v.server, v.rotated = t.kubeletServer(ctx)
	return v
}

// kubeletServer says which API server the kubelet talks to, and whether with
// a certificate that the cluster gave it.
func (t *Init) kubeletServer(ctx context.Context) (server string, rotated bool) {
	conf, err := nodefiles.ReadKubeconfig(ctx, t.Files, nodefiles.Conf("kubelet.conf"))
	if err != nil || conf.Cluster == nil {
		return "", false
	}
	return conf.Cluster.Server, conf.User != nil && conf.User.ClientCertificate != ""
}

// mayBegin refuses to make a new cluster where there is one: on a node that
// belongs to another one, or beside data that the new one would lose. What
// users ask preflight to ignore is ignored here too.
func (t *Init) mayBegin(ctx context.Context) error {
	v := t.inventory(ctx)
	ours := madeByInit(t.Before)
	ignored := func(kind string, paths ...string) bool {
		return !slices.ContainsFunc(paths, func(p string) bool { return !ignores(t.Ignore, kind+strings.ReplaceAll(p, "/", "-")) })
	}
	t.Resumed = len(v.other) == 0 && (len(v.same) > 0 || ours && v.data != "" && len(v.missing) == 0)
	switch {
	case t.Before != nil && t.Before.Use == nodefiles.UseJoin:
		return joined(v, "it joined the cluster as "+t.Before.Node+" ("+nodefiles.JournalPath+")")
	case len(v.other) > 0 && !ignored("FileAvailable-", v.other...):
		return foreign(v, ours)
	case v.data != "" && len(v.missing) > 0 && !ignored("DirAvailable-", v.data):
		return orphaned(v, "its certificates are gone: "+strings.Join(v.missing, ", "))
	case v.data != "" && !t.Resumed && !ignored("DirAvailable-", v.data):
		return orphaned(v, "and this node has no control plane that it belongs to")
	case v.data == "" && len(v.same) == 0 && !ours && v.rotated:
		return joined(v, "")
	}
	return nil
}

// ignores says whether the user has asked to ignore a preflight check.
func ignores(list []string, check string) bool {
	return slices.ContainsFunc(list, func(name string) bool {
		name = strings.TrimSpace(name)
		return strings.EqualFold(name, "all") || strings.EqualFold(name, check)
	})
}

// found lists what the node has, a line each.
func (v inventory) found(first ...string) error {
	lines := slices.DeleteFunc(first, func(line string) bool { return line == "" })
	if v.server != "" {
		lines = append(lines, "its kubelet talks to "+v.server)
	}
	if v.data != "" {
		lines = append(lines, "etcd has data in "+v.data)
	}
	return errors.New(strings.Join(lines, "\n"))
}

// joined is for a node that joined a cluster.
func joined(v inventory, how string) error {
	return faults.CodeUnsafe.Fault("this machine is a node of a cluster already", v.found(how)).With(
		faults.ChosenHost.Run("to make a further control plane of that cluster, run on one of its control planes",
			"hactl token create --control-plane"),
		faults.Here.Run("if this machine should leave that cluster", "hactl reset").Then("then the same command again"))
}

// foreign is for a node with a control plane that this init would not make.
func foreign(v inventory, ours bool) error {
	names := strings.Join(v.other, ", ")
	if ours {
		return faults.CodeUnsafe.Fault("this machine is a control plane already, and something has changed it since",
			v.found("not as this configuration, with this version of hactl, makes them: "+names)).With(
			faults.Say("if it was upgraded or changed on purpose, there is nothing to do: init is over"),
			faults.Here.Run("if its Node was deleted", "hactl init phase mark-control-plane && hactl init phase register-identity"),
			faults.Here.Run("to rewrite one of them, such as the API server's", "hactl init phase control-plane apiserver"),
			faults.Here.Run("if the cluster is no longer wanted", "hactl reset").Then("then the same command again"))
	}
	return faults.CodeUnsafe.Fault("this machine is a control plane of a cluster already",
		v.found("not made by an init with this configuration: "+names)).With(
		faults.Say("if an earlier init made it, run with the configuration of that time"),
		faults.Here.Run("if the cluster is no longer wanted", "hactl reset").Then("then the same command again"))
}

// orphaned is for data without the cluster around it.
func orphaned(v inventory, why string) error {
	return faults.CodeUnsafe.Fault("there is the data of a cluster on this machine, in "+v.data,
		errors.New("a new cluster could not use it, or would mix with it; "+why)).With(
		faults.Here.Run("keep it, and begin with nothing", etcd.SetAside(v.data)),
		faults.Here.Run("if it is no longer wanted", "hactl reset").Then("then the same command again"),
		faults.Here.Run("to bring that cluster up again, put its /etc/kubernetes/pki back and run",
			"hactl init --ignore-preflight-errors=DirAvailable-"+strings.ReplaceAll(v.data, "/", "-")))
}
