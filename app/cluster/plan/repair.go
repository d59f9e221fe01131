package plan

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/hactl/hactl/app/cluster/plan/diagnosis"
	"github.com/hactl/hactl/app/cluster/plan/labeling"
	"github.com/hactl/hactl/app/cluster/plan/step"
	"github.com/hactl/hactl/app/cluster/plan/view"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/kubeadm"
	"github.com/hactl/hactl/internal/addons/podparts"
	"github.com/hactl/hactl/internal/etcd/split"
	"github.com/hactl/hactl/internal/lb/vrrp"
	"github.com/hactl/hactl/internal/machine/machinestate"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/report"
)

// Treatment is one round of a repair. What it mends may uncover more damage, or make it mendable.
type Treatment struct {
	step.Plan
	// Treated is the damage that the stages are for, and Left all other damage.
	Treated, Left []nodeinfo.Damage
}

// repairer adds the stages of a repair.
type repairer struct {
	*builder
	found   *diagnosis.Diagnosis
	treated []nodeinfo.Damage
}

// Repair returns the plan that mends the damage of a diagnosis, except that which is given up. It
// needs no API. Each host chooses and verifies its own remedies; the plan orders the hosts, and brings
// them what only another host or the file has.
func Repair(s *spec.Spec, state *view.State, o Options, d *diagnosis.Diagnosis, givenUp []nodeinfo.Damage) (*Treatment, error) {
	all := d.Damage()
	var r *repairer
	p, err := build(s, withoutMisleading(s, state, all), o, view.Rescue, func(b *builder) {
		r = &repairer{builder: b, found: d}
		r.treated = where(all, func(damage nodeinfo.Damage) bool {
			return r.treats(damage) && !slices.ContainsFunc(givenUp, damage.Same)
		})
		r.plan()
	})
	if err != nil {
		return nil, err
	}
	left := where(all, func(damage nodeinfo.Damage) bool { return !slices.ContainsFunc(r.treated, damage.Same) })
	return &Treatment{Plan: *p, Treated: r.treated, Left: left}, nil
}

func (r *repairer) plan() {
	r.checkOneEtcd()
	r.skipSilent()
	r.skipOutsiders()
	r.skipUnjoinable()
	r.openFirewalls(where(r.Present(view.AllRoles...), func(h spec.Host) bool {
		return needs(r.damageOf(h.Name), nodeinfo.Open)
	}))
	r.mendHosts("repair etcd hosts", step.Serial, spec.Etcd)
	r.mendBalancers()
	r.mendHosts("repair control planes", step.Serial, spec.ControlPlane)
	r.mendObjects()
	r.lendToPlanes()
	r.mendHosts("repair workers", step.Parallel, spec.Worker)
	r.restoreLabels()
	r.joinAgain()
}

// withoutMisleading leaves out the facts that damage has falsified, for which a plan would be refused:
// a host with another address, and the etcd cluster of a member that has lost its data.
func withoutMisleading(s *spec.Spec, state *view.State, damage []nodeinfo.Damage) *view.State {
	rest := *state
	rest.Hosts = maps.Clone(state.Hosts)
	sides := MembersOf(s, state).sides()
	for _, d := range damage {
		isSide := slices.ContainsFunc(sides, func(side split.Side) bool { return slices.Contains(side.Hosts, d.Node) })
		if d.Kind == nodeinfo.KindAddress {
			delete(rest.Hosts, d.Node)
		} else if f := rest.Hosts[d.Node]; f != nil && diagnosis.IsEtcdData(d) && !isSide {
			rest.Hosts[d.Node] = new(*f)
			rest.Hosts[d.Node].Etcd.ClusterID = ""
		}
	}
	return &rest
}

// treats reports whether this round can do something about damage.
func (r *repairer) treats(d nodeinfo.Damage) bool {
	switch {
	case len(d.Remedies) == 0:
		return false
	case d.Node == "":
		return r.State.Hosts[r.found.Examiner] != nil
	case r.State.Hosts[d.Node] == nil:
		return false
	case d.Has(nodeinfo.Lend) && r.State.Cluster == nil: // only the API can say that it is a node
		return false
	}
	return !d.Has(nodeinfo.Join) || r.mayRejoin(r.HostNamed(d.Node))
}

func (r *repairer) damageOf(name string) []nodeinfo.Damage {
	return where(r.treated, func(d nodeinfo.Damage) bool { return d.Node == name })
}

