package plan

import (
	"errors"
	"slices"

	"github.com/hactl/hactl/app/cluster/advice"
	"github.com/hactl/hactl/app/cluster/plan/step"
	"github.com/hactl/hactl/app/cluster/plan/view"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/internal/faults"
)

// wantsStacked reports whether the file gives etcd to the control planes. One that says nothing of
// etcd leaves an external one where it is.
func (a *applier) wantsStacked() bool {
	listed := slices.ContainsFunc(a.Spec.Hosts, func(h spec.Host) bool { return h.Role == spec.Etcd })
	return a.Spec.Stacked() && (a.Spec.LocalEtcd || listed)
}

// movesEtcd reports whether the cluster's configuration has yet to change for a move.
func (a *applier) movesEtcd() bool {
	c := a.State.Cluster
	usesEtcd := c != nil && c.Config != nil && c.Config.Datastore == nil
	if !usesEtcd {
		return false
	}
	if a.Stacked() {
		return a.wantsEtcdHosts()
	}
	return a.wantsStacked()
}

// memberName returns the name by which commands know the member of an etcd host.
func (a *applier) memberName(h spec.Host) string {
	if m := a.EtcdMember(h); m != nil && spec.IsName(m.Name) {
		return m.Name
	}
	return h.Name
}

// growEtcd makes all etcd hosts voting members. Each gets the CA's key, as a control plane with
// stacked etcd does, so that any of them can be lost.
func (a *applier) growEtcd() {
	gone := a.deadFirst(where(a.Spec.Hosts, func(h spec.Host) bool { return h.Role == spec.Etcd && a.Gone(h) }))
	newcomers := where(a.Present(spec.Etcd), func(h spec.Host) bool { return !a.votes(h) })
	if len(gone)+len(newcomers) == 0 || a.wantsStacked() || a.blocked("the change of etcd's members") {
		return
	}
	signer := a.etcdSigner()
	newcomers = where(newcomers, func(h spec.Host) bool { return h.Name != signer.Name })
	if a.State.Etcd == nil {
		if a.State.Cluster != nil || slices.ContainsFunc(newcomers, func(h spec.Host) bool { return !a.Facts(h).Bare() }) {
			a.fail(faults.CodeUnsafe.Fault("the etcd hosts do not report a working etcd",
				errors.New("a new one would not have the cluster's data"), "see why: "+advice.On(signer.Name, "hactl etcd status")))
		}
		a.add(step.Stage{Name: "create etcd", Pace: step.Serial, OnFailure: step.SpareWorkers},
			task(signer, "there is no etcd yet", etcd(signer, "init", skipSnapshots).does(step.AddsMember, step.CreatesKey.Of(view.EtcdCAKey))))
	}
	a.add(step.Stage{Name: "remove lost", Pace: step.Serial, OnFailure: step.SpareWorkers},
		tasks(gone, "it is named in --lost", func(h spec.Host) []step.Step {
			a.noteLostDisk(h)
			args := []string{"remove", a.memberName(h)}
			if h.Absent && a.answers(h) {
				a.caveat(h.Name + stillValid)
				args = append(args, "--force")
			}
			return []step.Step{etcd(signer, args...).does(step.RemovesMember.Of(h.Name))}
		})...)
	a.joinEtcd(signer, newcomers)
}
