package plan

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/app/cluster/internal/advice"
	"github.com/hactl/hactl/app/cluster/internal/plan/labeling"
	"github.com/hactl/hactl/app/cluster/internal/plan/view"
	"github.com/hactl/hactl/app/cluster/internal/spec"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/phases"
	"github.com/hactl/hactl/phases/health"
	"github.com/hactl/hactl/phases/podnetwork"
	"github.com/hactl/hactl/phases/shared/report"
)

// RepairCommand is the advice for damage that has a remedy.
const RepairCommand = "hactl cluster repair"

const (
	// mostDamage limits the damage of one host, and mostLines each of its lists.
	mostDamage, mostLines = 100, 12
	// mostSkew is how far a clock may be ahead before it explains an expiry.
	mostSkew = time.Hour
)

// Diagnosis is what the hosts say about their damage. A host speaks only for itself.
type Diagnosis struct {
	Spec *spec.Spec
	// Hosts has the facts of those that have answered.
	Hosts map[string]*nodeinfo.Facts
	// Objects is the damage of the cluster's objects, as the control plane Examiner has found it.
	Objects  []nodeinfo.Damage
	Examiner string
	// Status is nil if no control plane reaches the API.
	Status *health.Status
	// Nodes and LabelRecord are as in view.Cluster. They are read only if the file has labels or taints.
	Nodes       map[string]corev1.Node
	LabelRecord map[string]spec.Marks
	// Answers reports whether a host without facts answers over SSH; it may be nil.
	Answers func(host string) bool
}

func (d *Diagnosis) answers(host string) bool {
	return d.Hosts[host] != nil || d.Answers != nil && d.Answers(host)
}

// readdress makes the fixes that a host has reported usable on the operator's machine, and bounds them.
func (d *Diagnosis) readdress(damage *nodeinfo.Damage, speaker string, role spec.Role) {
	origin := advice.Origin{
		Speaker: speaker, Untrusted: role.Untrusted(), ControlPlanes: names(d.Spec.Present(spec.ControlPlane)), Answers: d.answers,
	}
	damage.Fix, damage.Actions = origin.Fixes(damage.Fix, damage.Actions)
}

// Damage returns all damage, that of the hosts on which others depend first. Each has only those
// remedies that this cluster can offer.
func (d *Diagnosis) Damage() (list []nodeinfo.Damage) {
	for _, role := range allRoles {
		for _, h := range d.Spec.Present(role) {
			list = append(list, d.ofHost(h)...)
		}
	}
	for _, damage := range d.Objects {
		if damage.Node == "" && !slices.Contains(UnwantedAddons(d.Spec), damage.Addon) {
			damage = printable(damage)
			d.readdress(&damage, cmp.Or(d.Examiner, advice.AnyControlPlane), spec.ControlPlane)
			list = append(list, damage)
		}
	}
	return d.withoutQuorum(list)
}

// UnwantedAddons returns those that the file disables or replaces.
func UnwantedAddons(s *spec.Spec) (names []string) {
	if s.Cluster.DNS.Disabled {
		names = append(names, "coredns")
	}
	if s.Cluster.ProxyDisabled {
		names = append(names, "kube-proxy")
	}
	if s.NetworkCharts > 0 {
		names = append(names, podnetwork.Flannel)
	}
	return names
}

// serving returns the hosts of a role that have been set up for it, in this cluster.
func (d *Diagnosis) serving(role spec.Role) []spec.Host {
	return where(d.Spec.Present(role), d.serves)
}

func (d *Diagnosis) serves(h spec.Host) bool {
	f := d.Hosts[h.Name]
	if f == nil || h.Role != spec.LoadBalancer && string(f.Role) != string(h.Role) {
		return false
	}
	if h.Role == spec.LoadBalancer {
		return !d.isRetired(f.LoadBalancer)
	}
	if h.Role != spec.Worker || f.CACertHash == "" {
		return true
	}
	var trusted []string
	for _, plane := range d.serving(spec.ControlPlane) {
		if own := d.Hosts[plane.Name]; own.CACertHash != "" {
			trusted = append(append(trusted, own.CACertHash), own.OtherCACertHashes...)
		}
	}
	return len(trusted) == 0 || slices.Contains(trusted, f.CACertHash)
}

