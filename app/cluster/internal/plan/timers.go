package plan

import (
	"slices"

	"github.com/hactl/hactl/app/cluster/internal/plan/step"
	"github.com/hactl/hactl/app/cluster/internal/plan/view"
	"github.com/hactl/hactl/app/cluster/internal/spec"
)

// RenewalTimer exists on a host that renews its certificates by itself.
const RenewalTimer = "/etc/systemd/system/hactl-certs.timer"

// signsEtcdClient reports whether control planes need the key of the etcd hosts' CA: without it, their
// timers could not renew the certificate with which the API servers reach etcd.
func (b *builder) signsEtcdClient() bool {
	return b.Spec.Cluster.RenewCertificates && b.wantsEtcdHosts()
}

// scheduleRenewal completes the timers that nodes get from the cluster's configuration, so that every
// certificate has one.
func (b *builder) scheduleRenewal() {
	if !b.Spec.Cluster.RenewCertificates {
		return
	}
	hosts := where(append(b.Present(spec.Etcd), b.joined(spec.ControlPlane, spec.Worker)...), func(h spec.Host) bool { return !h.Absent })
	list := where(tasks(hosts, "the renewal timer differs from the file", b.renewal), func(t step.Task) bool { return len(t.Steps) > 0 })
	if len(list) > 0 && !b.blocked("the schedule of renewals") {
		b.add(step.Stage{Name: "schedule renewal", Pace: step.Parallel}, list...)
	}
}

func (b *builder) renewal(h spec.Host) (steps []step.Step) {
	f := b.Facts(h)
	if h.Role == spec.ControlPlane && b.signsEtcdClient() && (f.Files[view.EtcdCAKey] == "" || !f.Joined()) {
		if signer, found := b.etcdKeyHolder(); found {
			steps = append(steps, copyFile(signer, view.EtcdCAKey, h, view.EtcdCAKey))
		} else {
			b.note("no timer renews the API servers' certificate for etcd, because no etcd host has %s", view.EtcdCAKey)
		}
	}
	var flags []string
	if dir := b.Spec.MetricsDir; dir != "" {
		flags = []string{"--metrics-dir=" + dir}
	}
	lacksTimer := h.Role == spec.Etcd && f.Files[RenewalTimer] == ""
	lacksFlag := slices.ContainsFunc(flags, func(flag string) bool { return !slices.Contains(f.Renewal, flag) })
	if lacksTimer || lacksFlag {
		steps = append(steps, hactl(h, "certs", "auto", "enable").does(step.WritesFiles).With(flags...).
			Changing(changeOfFlags("renewal timer", f.Renewal, flags).On(h.Name)))
	}
	return steps
}

// etcdKeyHolder returns an etcd host that has the key of the CA, or gets it in this plan.
func (b *builder) etcdKeyHolder() (spec.Host, bool) {
	for _, h := range b.Present(spec.Etcd) {
		if b.Facts(h).Files[view.EtcdCAKey] != "" || !b.votes(h) {
			return h, true
		}
	}
	return spec.Host{}, false
}
