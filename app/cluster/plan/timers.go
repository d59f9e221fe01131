package plan

import (
	"slices"

	"github.com/hactl/hactl/app/cluster/plan/step"
	"github.com/hactl/hactl/app/cluster/plan/view"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/defaults"
	"github.com/hactl/hactl/internal/nodeinfo"
)

// renewsCertificates reports whether the hosts are to have the renewal timer.
func (b *builder) renewsCertificates() bool {
	if choice := b.Spec.Cluster.RenewCertificates; choice != config.Unset {
		return choice == config.On
	}
	hasExternalCA := func(h spec.Host) bool { return b.Facts(h).Defaults[defaults.Renewal.Name] == nodeinfo.DefaultUnsuited }
	return b.gets(defaults.Renewal) && !slices.ContainsFunc(b.Answering(spec.ControlPlane), hasExternalCA)
}

// signsEtcdClient reports whether control planes need the key of the etcd hosts' CA: without it, their
// timers could not renew the certificate with which the API servers reach etcd.
func (b *builder) signsEtcdClient() bool { return b.renewsCertificates() && b.wantsEtcdHosts() }

// scheduleRenewal completes the timers that nodes get when they join, so that every certificate has one.
func (b *builder) scheduleRenewal() {
	const reason = "the renewal timer differs from the file"
	hosts := where(append(b.Present(spec.Etcd), b.joined(spec.ControlPlane, spec.Worker)...), func(h spec.Host) bool { return !h.Absent })
	stage := step.Stage{Name: "schedule renewal", Pace: step.Parallel}
	switch choice := b.Spec.Cluster.RenewCertificates; {
	case choice == config.Off:
		b.add(stage, tasks(hosts, reason, b.removeRenewal)...)
	case choice == config.On:
		list := where(tasks(hosts, reason, b.renewal), func(t step.Task) bool { return len(t.Steps) > 0 })
		if len(list) > 0 && !b.blocked("the schedule of renewals") {
			b.add(stage, list...)
		}
	case b.renewsCertificates() && len(b.awaitedServers()) == 0:
		b.addDefault(stage, tasks(where(hosts, b.acceptsRenewal), "certificates renew themselves by default", b.renewal)...)
	}
}

// acceptsRenewal reports whether a host has the default timer running, or is due for it.
func (b *builder) acceptsRenewal(h spec.Host) bool {
	isBadWorker := slices.Contains(names(b.badWorkers()), h.Name) // its first run would fail
	isRunning := b.Facts(h).Defaults[defaults.Renewal.Name] == nodeinfo.DefaultPresent
	return !isBadWorker && (isRunning || b.lacks(defaults.Renewal, h))
}

func (b *builder) renewal(h spec.Host) (steps []step.Step) {
	f := b.Facts(h)
	if h.Role == spec.ControlPlane && b.signsEtcdClient() && (f.Files[view.EtcdCAKey] == "" || !f.Joined()) {
		if signer, found := b.etcdKeyHolder(); found {
			steps = append(steps, b.shareSigningKey(signer, h))
		} else {
			b.note("no timer renews the API servers' certificate for etcd, because no etcd host has %s", view.EtcdCAKey)
		}
	}
	var flags []string
	if dir := b.Spec.MetricsDir; dir != "" {
		flags = []string{"--metrics-dir=" + dir}
	}
	enable := hactl(h, "certs", "auto", "enable").does(step.WritesFiles).With(flags...)
	lacksFlag := slices.ContainsFunc(flags, func(flag string) bool { return !slices.Contains(f.Renewal, flag) })
	switch {
	case b.needsRenewalTimer(h):
		added := step.Change{Kind: step.Adds, What: "renewal timer", To: "it also applies signed changes of the configuration"}
		steps = append(steps, enable.Changing(added.On(h.Name)))
	case lacksFlag:
		steps = append(steps, enable.Changing(changeOfFlags("renewal timer", f.Renewal, flags).On(h.Name)))
	}
	return steps
}

// needsRenewalTimer reports whether a host lacks the timer, and gets it neither by joining nor from the configuration.
func (b *builder) needsRenewalTimer(h spec.Host) bool {
	f := b.Facts(h)
	state := f.Defaults[defaults.Renewal.Name]
	if h.Role == spec.Etcd || state == nodeinfo.DefaultFailed {
		return !state.HasUnit()
	}
	return b.Spec.Cluster.RenewCertificates == config.Unset && f.Joined() && b.lacks(defaults.Renewal, h)
}

func (b *builder) shareSigningKey(signer, h spec.Host) step.Step {
	share := copyFile(signer, view.EtcdCAKey, h, view.EtcdCAKey)
	if !b.Facts(h).Joined() {
		return share
	}
	return share.Changing(step.Change{Kind: step.Adds, What: "the key of etcd's CA", To: "for the renewal timer"}.On(h.Name))
}

// removeRenewal returns the steps that remove a host's timer, in a way that does not count as declining it.
func (b *builder) removeRenewal(h spec.Host) []step.Step {
	if state := b.Facts(h).Defaults[defaults.Renewal.Name]; !state.HasUnit() && state != nodeinfo.DefaultFailed {
		return nil
	}
	disable := hactl(h, "certs", "auto", "disable").does(step.WritesFiles)
	if !h.Absent {
		disable = disable.Changing(step.Change{Kind: step.Removes, What: "renewal timer"}.On(h.Name))
	}
	return []step.Step{disable, removeFile(h, defaults.Renewal.DeclinedFile())}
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