// needs reports whether any of the damage has a remedy.
func needs(damage []nodeinfo.Damage, remedy nodeinfo.Remedy) bool {
	return slices.ContainsFunc(damage, func(d nodeinfo.Damage) bool { return d.Has(remedy) })
}

// skipOutsiders names the hosts of the file that have nothing to repair, because they were never set up.
func (r *repairer) skipOutsiders() {
	for _, h := range r.Present(view.AllRoles...) {
		if f := r.Facts(h); !f.InService() && len(r.found.OfHost(h)) == 0 {
			fix := "hactl cluster apply"
			if r.Known(h) {
				fix = "if it was reinstalled: hactl cluster apply --lost " + h.Name
			}
			if r.hasLostItsAPI() { // apply would refuse
				fix = "it can join only once a control plane reaches the API; see to that first, and repair again"
			}
			if h.Role == r.memberRole() {
				fix = cmp.Or(r.recovery(), fix)
			}
			r.skip(h.Name+" is not in service", "it has not been set up for the role "+string(h.Role), fix)
		}
	}
}

// hasLostItsAPI reports whether control planes exist, or may, although none reaches the API.
func (r *repairer) hasLostItsAPI() bool {
	hasNodes := len(r.joined(spec.ControlPlane, spec.Worker)) > 0
	mayHavePlanes := len(r.joined(spec.ControlPlane)) > 0 || slices.ContainsFunc(r.Spec.Present(spec.ControlPlane), r.Silent)
	return r.State.Cluster == nil && hasNodes && mayHavePlanes
}

// recovery returns the fix for a cluster without an API in which at least half of the hosts of etcd are empty,
// and "" for any other. hactl cluster apply would refuse such a cluster.
func (r *repairer) recovery() string {
	listed := len(r.Spec.Present(r.memberRole()))
	empty := len(where(r.Present(r.memberRole()), func(h spec.Host) bool { return r.Facts(h).Bare() }))
	hasExisted := len(r.joined(spec.ControlPlane, spec.Worker)) > 0
	ownsEtcd := r.Spec.Cluster.Etcd.Local != nil || r.memberRole() == spec.Etcd
	hasQuorum := r.State.Etcd != nil && r.State.Etcd.Voters > 0 && r.State.Etcd.MayFail >= 0
	switch {
	case r.State.Cluster != nil, hasQuorum, !hasExisted, !ownsEtcd, 2*empty < listed:
		return ""
	case empty == listed:
		return "no host has etcd's data: hactl cluster recover --snapshot FILE"
	}
	return "if it was reinstalled, too few members of etcd are left for a quorum: hactl cluster recover"
}

func (r *repairer) mendHosts(name string, pace step.Pace, role spec.Role) {
	// A member gets its data from the others, so those must work first.
	var first, last, rebuilt []step.Task
	for _, h := range r.Present(role) {
		damage := r.damageOf(h.Name)
		t := task(h, reasonOf(damage), r.mendHost(h, damage)...)
		switch {
		case slices.ContainsFunc(damage, diagnosis.IsEtcdData):
			last = append(last, t)
		case slices.ContainsFunc(damage, isRuntimeData) && pace == step.Parallel:
			rebuilt = append(rebuilt, t)
		default:
			first = append(first, t)
		}
	}
	r.add(step.Stage{Name: name, Pace: pace}, append(first, last...)...)
	// Containers outlive a broken runtime and may still serve, until its rebuild ends them.
	r.add(step.Stage{Name: "rebuild runtimes", Pace: step.Serial}, rebuilt...)
}

func reasonOf(damage []nodeinfo.Damage) string {
	var things []string
	for _, d := range damage {
		things = append(things, d.Thing)
	}
	return "for " + report.Names(things, 3)
}

