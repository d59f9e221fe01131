package node

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"sigs.k8s.io/yaml"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/controlplane/roster"
	"github.com/hactl/hactl/internal/etcd/etcdmember"
	"github.com/hactl/hactl/internal/etcd/membership"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/kubeletconf"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/node/staticpods"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/controlplane/ready"
	"github.com/hactl/hactl/phases/etcd/etcdhost"
	"github.com/hactl/hactl/phases/lb/loadbalancer"
	"github.com/hactl/hactl/phases/lb/localbalancer"
	"github.com/hactl/hactl/phases/node/identity"
	"github.com/hactl/hactl/phases/node/readdress"
	"github.com/hactl/hactl/phases/upgrade/rollout"
	"github.com/hactl/hactl/templates/staticpod"
)

// AddressInput is what SetAddress needs from its caller.
type AddressInput struct {
	// From is the lost address; zero means that of this control plane. To is the new one.
	From, To netip.Addr
	DryRun   bool
	// Moves is a list of those of the whole cluster, in JSON or YAML. To is then this machine's address.
	Moves string
}

// readdressing is the data of one run of SetAddress.
type readdressing struct {
	task     readdress.Task
	ready    ready.Task
	balancer loadbalancer.Machine
}

// AddressPhases is node set-address, from top to bottom.
func AddressPhases() []workflow.Phase[readdressing] {
	lift := func(list ...workflow.Phase[readdress.Task]) (lifted []workflow.Phase[readdressing]) {
		for _, p := range list {
			lifted = append(lifted, workflow.Lift(p, func(s *readdressing) *readdress.Task { return &s.task }))
		}
		return lifted
	}
	healthy := workflow.Lift(ready.Phase(), func(s *readdressing) *ready.Task { return &s.ready })
	healthy.Skip = func(s *readdressing) string {
		if s.ready.Cluster == nil {
			return "this machine is no control plane"
		}
		return s.task.Idle()
	}
	apply := healthy.Apply
	healthy.Apply = func(ctx context.Context, s *readdressing) error {
		s.ready.API = s.task.OwnAPI(ctx) // only now does the manifest have the new address
		return apply(ctx, s)
	}
	balancer := workflow.Lift(loadbalancer.MovedPhase(), func(s *readdressing) *loadbalancer.Moved {
		return &loadbalancer.Moved{Machine: s.balancer, Old: s.task.Change.Old, Moves: s.task.Change.Moves}
	})
	balancer.Skip = func(s *readdressing) string {
		if !slices.Contains(s.task.Change.Files, loadbalancer.SyncFile) {
			return "no balancer of this node has moved"
		}
		return s.task.Idle()
	}
	return slices.Concat(
		lift(readdress.LocalPhases()...),
		lift(readdress.MemberPhase()),
		[]workflow.Phase[readdressing]{healthy, balancer},
		lift(readdress.ClusterPhases()...),
	)
}

// SetAddress replaces a lost IP address with its successor on this node and, if this node's
// control plane has moved, in etcd and the cluster.
func SetAddress(ctx context.Context, a *app.App, in AddressInput, notify func(workflow.Event)) (*AddressResult, error) {
	for _, address := range []netip.Addr{in.To, cmp.Or(in.From, in.To)} {
		if !address.IsGlobalUnicast() || address.Zone() != "" {
			return nil, faults.CodeUsage.Fault(fmt.Sprintf("%q cannot be the address of a node", address), nil,
				"name one that other machines can reach, such as 10.0.0.11")
		}
	}
	m, err := a.Begin(ctx, in.DryRun, "hactl node set-address")
	if err != nil {
		return nil, err
	}
	defer m.Close()
	if err := m.MayBegin(ctx, app.AddressChange, nil); err != nil {
		return nil, err
	}
	s, err := newReaddressing(ctx, m, in)
	if err != nil {
		return nil, err
	}
	list := AddressPhases()
	if err := workflow.Run(ctx, list, s, workflow.Options{Notify: app.Visible(list, notify), Now: m.Now}); err != nil {
		return nil, err
	}
	s.ready.WarnOfProbes(workflow.Reporting(ctx, "probes", notify, m.Now))
	r := addressResult(ctx, m, &s.task)
	if in.Moves != "" && !in.DryRun && len(r.Leftovers) > 0 {
		notify(m.Warning("these still name an old address: " + textfile.Foreign(strings.Join(r.Leftovers, ", "))))
	}
	return r, nil
}