// isRetired reports whether a load balancer was switched off for good, and only keeps the
// configuration of a cluster that is gone, or of another one. To start it could take that cluster's address.
func (d *Diagnosis) isRetired(lb nodeinfo.LoadBalancer) bool {
	if !lb.Installed || lb.Enabled {
		return false
	}
	servers := view.ServerAddresses(lb.Servers)
	return !slices.ContainsFunc(d.Spec.Hosts, func(h spec.Host) bool {
		mayServe := h.Role == spec.ControlPlane && (d.Hosts[h.Name] == nil || d.serves(h))
		return mayServe && (len(servers) == 0 || slices.Contains(servers, h.Address))
	})
}

func (d *Diagnosis) ofHost(h spec.Host) (list []nodeinfo.Damage) {
	if !d.serves(h) {
		return d.ofEmptied(h)
	}
	if d.Hosts[h.Name].Busy != "" {
		return nil
	}
	f := d.Hosts[h.Name]
	former := formerAddress(h, f)
	if former.IsValid() {
		return []nodeinfo.Damage{{
			Node: h.Name, Kind: nodeinfo.KindAddress, Thing: "its address", Condition: nodeinfo.Missing,
			Evidence: []string{fmt.Sprintf("it has moved from %s to %s", former, h.Address)}, Fix: followMove(h, former),
		}}
	}
	list = d.lostFiles(h)
	for _, damage := range f.Damage[:min(len(f.Damage), mostDamage)] {
		damage.Node = h.Name
		if damage = printable(damage); damage.Doubtful && d.source(h, damage.Thing).Name == "" {
			continue
		}
		damage.Doubtful = false
		d.readdress(&damage, h.Name, h.Role)
		damage.Remedies = where(damage.Remedies, func(r nodeinfo.Remedy) bool { return d.offers(h, damage, r) })
		if ahead := d.clockAhead(f); damage.Condition == nodeinfo.Expired && ahead > mostSkew {
			damage.Evidence = append(damage.Evidence, fmt.Sprintf("its clock is %s ahead of the other hosts", ahead.Round(time.Minute)))
			damage.Remedies = nil
			damage.Fix, damage.Actions = nodeinfo.Split(
				nodeinfo.Operator.Run("set its clock", advice.On(h.Name, "timedatectl set-ntp true")), nodeinfo.Say("then repair again"))
		}
		list = append(list, damage)
	}
	list = d.withSkew(h, list)
	elsewhere := slices.ContainsFunc(list, func(other nodeinfo.Damage) bool {
		return other.Kind == nodeinfo.KindCommand || other.Kind == nodeinfo.KindAddress
	})
	if h.Role.IsNode() && !f.Unfinished && !f.ResumePending && !elsewhere {
		list = append(list, d.ofNode(h)...)
	}
	return list
}

// printable returns what a host has reported, as text of a bounded size.
func printable(d nodeinfo.Damage) nodeinfo.Damage {
	lines := func(list []string) (plain []string) {
		for _, line := range list[:min(len(list), mostLines)] {
			plain = append(plain, phases.Foreign(line))
		}
		return plain
	}
	d.Thing, d.Condition = phases.Foreign(d.Thing), nodeinfo.Condition(phases.Foreign(string(d.Condition)))
	d.Evidence, d.Tried, d.Breaks = lines(d.Evidence), lines(d.Tried), lines(d.Breaks)
	fixes := nodeinfo.Pair(d.Fix[:min(len(d.Fix), mostLines)], d.Actions)
	for i := range fixes {
		fixes[i].Text = phases.Foreign(fixes[i].Text)
	}
	d.Fix, d.Actions = nodeinfo.Split(fixes...)
	d.Remedies = where(d.Remedies[:min(len(d.Remedies), mostLines)], func(r nodeinfo.Remedy) bool { return r.Text() != "" })
	return d
}

// clockAhead compares the clock of a host with the earliest one of a control plane.
func (d *Diagnosis) clockAhead(f *nodeinfo.Facts) (ahead time.Duration) {
	for _, h := range d.serving(spec.ControlPlane) {
		ahead = max(ahead, f.Time.Sub(d.Hosts[h.Name].Time))
	}
	return ahead
}