func (r *repairer) mendHost(h spec.Host, damage []nodeinfo.Damage) (steps []step.Step) {
	var own []nodeinfo.Damage
	for _, d := range damage {
		switch {
		case d.Thing == nodeinfo.InstallPath && r.Facts(h).Installed:
			steps = append(steps, command(h, "chmod", "0755", nodeinfo.InstallPath).does(step.WritesFiles))
		case d.Thing == nodeinfo.InstallPath:
			steps = append(steps, r.install(h)...)
		case d.Has(nodeinfo.Relabel), d.Has(nodeinfo.Join), d.Has(nodeinfo.Open):
		case d.Has(nodeinfo.Lend) && h.Role == spec.ControlPlane: // lendToPlanes waits for the objects
		default:
			steps, own = append(steps, r.supply(h, d)...), append(own, d)
		}
	}
	if needs(own, nodeinfo.EtcdClient) {
		steps = append(steps, r.etcdClientCredentials(h)...)
	}
	if needs(own, nodeinfo.Lend) {
		steps = append(steps, r.loan(h))
	}
	if len(own) > 0 {
		steps = append(steps, r.repairStep(h, own))
	}
	if r.Spec.FromBundle && slices.ContainsFunc(own, isRuntimeData) { // its images go with the database
		steps = append(steps, r.loadImages(h))
	}
	if needs(own, nodeinfo.Configure) {
		steps = append(steps, r.configureHost(h, r.Spec.Settings(h)))
	}
	if needs(own, nodeinfo.Schedule) {
		steps = append(steps, r.scheduler().enableFromFile(h)...)
	}
	return steps
}

func isRuntimeData(d nodeinfo.Damage) bool { return d.Kind == nodeinfo.KindRuntimeData }

// loadImages returns the step that gives the runtime the images of the bundle.
func (r *repairer) loadImages(h spec.Host) step.Step {
	return hactl(h, "node", "prepare", "phase", "images", "--kubernetes-version", r.Spec.Cluster.Version,
		"--mirror", r.Spec.Software.Mirror).does(step.InstallsSoftware)
}

// supply returns the steps that bring a host a file which it cannot make itself.
func (r *repairer) supply(h spec.Host, d nodeinfo.Damage) (steps []step.Step) {
	if d.Has(nodeinfo.Copy) {
		steps = append(steps, copyFile(r.found.Source(h, d.Thing), d.Thing, h, nodeinfo.IncomingDir+d.Thing))
	}
	if d.Has(nodeinfo.EtcdClient) && d.Condition != nodeinfo.Missing {
		steps = append(steps, command(h, "cp", "-p", "--backup=numbered", "--", d.Thing, d.Thing+".before-repair").does(step.WritesFiles))
	}
	for _, file := range r.Spec.FilesOf(h) {
		if d.Has(nodeinfo.Supply) && file.To == d.Thing {
			steps = append(steps, write(h, file, file.To))
		}
	}
	return steps
}

// loan returns the step that gives a host a certificate for the name that the file has for it,
// whatever the host says.
func (r *repairer) loan(h spec.Host) step.Step { return lend(r.found.Signer(h), h) }

// lendToPlanes serves the control planes that cannot sign the certificate of their kubelet.
func (r *repairer) lendToPlanes() {
	var list []step.Task
	for _, h := range r.Present(spec.ControlPlane) {
		if damage := where(r.damageOf(h.Name), func(d nodeinfo.Damage) bool { return d.Has(nodeinfo.Lend) }); len(damage) > 0 {
			list = append(list, task(h, reasonOf(damage), r.loan(h), r.repairStep(h, damage)))
		}
	}
	r.add(step.Stage{Name: "renew kubelets", Pace: step.Serial}, list...)
}

// repairStep returns hactl node repair. Damage that it leaves is no failure: a later step or round may mend it.
func (r *repairer) repairStep(h spec.Host, damage []nodeinfo.Damage) step.Step {
	scope := HostScope(h)
	if damage[0].Node == "" {
		scope = nodeinfo.ScopeCluster
	}
	s := hactl(h, "node", "repair", "--yes", "--scope", string(scope)).does(step.RestartsServices)
	s.Partial = true
	if h.Role.IsNode() {
		s = s.With("--config", "-").Reading(r.encoded(kubeadm.EncodeInit(r.repairConfig(h))))
	}
	if peers := r.peers(h); len(peers) > 0 && h.Role != spec.LoadBalancer {
		s = s.With("--peer", strings.Join(peers, ","))
	}
	for _, d := range where(damage, isSuspect) {
		s = s.With("--suspect", d.Thing)
	}
	if needs(damage, nodeinfo.Download) {
		s = s.Also(step.InstallsSoftware)
	}
	if scope == nodeinfo.ScopeHost { // the host may find that it needs a download only on the way
		s = s.With(r.Spec.SourceFlags()...).With(r.Spec.SoftwareFlags()...)
	}
	if r.options.AllowOutage && h.Role == spec.ControlPlane {
		s = s.With("--allow-outage")
	}
	runtimes := where(r.treated, isRuntimeData)
	switch {
	case scope != nodeinfo.ScopeHost:
	case !slices.ContainsFunc(damage, diagnosis.IsEtcdData) && !slices.ContainsFunc(damage, isRuntimeData):
		s = s.With("--keep-data") // what it finds on the way gets a plan of its own
	case slices.ContainsFunc(damage, isRuntimeData) && runtimes[len(runtimes)-1].Node != h.Name && r.State.Cluster != nil && !r.Spec.FromBundle:
		s = s.With("--await-pods")
	}
	for _, d := range damage {
		switch {
		case diagnosis.IsEtcdData(d):
			s = s.Also(step.DeletesData, step.AddsMember)
		case isRuntimeData(d) && h.Role == spec.ControlPlane && r.Stacked():
			s = s.Also(step.AffectsPods, step.PausesMember)
		case isRuntimeData(d):
			s = s.Also(step.AffectsPods)
		}
	}
	return s
}

