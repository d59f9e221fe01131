// Package diagnosis turns what the hosts say about their damage into one list, with the remedies that this cluster
// can offer. It plans nothing: hactl cluster status shows the list, and the planner of a repair treats it.
package diagnosis

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/app/cluster/advice"
	"github.com/hactl/hactl/app/cluster/plan/view"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/report"
	"github.com/hactl/hactl/phases/addons/podnetwork"
	"github.com/hactl/hactl/phases/health"
)

// RepairCommand is the advice for damage that has a remedy.
const RepairCommand = "hactl cluster repair"

const (
	// mostDamage limits the damage of one host, and mostLines each of its lists.
	mostDamage = 100
	mostLines  = 12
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
	LabelRecord map[string]spec.Labeling
	// Answers reports whether a host without facts answers over SSH; it may be nil.
	Answers func(host string) bool
	// Silence has the advice for the hosts without facts.
	Silence advice.Silence
}

func (d *Diagnosis) answers(host string) bool {
	return d.Hosts[host] != nil || d.Answers != nil && d.Answers(host)
}

// readdress makes the fixes that a host has reported usable on the operator's machine, and bounds them.
func (d *Diagnosis) readdress(damage *nodeinfo.Damage, speaker string, role spec.Role) {
	origin := advice.Origin{Speaker: speaker, Untrusted: role.Untrusted(), Answers: d.answers, Listed: d.Spec.Lists}
	for _, h := range d.Spec.Present(spec.ControlPlane) {
		origin.ControlPlanes = append(origin.ControlPlanes, h.Name)
	}
	damage.Fix = origin.Fixes(damage.Fix)
}

// Damage returns all damage, beginning with the hosts on which others depend. Each has only those
// remedies that this cluster can offer.
func (d *Diagnosis) Damage() (list []nodeinfo.Damage) {
	for _, role := range view.AllRoles {
		for _, h := range d.Spec.Present(role) {
			list = append(list, d.OfHost(h)...)
		}
	}
	for _, damage := range d.Objects {
		if damage.Node == "" && !slices.Contains(UnwantedAddons(d.Spec), damage.Addon) {
			damage = Printable(damage)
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

// OfHost returns the damage of one host, without regard to the quorum of etcd.
func (d *Diagnosis) OfHost(h spec.Host) (list []nodeinfo.Damage) {
	if !d.serves(h) {
		return d.ofEmptied(h)
	}
	if d.Hosts[h.Name].Busy != "" {
		return nil
	}
	f := d.Hosts[h.Name]
	former := FormerAddress(h, f)
	if former.IsValid() {
		return []nodeinfo.Damage{{
			Node: h.Name, Kind: nodeinfo.KindAddress, Thing: "its address", Condition: nodeinfo.Missing,
			Evidence: []string{fmt.Sprintf("it has moved from %s to %s", former, h.Address)}, Fix: faults.Words(FollowMove(h, former)...),
		}}
	}
	list = d.lostFiles(h)
	for _, damage := range f.Damage[:min(len(f.Damage), mostDamage)] {
		damage.Node = h.Name
		damage = Printable(damage)
		if damage.Doubtful && d.Source(h, damage.Thing).Name == "" {
			continue
		}
		damage.Doubtful = false
		d.readdress(&damage, h.Name, h.Role)
		damage.Remedies = where(damage.Remedies, func(r nodeinfo.Remedy) bool { return d.offers(h, damage, r) })
		if ahead := d.clockAhead(f); damage.Condition == nodeinfo.Expired && ahead > mostSkew {
			damage.Evidence = append(damage.Evidence,
				fmt.Sprintf("its clock is %s ahead of the other hosts", ahead.Round(time.Minute)))
			damage.Remedies = nil
			damage.Fix = faults.Offer(
				faults.Operator.Run("set its clock", advice.On(h.Name, "timedatectl set-ntp true")), faults.Say("then repair again"))
		}
		list = append(list, damage)
	}
	list = d.withSkew(h, list)
	elsewhere := slices.ContainsFunc(list, func(other nodeinfo.Damage) bool {
		return other.Kind == nodeinfo.KindCommand || other.Kind == nodeinfo.KindAddress
	})
	isUnderWay := f.Unfinished || f.ResumePending
	if h.Role.IsNode() && !isUnderWay && !elsewhere {
		list = append(list, d.ofNode(h)...)
	}
	return list
}

// Printable returns what a host has reported, as text of a bounded size.
func Printable(d nodeinfo.Damage) nodeinfo.Damage {
	lines := func(list []string) (plain []string) {
		for _, line := range list[:min(len(list), mostLines)] {
			plain = append(plain, textfile.Foreign(line))
		}
		return plain
	}
	d.Thing = textfile.Foreign(d.Thing)
	d.Condition = nodeinfo.Condition(textfile.Foreign(string(d.Condition)))
	d.Evidence = lines(d.Evidence)
	d.Tried = lines(d.Tried)
	d.Breaks = lines(d.Breaks)
	d.Fix = slices.Clone(d.Fix[:min(len(d.Fix), mostLines)])
	for i, a := range d.Fix {
		d.Fix[i].Text = textfile.Foreign(a.Text)
	}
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
	f := d.Hosts[h.Name]
	empty := fmt.Sprintf("%x", sha256.Sum256(nil))
	for _, file := range d.Spec.FilesOf(h) {
		condition := map[string]nodeinfo.Condition{"": nodeinfo.Missing, empty: nodeinfo.Empty}[f.Files[file.To]]
		reported := slices.ContainsFunc(f.Damage, func(other nodeinfo.Damage) bool { return other.Thing == file.To })
		isNeeded := len(file.Content) > 0 && len(f.Readers[file.To]) > 0
		if condition == "" || !isNeeded || reported {
			continue
		}
		list = append(list, nodeinfo.Damage{
			Node: h.Name, Kind: nodeinfo.KindFile, Thing: file.To, Condition: condition,
			Remedies: []nodeinfo.Remedy{nodeinfo.Supply},
			Evidence: []string{"it is read by " + textfile.Foreign(report.Names(f.Readers[file.To], report.Most))},
		})
	}
	return list
}

// IsEtcdData reports whether damage is to the data of an etcd member.
func IsEtcdData(d nodeinfo.Damage) bool { return d.Kind == nodeinfo.KindEtcdData }

func where[T any](list []T, keep func(T) bool) (kept []T) {
	for _, item := range list {
		if keep(item) {
			kept = append(kept, item)
		}
	}
	return kept
}
