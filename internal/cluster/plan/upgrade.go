package plan

import (
	"cmp"
	"errors"
	"regexp"
	"slices"
	"strings"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/cluster/spec"
	"github.com/hactl/hactl/internal/phases/shared/kubeletunit"
	"github.com/hactl/hactl/internal/release"
	"github.com/hactl/hactl/phases"
	"github.com/hactl/hactl/phases/upgrade"
)

var exactVersion = regexp.MustCompile(`^v\d+\.\d+\.\d+[\w.+-]{0,64}$`)

// UpgradeDue reports whether Apply needs the result of hactl upgrade plan.
func UpgradeDue(s *spec.Spec, state *State) bool {
	want, c := s.Cluster.Version, state.Cluster.Config
	differs := func(h spec.Host) bool {
		f := state.Hosts[h.Name]
		return f.Joined() && (f.APIServerVersion != want || f.kubeletVersion() != want)
	}
	return c.Version != want || c.Emulated() != "" || slices.ContainsFunc(s.Present(spec.ControlPlane), differs)
}

func (h *HostState) kubeletVersion() string { return cmp.Or(h.Kubelet.Running, h.Kubelet.Installed) }

// upgrader adds the stages of an upgrade, and tracks the versions after them.
type upgrader struct {
	*builder
	version           string            // of the cluster's configuration
	servers, kubelets map[string]string // by host
	emulating, saved  bool
}

// upgrade takes the cluster to the file's version, along the path that a control plane has
// worked out. Of that answer it uses only the versions and the number of rounds for etcd.
func (b *builder) upgrade() {
	c, want := b.state.Cluster, b.spec.Cluster.Version
	u := upgrader{builder: b, version: c.Config.Version, emulating: c.Config.Emulated() != ""}
	u.servers, u.kubelets = map[string]string{}, map[string]string{}
	for _, h := range b.joined(spec.ControlPlane, spec.Worker) {
		u.servers[h.Name], u.kubelets[h.Name] = u.version, cmp.Or(b.facts(h).kubeletVersion(), u.version)
		if b.facts(h).Joined() {
			u.servers[h.Name] = b.facts(h).APIServerVersion
		}
	}
	if c.Upgrade != nil {
		if b.blocked("the upgrade") {
			return
		}
		u.follow(c.Upgrade)
	}
	if u.emulating {
		b.note("the cluster emulates the previous version: apply without --emulate to finish, or the previous file to go back")
		return
	}
	u.replaceKubelets(func(h spec.Host) bool { return u.kubelets[h.Name] != want })
}

func (u *upgrader) follow(p *upgrade.Plan) {
	want := u.spec.Cluster.Version
	switch {
	case len(p.Problems) > 0:
		u.fail(phases.CodePreflight.Fault("the cluster cannot go to "+want, errors.New(strings.Join(p.Problems, "\n")),
			"for details, run on "+u.state.Cluster.Via+": hactl upgrade plan "+want))
	case len(p.Path) == 0 || p.Path[len(p.Path)-1].Version != want ||
		slices.ContainsFunc(p.Path, func(h upgrade.Hop) bool { return !exactVersion.MatchString(h.Version) }):
		u.fail(errors.New("hactl upgrade plan on " + u.state.Cluster.Via + " has no valid path to " + want))
	}
	u.Notes = append(u.Notes, p.Warnings...)
	for i, hop := range p.Path {
		u.replaceKubelets(func(h spec.Host) bool {
			return release.Older(u.kubelets[h.Name], u.version) && !kubeletunit.Fits(u.kubelets[h.Name], hop.Version)
		})
		u.hop(hop, u.options.Emulate && i == len(p.Path)-1)
	}
}

func (u *upgrader) hop(hop upgrade.Hop, emulate bool) {
	to := hop.Version
	behind := where(u.joined(spec.ControlPlane), func(h spec.Host) bool { return u.servers[h.Name] != to })
	switch {
	case u.version != to:
		args := []string{"upgrade", "apply", to}
		if config.Minor(u.version) != config.Minor(to) {
			u.emulating = emulate && release.Older(u.version, to)
		}
		if u.emulating {
			args = append(args, "--emulate")
		}
		u.round("upgrade to "+to, "the cluster has "+u.version, args...)
	case len(behind) > 0:
		u.roll("upgrade to "+to, "it is behind the cluster", append(behind, u.joined(spec.Worker)...), "upgrade", "node")
	}
	u.version = to
	for name := range u.servers {
		u.servers[name] = to
	}
	rounds := etcdRounds(hop)
	if u.emulating && !emulate {
		u.round("finish "+to, "the cluster emulates the previous version", "upgrade", "finish")
		u.emulating = false
		if u.state.Cluster.Config.Etcd.Local != nil {
			rounds = max(rounds, 1) // the path does not look beyond an emulation
		}
	}
	for ; rounds > 0 && !u.emulating; rounds-- {
		u.roll("upgrade etcd", "etcd takes one step at a time", u.joined(spec.ControlPlane), "upgrade", "etcd")
	}
}

// round runs a command on the lead, and lets all other nodes follow.
func (u *upgrader) round(name, reason string, args ...string) {
	u.snapshot()
	follow := tasks(u.followers(spec.ControlPlane, spec.Worker), reason, func(h spec.Host) []Step {
		return []Step{u.restart(h, "upgrade", "node")}
	})
	u.add(Stage{Name: name, Pace: Rolling}, append([]Task{task(u.lead, reason, u.restart(u.lead, args...))}, follow...)...)
}

func etcdRounds(hop upgrade.Hop) (rounds int) {
	count := map[string]int{}
	for _, s := range hop.Steps {
		if s.Command == "hactl upgrade etcd" {
			count[s.Node]++
			rounds = max(rounds, count[s.Node])
		}
	}
	return rounds
}

func (u *upgrader) snapshot() {
	if u.saved || u.options.NoSnapshot {
		return
	}
	u.saved = true
	if len(u.options.Recipients) == 0 {
		u.fail(phases.CodeUsage.Fault("an upgrade begins with a snapshot, which needs a key", nil,
			"name an age or SSH public key: --recipient KEY", "or go without: --no-snapshot"))
	}
	args := []string{"etcd", "snapshot", "save"}
	if u.state.Cluster.Config.Datastore != nil {
		args = []string{"datastore", "dump"}
	}
	for _, key := range u.options.Recipients {
		args = append(args, "--recipient", key)
	}
	u.add(Stage{Name: "snapshot", Pace: Serial}, task(u.lead, "an upgrade follows", hactl(u.lead, args...)))
}

func (u *upgrader) replaceKubelets(due func(spec.Host) bool) {
	nodes := u.joined(spec.ControlPlane, spec.Worker)
	args := append([]string{"upgrade", "node", "--kubelet", "--replace-kubelet"}, u.spec.SourceFlags()...)
	if max(len(nodes), len(u.nodes)) > 1 { // otherwise, pods have nowhere to go
		args = append(args, "--drain")
	}
	nodes = where(nodes, due)
	if len(nodes) > 0 && !u.blocked("the upgrade of the kubelets") {
		u.roll("kubelet "+u.version, "its kubelet has not been upgraded", nodes, args...)
	}
	for _, h := range nodes {
		u.kubelets[h.Name] = u.version
	}
}
