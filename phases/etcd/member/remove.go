package member

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/controlplane/roster"
	"github.com/hactl/hactl/internal/etcd/membership"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/templates/staticpod"
)

// RemoveTask is the input of phase remove-etcd-member of reset. It keeps what was
// done, so a use case passes the same one to every call.
type RemoveTask struct {
	Files    host.Files
	API      kube.API // as administrator; nil if the API cannot be reached
	Etcd     membership.Dial
	NodeName string
	Timeouts config.Timeouts
	Dir      string // of the manifests
	// DataDir is that of etcd, as the manifest or the node's record names it.
	DataDir string
	// Advertise is this node's address where it is known, else invalid.
	Advertise netip.Addr
	// Recorded says that this node's record has a member, so that it is
	// looked for even without a manifest.
	Recorded bool
	// Begun says that a join has begun on this node, and there is no data: it may have
	// added a member that has never started.
	Begun    bool
	External bool // etcd runs elsewhere
	// Leave stops this node's API server while its etcd still works; nil if there is none.
	Leave func(context.Context) error
	// Force lets the reset continue although the cluster may not survive it.
	Force bool

	done bool // removed and confirmed, or left with force
}

// RemovePhase is phase remove-etcd-member of reset: it removes this
// node's member from etcd and waits until the other members confirm it.
func RemovePhase() workflow.Phase[RemoveTask] {
	return workflow.Phase[RemoveTask]{
		Name:   "remove-etcd-member",
		Title:  "remove this node's member from etcd",
		Flags:  []string{"kubeconfig", "cert-dir"},
		Reads:  []string{staticpod.Path(config.ManifestsDir, Name), "member list and health of etcd"},
		Writes: []string{"member of etcd"},
		Skip: func(t *RemoveTask) string {
			if t.External {
				return "etcd is external"
			}
			return ""
		},
		Observe: observeRemove,
		Apply:   applyRemove,
	}
}

// identity is what is known of this node's member.
type identity struct {
	name  string
	peers []string
	// cluster is the manifest's initial-cluster, client its client URLs.
	cluster, client string
	// nothing says that the member never had data nor any other member.
	nothing bool
	// unsure says that nothing on this node shows whether a join has added a member.
	unsure bool
	// data says whose data this node has, nil if there is none to read.
	data *etcd.Owner
}

// is compares the ID if this node has data: another machine may have got the
// address or the name since.
func (id identity) is(m etcd.Member) bool {
	if id.data != nil {
		return m.ID == id.data.Member
	}
	for _, p := range id.peers {
		if m.HasPeer(p) {
			return !id.unsure || !m.Started()
		}
	}
	return len(id.peers) == 0 && m.Name == id.name
}

// identify returns nil if this node has no member.
func (t *RemoveTask) identify(ctx context.Context) (*identity, error) {
	flags, err := membership.ReadFlags(ctx, t.Files, t.Dir)
	if err != nil {
		return nil, err
	}
	id, logDir := t.recorded(), nodefiles.WAL(t.DataDir)
	if flags != nil {
		id = &identity{name: cmp.Or(flags("name"), t.NodeName), cluster: flags("initial-cluster"), client: flags("advertise-client-urls")}
		if peers := flags("initial-advertise-peer-urls"); peers != "" {
			id.peers = strings.Split(peers, ",")
		}
		logDir = flags.LogDir(t.DataDir)
	}
	if id == nil {
		return nil, nil
	}
	var file string
	id.data, file, err = membership.ReadOwner(ctx, t.Files, logDir)
	if file != "" {
		err = nil // data that does not name its owner is not compared
	}
	id.nothing = flags != nil && file == "" && flags("initial-cluster-state") != etcd.StateExisting && len(etcd.InitialPeers(id.cluster)) == 1
	return id, err
}

func (t *RemoveTask) recorded() *identity {
	switch {
	case t.Recorded && t.Advertise.IsValid():
		return &identity{name: t.NodeName, peers: []string{etcd.PeerURL(t.Advertise.String())}}
	case t.Recorded:
		return &identity{name: t.NodeName}
	case t.Begun && t.Advertise.IsValid():
		return &identity{name: t.NodeName, peers: []string{etcd.PeerURL(t.Advertise.String())}, unsure: true}
	}
	return nil
}

func observeRemove(ctx context.Context, t *RemoveTask) (workflow.State, error) {
	if t.done {
		return workflow.Done, nil
	}
	id, err := t.identify(ctx)
	if err != nil {
		return workflow.Missing, err
	}
	if id == nil || id.nothing {
		return workflow.Done, nil
	}
	state := workflow.Missing
	_ = t.ask(ctx, *id, func(r *membership.Removal, _ etcd.Report) (err error) {
		state, err = r.Observe(ctx)
		return err // what an error means is decided in Apply
	})
	return state, nil
}