// lostFiles returns the entries of the file's list files that a component reads, and that are gone.
func (d *Diagnosis) lostFiles(h spec.Host) (list []nodeinfo.Damage) {
	f, empty := d.Hosts[h.Name], fmt.Sprintf("%x", sha256.Sum256(nil))
	for _, file := range d.Spec.FilesOf(h) {
		condition := map[string]nodeinfo.Condition{"": nodeinfo.Missing, empty: nodeinfo.Empty}[f.Files[file.To]]
		reported := slices.ContainsFunc(f.Damage, func(other nodeinfo.Damage) bool { return other.Thing == file.To })
		if condition == "" || len(file.Content) == 0 || len(f.Readers[file.To]) == 0 || reported {
			continue
		}
		list = append(list, nodeinfo.Damage{
			Node: h.Name, Kind: nodeinfo.KindFile, Thing: file.To, Condition: condition, Remedies: []nodeinfo.Remedy{nodeinfo.Supply},
			Evidence: []string{"it is read by " + phases.Foreign(report.Names(f.Readers[file.To], report.Most))},
		})
	}
	return list
}

// offers reports whether the cluster has what a remedy needs, and may give it to the host.
func (d *Diagnosis) offers(h spec.Host, damage nodeinfo.Damage, r nodeinfo.Remedy) bool {
	switch r {
	case nodeinfo.Copy:
		return d.source(h, damage.Thing).Name != ""
	case nodeinfo.Lend:
		return h.Role.IsNode() && d.signer(h).Name != ""
	case nodeinfo.EtcdClient:
		return h.Role == spec.ControlPlane && slices.ContainsFunc(d.serving(spec.Etcd), func(member spec.Host) bool {
			return slices.Contains(d.Hosts[member.Name].Shared, view.EtcdCAKey)
		})
	case nodeinfo.Balance:
		return h.Role == spec.LoadBalancer
	case nodeinfo.Schedule:
		return d.Spec.Snapshots != nil && (h.Role == spec.ControlPlane || h.Role == spec.Etcd)
	case nodeinfo.Mark, nodeinfo.Supply, nodeinfo.Join: // no host can know that it needs these
		return false
	}
	return true
}

// source returns another host that has an intact copy of a shared file, or the zero value. A worker
// is never a source, and gets only the CA's certificate.
func (d *Diagnosis) source(h spec.Host, file string) spec.Host {
	switch h.Role {
	case spec.ControlPlane:
	case spec.Worker:
		if file != d.Spec.Cluster.CertificatesDir+"/ca.crt" {
			return spec.Host{}
		}
	case spec.Etcd:
		if file != pki+spec.EtcdCA && file != view.EtcdCAKey {
			return spec.Host{}
		}
	default:
		return spec.Host{}
	}
	for _, other := range append(d.serving(spec.ControlPlane), d.serving(spec.Etcd)...) {
		if other.Name != h.Name && slices.Contains(d.Hosts[other.Name].Shared, file) {
			return other
		}
	}
	return spec.Host{}
}

// signer returns another control plane that has the CA's key, or the zero value.
func (d *Diagnosis) signer(h spec.Host) spec.Host {
	return d.source(spec.Host{Name: h.Name, Role: spec.ControlPlane}, d.Spec.Cluster.CertificatesDir+"/ca.key")
}

// ofNode returns the damage of a host's Node, which only the API can tell.
func (d *Diagnosis) ofNode(h spec.Host) []nodeinfo.Damage {
	if d.Status == nil {
		return nil
	}
	found := func(c nodeinfo.Condition, r nodeinfo.Remedy, evidence ...string) []nodeinfo.Damage {
		join := RepairCommand // for a machine that the cluster still lists
		if c == nodeinfo.Missing {
			join = "hactl cluster apply"
		}
		fixes, actions := nodeinfo.Split(
			nodeinfo.Operator.Run("to let it join again", advice.On(h.Name, "hactl reset --force")),
			nodeinfo.Operator.Run("and then", join))
		return []nodeinfo.Damage{{
			Node: h.Name, Kind: nodeinfo.KindNode, Thing: "Node " + h.Name, Condition: c, Evidence: evidence, Remedies: []nodeinfo.Remedy{r},
			Fix: fixes, Actions: actions,
		}}
	}
	i := slices.IndexFunc(d.Status.Nodes.Items, func(n health.Node) bool { return n.Name == h.Name })
	switch {
	case i < 0:
		return found(nodeinfo.Missing, nodeinfo.Register, "the host has joined, but the cluster does not list it")
	case h.Role == spec.ControlPlane && !d.Status.Nodes.Items[i].ControlPlane():
		return found(nodeinfo.Unlabeled, nodeinfo.Register, "it lacks "+config.ControlPlaneRole)
	case len(d.lostLabels(h)) > 0:
		return found(nodeinfo.Unlabeled, nodeinfo.Mark, "it lacks "+strings.Join(d.lostLabels(h), ", "))
	}
	return nil
}