func newReaddressing(ctx context.Context, m *app.Machine, in AddressInput) (*readdressing, error) {
	var moves []nodeinfo.Move
	err := yaml.UnmarshalStrict(textfile.Decode([]byte(in.Moves)), &moves)
	if err != nil || in.Moves != "" && (len(moves) == 0 || in.From.IsValid()) {
		return nil, faults.CodeUsage.Fault("--moves takes a list, and replaces --from", err,
			"write one such as [{host: cp-1, old: 10.0.0.11, new: 10.1.0.11, member: true}]")
	}
	names, namesErr := m.Names(ctx)
	hostname, hostErr := m.Hostname()
	prefixes, addressErr := m.Addresses()
	plane, planeErr := nodefiles.Cluster(ctx, m.Host, "")
	socket, socketErr := m.RuntimeSocket(ctx)
	unit := etcdmember.Unit()
	// Unfinished operations will write the unit again from its copies.
	unitFiles := []string{unit.File, unit.BeforeRecovery, unit.BeforeReplacement}
	isEtcdHost := plane == nil && nodefiles.Any(ctx, m.Host, unitFiles...)
	if isEtcdHost {
		socketErr = nil
	}
	if err := cmp.Or(namesErr, hostErr, addressErr, planeErr, socketErr); err != nil {
		return nil, err
	}
	m.OpenRuntime(socket)
	settings := kubeletconf.Read(ctx, m.Host)
	certDir, users := config.DefaultCertsDir, []string{settings.Kubeconfig}
	if plane != nil {
		plane.Default()
		certDir, users = plane.CertificatesDir, app.AdminKubeconfigs
	}
	t := readdress.Task{
		Node: staticpods.Node{Host: m.Host, Runtime: m.Runtime, Name: names[0]},
		From: in.From, To: in.To, Hostname: hostname, CertDir: certDir, Kubelet: settings,
		Records: []string{
			rollout.AppliedFile, rollout.BegunFile, config.FollowerConf, loadbalancer.SyncFile, localbalancer.ListFile,
			staticpod.Path(nodefiles.MigrationDir, roster.Etcd),
		},
		Units: []string{loadbalancer.SyncUnit, localbalancer.Unit, identity.Unit},
		API:   func(server string) kube.API { return m.DialAPI(m.Host, server, users) },
		Etcd:  m.EtcdWith(certDir, etcd.OverlayConfig{}),
		Voters: func(ctx context.Context, peerURL string) ([]etcd.Member, []etcd.Member, error) {
			return m.EtcdPresence(ctx, m.Host, certDir, peerURL)
		},
		UpdateMember: func(ctx context.Context, endpoints []string, id uint64, peerURLs []string) error {
			return m.UpdateEtcdMember(ctx, m.Host, certDir, endpoints, etcd.Member{ID: id, PeerURLs: peerURLs})
		},
		Resolve: m.Resolve, Now: m.Now, DryRun: in.DryRun, Moves: moves, Dial: m.DialTCP,
	}
	if isEtcdHost {
		t.Records = unitFiles
		t.Units = nil
		if nodefiles.Any(ctx, m.Host, unit.File) {
			t.Units = []string{etcdmember.UnitName}
		}
		t.Service = func(ctx context.Context) (membership.Flags, error) { return etcdUnitFlags(ctx, m.Host) }
	}
	t.Timeouts.Default()
	for _, p := range prefixes {
		t.Addresses = append(t.Addresses, p.Addr().Unmap())
	}
	return &readdressing{task: t, balancer: m.Balancer(), ready: ready.Task{
		Host: m.Host, Runtime: m.Runtime, Cluster: plane, Timeouts: t.Timeouts, Dir: config.ManifestsDir, Healthy: m.Healthy,
	}}, nil
}

// etcdUnitFlags reads etcd's unit, or else the copy of an unfinished operation.
func etcdUnitFlags(ctx context.Context, files host.Files) (membership.Flags, error) {
	if flags, err := etcdhost.UnitFlags(ctx, files); err != nil || flags != nil {
		return flags, err
	}
	unit := etcdmember.Unit()
	return unit.ReadFlags(ctx, files, unit.BeforeRecovery, unit.BeforeReplacement)
}