// ask runs f with the removal of this node's member. It asks every endpoint
// that the cluster or the manifest names.
func (t *RemoveTask) ask(ctx context.Context, id identity, f func(*membership.Removal, etcd.Report) error) (err error) {
	endpoints := t.endpoints(ctx, id)
	if len(endpoints) == 0 {
		return etcd.ErrUnreachable
	}
	cluster, hangUp, err := t.Etcd(ctx, endpoints)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, hangUp()) }()
	v, err := membership.Inspect(ctx, cluster, t.Timeouts.Etcd, words())
	if err != nil {
		return err
	}
	r := &membership.Removal{Etcd: cluster, Is: id.is, Data: id.data, Limit: t.Timeouts.Etcd}
	r.Unsafe = func(m etcd.Member, err error) error { return &refusal{t.unsafe(m, v.Report, err)} }
	err = r.Check(v.Report)
	if err != nil && len(v.Report.Dead()) > 0 { // they may only have been slow
		if later, laterErr := etcd.ConfirmHealth(ctx, cluster); laterErr == nil {
			v.Report = later
			err = r.Check(later)
		}
	}
	if err != nil {
		return err
	}
	return f(r, v.Report)
}

// refusal is a removal that the cluster would not survive.
type refusal struct{ *faults.Fault }

// endpoints returns the client URLs of all members that the manifest and the
// control-plane nodes name, this node's own one first.
func (t *RemoveTask) endpoints(ctx context.Context, id identity) []string {
	named := strings.Split(id.client, ",")
	for _, p := range append(id.peers, etcd.InitialPeers(id.cluster)...) {
		named = append(named, etcd.ClientURL(etcd.HostOf(p)))
	}
	if t.API != nil {
		// The manifest names members too, if the API does not answer.
		if urls, err := roster.Members(ctx, t.API, ""); err == nil {
			named = append(named, urls...)
		}
	}
	var list []string
	for _, u := range named {
		if roster.IsHost(etcd.HostOf(u)) && !slices.ContainsFunc(list, func(have string) bool { return sameHost(have, u) }) {
			list = append(list, u)
		}
	}
	return list
}

func applyRemove(ctx context.Context, t *RemoveTask) error {
	id, err := t.identify(ctx)
	if err != nil || id == nil {
		return err
	}
	err = t.ask(ctx, *id, func(r *membership.Removal, report etcd.Report) error {
		if cutOff, is := errors.AsType[*faults.Fault](r.Confirm(ctx, report)); is {
			return &refusal{cutOff.With(forceReset())}
		}
		if t.Leave != nil && len(r.Members) > 0 {
			if err := t.Leave(ctx); err != nil {
				workflow.Warn(ctx, "could not stop this node's API server yet: "+err.Error())
			}
		}
		return r.Apply(ctx)
	})
	var unsafe *refusal
	switch {
	case err == nil:
		t.done = true
		return nil
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case errors.As(err, &unsafe):
		return t.unlessForced(ctx, unsafe.Fault, "")
	case id.unsure:
		workflow.Warn(ctx, fmt.Sprintf("etcd does not say whether it has a member of %s that has never started: %v; if so, no other control plane can join; on one that works: %s %s",
			t.NodeName, err, words().Remove, t.Advertise))
		t.done = true
		return nil
	}
	return t.unlessForced(ctx, t.cannotAsk(err), nodeinfo.WarnMemberStays)
}

// unlessForced returns the refusal; with Force it only warns, with that code.
func (t *RemoveTask) unlessForced(ctx context.Context, refusal *faults.Fault, code string) error {
	if !t.Force {
		return refusal
	}
	workflow.WarnAs(ctx, code, "--force: "+refusal.What)
	t.done = true
	return nil
}

// unsafe refuses a removal that the cluster would not survive.
func (t *RemoveTask) unsafe(own etcd.Member, r etcd.Report, err error) *faults.Fault {
	if errors.Is(err, etcd.ErrLastVoter) {
		return faults.CodeUnsafe.Fault(
			t.NodeName+" holds the only voting member of etcd: without it, all data of the cluster is lost", nil).With(
			faults.Here.Run("if this cluster is to end", "hactl reset --force"))
	}
	all, healthy := r.Voters()
	dead := etcd.Others(r.Dead(), own.ID)
	f := faults.CodeUnsafe.Fault(fmt.Sprintf("without %s etcd would lose its quorum: %d of %d voting members answer", t.NodeName, healthy, all),
		fmt.Errorf("no answer from %s: %w", etcd.Describe(dead...), err))
	for _, m := range dead {
		f.With(faults.RemoveLost("bring "+m.Name+" back, or remove it first", m.Title()))
	}
	return f.With(forceReset())
}

func forceReset() faults.Action {
	return faults.Here.Run("to reset all the same, which stops the API of the whole cluster", "hactl reset --force")
}

// cannotAsk refuses to continue when no member confirms the removal.
func (t *RemoveTask) cannotAsk(err error) *faults.Fault {
	return faults.CodeUnsafe.Fault("etcd cannot remove the member of "+t.NodeName+", and would keep counting it as dead", err).With(
		faults.Here.Run("see whether etcd runs", "crictl ps -a --name etcd").Then("here and on the other control-plane nodes"),
		faults.Here.Run("if the cluster is to end, or the member is removed later (hactl node remove "+t.NodeName+")",
			"hactl reset --force"))
}
