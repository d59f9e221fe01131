package diagnosis

import (
	"cmp"
	"slices"
	"strings"

	"github.com/hactl/hactl/app/cluster/plan/view"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/nodeinfo"
)

// offers reports whether the cluster has what a remedy needs, and may give it to the host.
func (d *Diagnosis) offers(h spec.Host, damage nodeinfo.Damage, r nodeinfo.Remedy) bool {
	switch r {
	case nodeinfo.Copy:
		return d.Source(h, damage.Thing).Name != ""
	case nodeinfo.Lend:
		return h.Role.IsNode() && d.Signer(h).Name != ""
	case nodeinfo.EtcdClient:
		return h.Role == spec.ControlPlane && slices.ContainsFunc(d.serving(spec.Etcd), func(member spec.Host) bool {
			return slices.Contains(d.Hosts[member.Name].Shared, view.EtcdCAKey)
		})
	case nodeinfo.Balance:
		return h.Role == spec.LoadBalancer
	case nodeinfo.Schedule:
		return d.Spec.Snapshots.IsScheduled() && (h.Role == spec.ControlPlane || h.Role == spec.Etcd)
	case nodeinfo.Relabel, nodeinfo.Supply, nodeinfo.Join: // no host can know that it needs these
		return false
	}
	return true
}

// Source returns another host that has an intact copy of a shared file, or the zero value. A worker
// is never a source, and gets only the CA's certificate.
func (d *Diagnosis) Source(h spec.Host, file string) spec.Host {
	switch h.Role {
	case spec.ControlPlane:
	case spec.Worker:
		if file != d.Spec.Cluster.CertificatesDir+"/ca.crt" {
			return spec.Host{}
		}
	case spec.Etcd:
		if file != config.DefaultCertsDir+"/"+spec.EtcdCA && file != view.EtcdCAKey {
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

// Signer returns another control plane that has the CA's key, or the zero value.
func (d *Diagnosis) Signer(h spec.Host) spec.Host {
	return d.Source(spec.Host{Name: h.Name, Role: spec.ControlPlane}, d.Spec.Cluster.CertificatesDir+"/ca.key")
}

// withoutQuorum leaves the damaged data of members to the user, if too few others could supply theirs.
func (d *Diagnosis) withoutQuorum(list []nodeinfo.Damage) []nodeinfo.Damage {
	members := d.Spec.Present(spec.Etcd)
	if len(members) == 0 {
		members = d.Spec.Present(spec.ControlPlane)
	}
	var intact, silent []string
	for _, h := range members {
		damaged := slices.ContainsFunc(list, func(damage nodeinfo.Damage) bool {
			return damage.Node == h.Name && IsEtcdData(damage)
		})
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
	fixes := faults.Offer(faults.Operator.Run("", recovery))
	if len(silent) > 0 {
		fixes = faults.Words(d.Silence.Fixes(silent, "repair again")...)
	}
	heading := "if that cannot be done"
	if len(d.Silence.MayReturn(silent)) == 0 {
		heading = "then"
	}
	if lost := slices.DeleteFunc(silent, d.answers); len(lost) > 0 {
		fixes = append(fixes, faults.Operator.Run(heading, recovery+" --lost "+strings.Join(lost, ",")))
	}
	for i := range list {
		if IsEtcdData(list[i]) {
			list[i].Remedies = nil
			list[i].Fix = fixes
			list[i].Evidence = append(list[i].Evidence,
				"etcd has lost its quorum; members with intact data: "+cmp.Or(strings.Join(intact, ", "), "none"))
		}
	}
	return list
}
