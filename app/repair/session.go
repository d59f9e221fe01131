package repair

import (
	"cmp"
	"context"
	"errors"
	"path"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/app"
	appetcd "github.com/hactl/hactl/app/etcd"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/controlplane/survival"
	"github.com/hactl/hactl/internal/etcd/database"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/machine/units"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/port/wait"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/controlplane/rootless"
	"github.com/hactl/hactl/phases/lb/loadbalancer"
	"github.com/hactl/hactl/phases/machine/preflight"
	"github.com/hactl/hactl/phases/node/identity"
	"github.com/hactl/hactl/phases/node/kubelet"
	"github.com/hactl/hactl/phases/node/marknode"
	"github.com/hactl/hactl/phases/repair"
	"github.com/hactl/hactl/templates/lbfiles"
)

// session is one diagnosis or repair of this machine.
type session struct {
	app    *app.App
	m      *app.Machine
	in     Input
	task   *repair.Task
	notify func(workflow.Event)
	// extra are files that only some callers expect.
	extra []repair.File
	// api is the connection that has worked last, or nil.
	api kube.API
}

func newSession(ctx context.Context, a *app.App, m *app.Machine, in Input) *session {
	s := &session{app: a, m: m, in: in, notify: func(workflow.Event) {}}
	hostname, _ := m.Hostname() // the files have the name, too
	t := &repair.Task{
		Preflight: s.preflight, KeepData: in.KeepData, Suspects: in.Suspects, Check: s.check,
		Host: m.WithAdoptions(ctx), Machine: repair.Identify(ctx, m.Host, hostname), Now: m.Now, Healthy: m.Healthy,
		Software: s.software, Kernel: s.kernel, UnequippedKernels: s.unequippedKernels,
		Refusal:        m.CheckAddress,
		VerifyDatabase: database.Verify, EmptyCluster: s.servesEmptyCluster,
		VerifyLog: func(dir string) error {
			_, err := database.LogEnd(database.Dirs{Log: dir})
			return err
		},
		Remedies: repair.Remedies{
			Render: s.render, Download: s.download, Prepare: s.prepare, Written: s.giveFiles, PeerFlags: s.peerFlags,
			FinalizeKubelet: s.finalizeKubelet, ReplaceMember: s.replaceMember, MarkNode: s.markNode, MayStop: s.mayStop,
			UpdateServices: func(ctx context.Context) error { return m.RunOnServices(ctx, units.UpdatePhase(), s.warnings()) },
		},
	}
	s.task = t
	t.Address, _ = m.Address() // a machine need not have a default route
	t.Balancer = in.Scope == nodeinfo.ScopeBalancer || in.Scope == "" && t.Role == nodeinfo.None && s.hasBalancer(ctx)
	if t.RunsPods() {
		m.OpenRuntime(t.Socket)
		t.Runtime = m.Runtime
	}
	return s
}

func (s *session) hasBalancer(ctx context.Context) bool {
	return slices.ContainsFunc([]loadbalancer.Program{loadbalancer.HAProxy, loadbalancer.Nginx, loadbalancer.Keepalived}, func(p loadbalancer.Program) bool {
		data, _ := s.m.Host.ReadFile(ctx, p.File())
		return lbfiles.OriginOf(data) != lbfiles.Foreign
	})
}

func (s *session) warnings() func(workflow.Event) { return app.OnlyWarnings(s.notify) }

// run runs a phase of another family within a remedy.
func run[T any](ctx context.Context, s *session, p workflow.Phase[T], task *T, only ...string) error {
	return app.WithoutPhase(workflow.Run(ctx, []workflow.Phase[T]{p}, task, workflow.Options{Only: only, Now: s.m.Now}))
}

func (s *session) preflight(ctx context.Context) []*faults.Fault {
	t := preflight.Task{
		Host: s.m.Host, Now: s.m.Now, Worker: s.task.Role != nodeinfo.ControlPlane, KubernetesVersion: s.ownVersion(ctx),
		CgroupV1Allowed: s.task.Kubelet.AcceptsCgroupV1() || s.task.Kubelet.Unreadable != nil, Path: s.m.Programs,
	}
	return t.OfRunning(ctx)
}

// giveFiles gives the components that do not run as root the files that they read.
func (s *session) giveFiles(ctx context.Context) error {
	var users []string
	for _, component := range nodefiles.StaticPods() {
		pod := repair.ReadPod(ctx, s.m.Host, component)
		if pod != nil && pod.Spec.SecurityContext != nil && pod.Spec.SecurityContext.RunAsUser != nil {
			users = append(users, component)
		}
	}
	passwd, _ := s.m.Host.ReadFile(ctx, "/etc/passwd")
	if len(users) == 0 || !strings.Contains(string(passwd), "kubeadm-kas:") { // a patch may name users of its own
		return nil
	}
	c := &config.Cluster{CertificatesDir: s.task.CertDir}
	c.Etcd.Local = &config.LocalEtcd{DataDir: s.task.EtcdDataDir(ctx)}
	if !s.task.Member && !s.task.Kine {
		c.Etcd = config.Etcd{External: app.DatastoreOf(ctx, s.m.Host)}
	}
	accounts := &rootless.Accounts{Host: s.m.Host, Cluster: c}
	for _, component := range users {
		_, _ = accounts.Give(ctx, component) // it fails while another of its files is missing, and runs again after that one
	}
	return nil
}