// lostLabels returns the labels and taints that apply has given a Node, and that it no longer has.
// One with another value is someone's change.
func (d *Diagnosis) lostLabels(h spec.Host) []string {
	node, listed := d.Nodes[h.Name]
	return where(d.Spec.Marks(h).Lasting, func(entry string) bool {
		_, hasKey := labeling.Find(labeling.Of(node), entry)
		return listed && !hasKey && slices.Contains(d.LabelRecord[h.Name].Lasting, entry)
	})
}

func isEtcdData(d nodeinfo.Damage) bool { return d.Kind == nodeinfo.KindEtcdData }

// withoutQuorum leaves the damaged data of members to the user, if too few others could supply theirs.
func (d *Diagnosis) withoutQuorum(list []nodeinfo.Damage) []nodeinfo.Damage {
	members := d.Spec.Present(spec.Etcd)
	if len(members) == 0 {
		members = d.Spec.Present(spec.ControlPlane)
	}
	var intact, silent []string
	for _, h := range members {
		damaged := slices.ContainsFunc(list, func(damage nodeinfo.Damage) bool { return damage.Node == h.Name && isEtcdData(damage) })
		if d.Hosts[h.Name] == nil {
			silent = append(silent, h.Name)
		} else if d.serves(h) && !damaged {
			intact = append(intact, h.Name)
		}
	}
	if d.Status != nil && d.Status.Etcd.MayFail >= 0 || len(intact) > len(members)/2 {
		return list
	}
	recovery := "hactl cluster recover"
	if len(intact) == 0 {
		recovery += " --snapshot FILE"
	}
	fixes := []nodeinfo.Action{nodeinfo.Operator.Run("", recovery)}
	if len(silent) > 0 {
		fixes[0] = nodeinfo.Say("bring " + strings.Join(silent, ",") + " back, and repair again")
	}
	if lost := slices.DeleteFunc(silent, d.answers); len(lost) > 0 {
		fixes = append(fixes, nodeinfo.Operator.Run("if that cannot be done", recovery+" --lost "+strings.Join(lost, ",")))
	}
	for i := range list {
		if isEtcdData(list[i]) {
			list[i].Remedies = nil
			list[i].Fix, list[i].Actions = nodeinfo.Split(fixes...)
			list[i].Evidence = append(list[i].Evidence,
				"etcd has lost its quorum; members with intact data: "+cmp.Or(strings.Join(intact, ", "), "none"))
		}
	}
	return list
}

// ofEmptied returns the damage of a machine that has been reset or reinstalled, although the cluster still lists it.
func (d *Diagnosis) ofEmptied(h spec.Host) []nodeinfo.Damage {
	if !h.Role.IsNode() || !d.isEmpty(h) || !d.isListed(h) {
		return nil
	}
	damage := nodeinfo.Damage{
		Node:      h.Name,
		Kind:      nodeinfo.KindMachine,
		Thing:     "everything that made it a node",
		Condition: nodeinfo.Missing,
		Evidence:  []string{"the cluster lists it, but the machine has been reset or reinstalled"},
	}
	// A strict cluster admits nobody without a token, which a worker does not get on its own word.
	canLend := d.signer(h).Name != "" && d.Spec.Cluster.NodeIdentity != config.IdentityStrict
	if h.Role == spec.ControlPlane || canLend {
		damage.Remedies = []nodeinfo.Remedy{nodeinfo.Join}
	} else {
		damage.Fix = []string{"if you trust the machine with a token: hactl cluster apply --lost " + h.Name}
	}
	return []nodeinfo.Damage{damage}
}

// isEmpty reports whether a host has nothing of a cluster, and no command is running there.
func (d *Diagnosis) isEmpty(h spec.Host) bool {
	f := d.Hosts[h.Name]
	return f != nil && f.Busy == "" && (&view.HostState{Facts: *f}).Bare()
}

// isListed reports whether the cluster has a Node with a host's name, address and role. It may also be the
// placeholder of an interrupted repair, which has no address.
func (d *Diagnosis) isListed(h spec.Host) bool {
	return d.Status != nil && slices.ContainsFunc(d.Status.Nodes.Items, func(n health.Node) bool {
		isPlaceholder := n.Address == ""
		hasRole := n.ControlPlane() == (h.Role == spec.ControlPlane)
		isSameMachine := n.Address == h.Address.String() && hasRole
		return n.Name == h.Name && (isPlaceholder || isSameMachine)
	})
}