// isSuspect reports whether damage is of a kind that a host cannot find by itself, because only a check shows it.
func isSuspect(d nodeinfo.Damage) bool {
	isEdited := d.Kind == nodeinfo.KindService && d.Condition == nodeinfo.Changed
	return isEdited || d.Kind == nodeinfo.KindPodNetwork && slices.Contains(machinestate.Pods, d.Thing)
}

// HostScope returns the scope in which a host is examined and repaired.
func HostScope(h spec.Host) nodeinfo.Scope {
	if h.Role == spec.LoadBalancer {
		return nodeinfo.ScopeBalancer
	}
	return nodeinfo.ScopeHost
}

// peers returns the addresses at which a host finds the API, or etcd, without the endpoint.
func (r *repairer) peers(h spec.Host) (addresses []string) {
	role := spec.ControlPlane
	if h.Role == spec.Etcd {
		role = spec.Etcd
	}
	for _, other := range r.Present(role) {
		if other.Name != h.Name {
			addresses = append(addresses, other.Address.String())
		}
	}
	return addresses
}

func (r *repairer) mendBalancers() {
	r.mendHosts("repair load balancers", step.Serial, spec.LoadBalancer)
	lost := where(r.Present(spec.LoadBalancer), func(h spec.Host) bool {
		return needs(r.damageOf(h.Name), nodeinfo.Balance) && !needs(r.damageOf(h.Name), nodeinfo.Revert)
	})
	leaving := where(r.joined(spec.ControlPlane), func(h spec.Host) bool { return h.Absent })
	r.balance(lost, "it has lost its configuration", leaving...)
}

func (r *repairer) mendObjects() {
	damage := r.damageOf("")
	for _, h := range r.Present(spec.ControlPlane) {
		if h.Name != r.found.Examiner || len(damage) == 0 {
			continue
		}
		s := r.repairStep(h, damage).Also(step.WritesObjects, step.AffectsPods)
		if unwanted := diagnosis.UnwantedAddons(r.Spec); len(unwanted) > 0 {
			s = s.With("--without", strings.Join(unwanted, ","))
		}
		var versions []string
		for _, part := range podparts.All() {
			if version := r.Spec.Versions[part.Name()]; version != "" {
				versions = append(versions, part.Name()+"="+version)
			}
		}
		if len(versions) > 0 {
			s = s.With("--software", strings.Join(versions, ","))
		}
		r.add(step.Stage{Name: "repair objects", Pace: step.Serial}, task(h, reasonOf(damage), s))
	}
}

// restoreLabels gives Nodes the labels and taints of the file that they have lost.
func (r *repairer) restoreLabels() {
	hosts := where(r.Present(spec.ControlPlane, spec.Worker), func(h spec.Host) bool {
		return needs(r.damageOf(h.Name), nodeinfo.Relabel)
	})
	edits := map[string]labeling.Edit{}
	for _, h := range hosts {
		edits[h.Name] = labeling.Setting(r.found.LostLabels(h))
	}
	r.add(step.Stage{Name: "label and taint", Pace: step.Serial},
		task(r.lead, "Nodes have lost those of the file", r.editNodes(hosts, edits)...))
}

// repairConfig returns the configuration from which a node repairs itself if the cluster cannot say.
func (r *repairer) repairConfig(h spec.Host) *config.Init {
	c := r.Spec.Init(h)
	c.Cluster.PreviousPorts = r.otherPorts(h)
	if id := r.usedRouterID(spec.ControlPlane); id != 0 {
		c.Cluster.LoadBalancer = vrrp.Complete(c.Cluster.LoadBalancer, &config.LoadBalancer{RouterID: id})
	}
	return c
}