func (s *session) finalizeKubelet(ctx context.Context) error {
	registration := &config.Node{KubeletArgs: []config.Arg{{Name: "cert-dir", Value: s.task.Kubelet.CertDir}}}
	return run(ctx, s, kubelet.FinalizePhase(), &kubelet.Task{
		Host: s.m.Host, Node: registration, Dir: config.KubeletDir, ConfDir: path.Dir(s.task.Kubelet.Kubeconfig),
	})
}

func (s *session) replaceMember(ctx context.Context) error {
	name := repair.EtcdFlags(ctx, s.m.Host)("name")
	// Force, because a member may still answer from files that are gone.
	in := appetcd.ReplaceInput{Member: cmp.Or(name, s.task.Name), Force: true}
	for _, peer := range s.in.Peers {
		in.Endpoints = append(in.Endpoints, etcd.ClientURL(peer))
	}
	err := s.othersHoldTheData(ctx, in.Endpoints)
	if err != nil {
		return err
	}
	locked := *s.app
	locked.Lock = func(context.Context, string) (func() error, error) { return func() error { return nil }, nil }
	r, err := appetcd.Replace(ctx, &locked, in, func(string) {}, func(e workflow.Event) {
		if e.Kind == workflow.Progress {
			workflow.Report(ctx, e.Reason)
		}
	})
	if err == nil && r.Backup != "" {
		s.task.Kept = append(s.task.Kept, r.Backup)
	}
	s.api = nil
	return app.WithoutPhase(err)
}

// markNode gives a Node what its kubelet does not register. Only one that has lost both labels of a
// control plane is new, and gets the taints: users may have removed those.
func (s *session) markNode(ctx context.Context) error {
	key, err := identity.Load(ctx, s.m.Host)
	if err != nil {
		return err
	}
	if s.task.Role == nodeinfo.ControlPlane {
		api, err := s.connect(ctx)
		if err != nil {
			return err
		}
		live := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: s.task.Name}}
		if err := kube.Patient(api, wait.Outage).Get(ctx, live); err != nil {
			return err
		}
		if _, marked := live.Labels[config.ControlPlaneRole]; !marked {
			task := &marknode.Task{API: api, Node: &config.Node{Name: live.Name, Taints: s.taints(ctx, api, live)}, Limit: wait.Outage}
			if err := run(ctx, s, marknode.MarkPhase(), task); err != nil {
				return err
			}
		}
	}
	own := s.m.DialAPI(s.m.Host, "", []string{s.task.Kubelet.Kubeconfig})
	return run(ctx, s, identity.RegisterPhase(), &identity.Task{Host: s.m.Host, Key: key, Node: s.task.Name, API: own})
}

func (s *session) taints(ctx context.Context, api kube.API, live *corev1.Node) []corev1.Taint {
	if _, old := live.Labels[corev1.LabelNodeExcludeBalancers]; old {
		return nil
	}
	if s.in.Config != nil && s.in.Config.Node.Taints != nil {
		return s.in.Config.Node.Taints
	}
	var nodes kube.NodeMetaList
	if err := api.List(ctx, &nodes, "", "!"+config.ControlPlaneRole); err == nil && len(nodes.Items) <= 1 {
		return nil // without workers, pods have nowhere else to run
	}
	return []corev1.Taint{{Key: config.ControlPlaneRole, Effect: corev1.TaintEffectNoSchedule}}
}

// mayStop refuses to stop a control plane that still serves, unless others can take over.
func (s *session) mayStop(ctx context.Context) error {
	if s.in.AllowOutage || s.task.Role != nodeinfo.ControlPlane {
		return nil
	}
	r, err := s.m.Restarter(ctx, s.task.CertDir, false)
	if err != nil {
		return err
	}
	// The manifests may be among the damage.
	node := r.Dependencies(ctx)
	node.Server = s.ownServer(ctx)
	node.MemberMayWork = nil
	if s.task.Member {
		node.Member = repair.EtcdFlags(ctx, s.m.Host)
	}
	verdict := node.Without(ctx, survival.APIServer|survival.EtcdMember)
	if !verdict.RefusesRestart() {
		return nil
	}
	fixes := append(verdict.Fixes, "repair the other control planes first", "or accept a short outage: --allow-outage")
	return faults.CodeUnsafe.Fault("its control plane would stop, and no other can take over", errors.New(textfile.Foreign(verdict.Why)), fixes...)
}
