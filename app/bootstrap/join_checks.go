package bootstrap

import (
	"context"
	"errors"
	"path"
	"slices"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/bootstrap/claim"
	"github.com/hactl/hactl/phases/bootstrap/publish"
	"github.com/hactl/hactl/phases/certs/kubeconfig"
	"github.com/hactl/hactl/phases/certs/pki"
	"github.com/hactl/hactl/phases/controlplane"
	"github.com/hactl/hactl/phases/etcd/external"
	"github.com/hactl/hactl/phases/etcd/member"
	"github.com/hactl/hactl/phases/machine/preflight"
)

// preflightTask makes the task of the checks.
func (j *joiner) preflightTask(s *Joining) preflight.Task {
	c := j.config
	t := j.PreflightOf(c, !j.worker())
	t.Joining = true
	t.Absent = []string{
		path.Join(config.KubernetesDir, "kubelet.conf"), path.Join(config.KubernetesDir, "bootstrap-kubelet.conf"), j.in.Config.CACertPath,
	}
	t.AlreadyInitialised = func(context.Context) (bool, error) { return s.claim.Resumed, nil }
	t.Extra = []faults.Check{
		{Name: "NodeName", Run: func(ctx context.Context) error {
			return preflight.NodeName(ctx, j.Host, kube.Patient(j.boot, c.Timeouts.KubernetesAPI), preflight.Name{
				// A control plane needs the certificate key, which is worth more than a name.
				Node: c.Node.Name, Strict: j.worker() || s.Identity.Strict, Addresses: j.Addresses, Owns: j.Identity.Owns,
			})
		}},
	}
	if j.Program != "kubeadm" {
		t.Extra = append(t.Extra, rangesCheck(j.Machine, c, func(context.Context) bool { return true }))
	}
	var etcd *member.Task
	if t.Worker {
		t.Images = workerImages(&c.Cluster)
	} else {
		j.controlPlaneChecks(&t, s)
		etcd = &s.member.Task
	}
	t.Extra = append(t.Extra, j.StartupChecks(&s.NodeTasks, c, etcd, true)...)
	j.Checks(&t)
	return t
}

// controlPlaneChecks adds what only a control plane needs.
func (j *joiner) controlPlaneChecks(t *preflight.Task, s *Joining) {
	c := j.config
	once := onceValues(func(ctx context.Context) (*rehearsal, error) { return j.rehearse(ctx, s) }) // for several checks, which run at the same time
	t.Peers = func(ctx context.Context) ([]preflight.Peer, error) {
		r, err := once(ctx)
		if err != nil {
			return nil, nil // another check reports why
		}
		return preflight.Peers(ctx, r.admin, c.Node.Name, c.Cluster.Etcd.Local != nil)
	}
	t.Extra = append(t.Extra, j.UsersCheck(&c.Cluster),
		j.ProbesCheck(&s.NodeTasks, c, func(context.Context) (*config.Cluster, error) { return &c.Cluster, nil }),
		preflight.FileModes(j.Host, slices.Concat(pki.KeyFiles(&s.PKI), kubeconfig.JoinFiles(&s.Kubeconfig))),
		faults.Check{Name: "Certificates", Run: func(ctx context.Context) error {
			r, err := once(ctx)
			if err != nil {
				return err
			}
			with := s.PKI
			with.Host = r.files
			return errors.Join(pki.Problems(ctx, &with)...)
		}},
		faults.Check{Name: "Kubeconfigs", Run: func(ctx context.Context) error {
			r, err := once(ctx)
			if err != nil {
				return nil // another check reports why
			}
			with := s.Kubeconfig
			with.Host = r.files
			return errors.Join(kubeconfig.JoinProblems(ctx, &with)...)
		}},
		faults.Check{Name: "MustMatch", Run: func(ctx context.Context) error {
			if err := claim.MustMatch(j.in.Given, &c.Cluster); err != nil {
				return err
			}
			r, err := once(ctx)
			pods, _, err2 := controlplane.Pods(ctx, &s.ControlPlane)
			if err != nil || err2 != nil {
				return nil // another check reports why
			}
			return errors.Join(claim.MatchRunning(ctx, r.admin, c.Node.Name, pods), r.fetchKey(ctx, s.Encryption))
		}},
		faults.Check{Name: "VersionSkew", Run: func(ctx context.Context) error {
			r, err := once(ctx)
			if err != nil {
				return nil // another check reports why
			}
			return j.checkSkew(ctx, s, r.admin, &s.Preflight)
		}},
		faults.Check{Name: "SameLoadBalancer", Run: func(context.Context) error {
			return claim.SameLoadBalancer(j.in.Config.LoadBalancer, c.Cluster.LoadBalancer)
		}},
		faults.Check{Name: "KubeVIP", Run: func(ctx context.Context) error {
			r, err := once(ctx)
			if err != nil {
				return nil // another check reports why
			}
			return j.checkKubeVIP(ctx, r.admin)
		}},
		faults.Check{Name: "VirtualAddress", Run: func(ctx context.Context) error { return s.Balancing.Problems(ctx) }},
	)
	t.Extra = append(t.Extra, s.Datastore.Checks()...)
	t.Extra = append(t.Extra, j.ExternalChecks(&c.Cluster, &external.Task{Joining: true}, func(ctx context.Context) (host.Files, error) {
		r, err := once(ctx)
		if err != nil {
			return nil, err
		}
		return r.files, nil
	})...)
}

// onceValues is sync.OnceValues for a function that may wait for a cluster: the others wait at a
// channel, as testing/synctest needs it.
func onceValues[T any](do func(context.Context) (T, error)) func(context.Context) (T, error) {
	var value T
	var err error
	first := make(chan bool, 1)
	first <- true
	return func(ctx context.Context) (T, error) {
		if <-first {
			value, err = do(ctx)
		}
		first <- false
		return value, err
	}
}

// rehearsal is what a joining control plane would have after its first
// phases, in memory only: a key that opens nothing is found before anything
// is written, and preflight may ask the cluster what a bootstrap token may
// not.
type rehearsal struct {
	files *host.Overlay
	admin kube.API
}

func (j *joiner) rehearse(ctx context.Context, s *Joining) (*rehearsal, error) {
	r := &rehearsal{files: host.NewOverlay(j.Host)}
	t := Joining{download: s.download, NodeTasks: app.NodeTasks{PKI: s.PKI, Kubeconfig: s.Kubeconfig}}
	t.download.Host, t.PKI.Host, t.Kubeconfig.Host, t.Kubeconfig.Keys = r.files, r.files, r.files, nil
	t.Kubeconfig.Algorithm = certs.ECDSAP256 // an RSA key takes as long as all other checks
	list := []workflow.Phase[Joining]{
		workflow.Lift(publish.DownloadPhase(), func(s *Joining) *publish.Task { return &s.download }),
		workflow.Lift(pki.SharedPhase(), func(s *Joining) *pki.Task { return &s.PKI }),
		workflow.Lift(kubeconfig.AdminPhase(), func(s *Joining) *kubeconfig.Task { return &s.Kubeconfig }),
	}
	if err := workflow.Run(ctx, list, &t, workflow.Options{Now: j.Now}); err != nil {
		return nil, app.WithoutPhase(err)
	}
	r.admin = kube.Patient(j.DialAPI(r.files, j.found.Endpoint, []string{nodefiles.Conf("admin.conf")}), j.config.Timeouts.KubernetesAPI)
	return r, nil
}
