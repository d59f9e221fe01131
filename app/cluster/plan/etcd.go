package plan

import (
	"maps"
	"regexp"
	"slices"

	"github.com/hactl/hactl/app/cluster/plan/step"
	"github.com/hactl/hactl/app/cluster/plan/view"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/release"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/state"
	"github.com/hactl/hactl/phases/etcd/autosnapshot"
	"github.com/hactl/hactl/phases/health"
)

const (
	pki = config.DefaultCertsDir + "/"
	// The facts of an etcd host must include these files, and view.EtcdCAKey.
	EtcdUnit      = "/etc/systemd/system/hactl-etcd.service"
	SnapshotTimer = "/etc/systemd/system/hactl-snapshots.timer"

	// upgradeSnapshot has the data and the keys from before an upgrade of an etcd host, not encrypted.
	upgradeSnapshot = "/var/lib/hactl/before-etcd-upgrade.snapshot"

	exportDir = "/run/hactl-etcd-client/"

	// skipSnapshots leaves the timer of a new etcd host to a later stage, which knows the file.
	skipSnapshots = "--skip-phases=" + autosnapshot.PhaseName
)

// EtcdArgs returns the arguments of a command of hactl etcd on an etcd host.
func EtcdArgs(h spec.Host, args ...string) []string {
	return slices.Concat([]string{"etcd"}, args, []string{"--node-name", h.Name, "--advertise-address", h.Address.String()})
}

func etcd(h spec.Host, args ...string) draft { return hactl(h, EtcdArgs(h, args...)...) }

func (b *builder) votes(h spec.Host) bool {
	m := b.EtcdMember(h)
	return m != nil && m.Role != "learner" && !b.Gone(h)
}

// etcdSigner returns an etcd host that stays and has the key of the CA, or will create it.
func (b *builder) etcdSigner() spec.Host {
	hosts := b.Present(spec.Etcd)
	for _, h := range hosts {
		if b.Facts(h).Files[view.EtcdCAKey] != "" && (b.State.Etcd == nil || b.votes(h)) {
			return h
		}
	}
	if b.State.Etcd == nil && len(hosts) > 0 {
		return hosts[0]
	}
	if plane, found := b.planeWithEtcdKey(); found {
		return plane
	}
	b.fail(faults.CodeUnsafe.Fault("no etcd member that answers and stays has "+view.EtcdCAKey, nil,
		"copy it to one of them, or replace fewer hosts at once"))
	return spec.Host{}
}

// matchEtcdMembers makes node prepare install a version that fits the members. They
// may be behind Kubernetes, and an etcd that is two minor versions ahead cannot join. Nor does a
// newcomer go without the fixes that all members have.
func (b *builder) matchEtcdMembers(c *config.Cluster) {
	b.Spec.PinEtcd(c)
	var members []health.Member
	if b.State.Etcd != nil {
		members = b.State.Etcd.Members
	} else if b.lead.Role == spec.Etcd { // the survivor of a recovery
		members = []health.Member{{Version: b.Facts(b.lead).Etcd.Installed}}
	}
	var oldest string
	for _, m := range members {
		if config.Minor(m.Version) != "" && (oldest == "" || release.Older(m.Version, oldest)) {
			oldest = m.Version
		}
	}
	patched := release.Older(c.EtcdTag(), oldest) && !b.Spec.FromBundle
	switch {
	case release.MinorsApart(oldest, c.EtcdTag()) > 0 || patched:
		c.Etcd = config.Etcd{Local: &config.LocalEtcd{ImageTag: oldest, DataDir: config.DefaultEtcdDir}}
	case release.Older(oldest, c.NewestEtcdTag()) && c.NewestEtcdTag() != c.EtcdTag(): // the members get a fix together
		c.Etcd = config.Etcd{Local: &config.LocalEtcd{ImageTag: c.EtcdTag(), DataDir: config.DefaultEtcdDir}}
	}
}

// joinEtcd adds one member after the other, because etcd takes one learner at a time and keeps each
// refused request in its log (see phases/etcd/member/DESIGN.md).
func (b *builder) joinEtcd(signer spec.Host, newcomers []spec.Host) {
	b.add(step.Stage{Name: "join etcd", Pace: step.Serial, OnFailure: step.SpareWorkers},
		tasks(b.learnersFirst(newcomers), "it is not a voting member yet", func(h spec.Host) []step.Step {
			return []step.Step{
				copyFile(signer, pki+spec.EtcdCA, h, pki+spec.EtcdCA),
				copyFile(signer, view.EtcdCAKey, h, view.EtcdCAKey),
				etcd(h, "join", signer.EtcdURL(), skipSnapshots).does(step.AddsMember).With(b.tuningFlags(signer)...).Muting(b.evenForNow(spec.Etcd)),
			}
		})...)
}

// learnersFirst returns hosts in the order in which they can join etcd: a learner would block the others.
func (b *builder) learnersFirst(hosts []spec.Host) []spec.Host {
	isLearner := func(h spec.Host) bool {
		m := b.EtcdMember(h)
		return m != nil && m.Role == health.Learner
	}
	return append(where(hosts, isLearner), slices.DeleteFunc(slices.Clone(hosts), isLearner)...)
}

// etcdClientCredentials returns the steps that let a control plane use the etcd hosts, if any.
func (b *builder) etcdClientCredentials(h spec.Host) []step.Step {
	if len(b.Spec.Present(spec.Etcd)) == 0 {
		return nil
	}
	signer := b.etcdSigner()
	export := etcd(signer, "credentials", "export", "--directory", exportDir).does(step.WritesFiles).As(step.Export)
	export.Path = exportDir
	steps := []step.Step{export}
	for _, name := range []string{spec.EtcdCA, spec.EtcdClientKey, spec.EtcdClientCert} {
		steps = append(steps, copyFile(signer, exportDir+name, h, pki+name))
	}
	return append(steps, removeDir(signer, exportDir))
}

// dropEtcdCredentials removes what hactl reset leaves on a control plane, because it may be the
// user's. They would give access to the etcd hosts, and conflict with those of the next cluster.
func (b *builder) dropEtcdCredentials(h spec.Host) []step.Step {
	isMovingIn := !b.Stacked() && slices.ContainsFunc(b.Spec.Hosts, func(other spec.Host) bool { return other.Role == spec.Etcd })
	if h.Role != spec.ControlPlane || !b.wantsEtcdHosts() && !isMovingIn {
		return nil
	}
	return []step.Step{command(h, "rm", "-f", pki+spec.EtcdClientKey, pki+spec.EtcdClientCert, pki+spec.EtcdCA, view.EtcdCAKey).does(step.WritesFiles)}
}

// dataMove is a command that moves the data of an etcd host aside.
type dataMove string

const (
	// oldMember has the data that a stopped etcd host keeps, and oldStackedData the data that a reset keeps.
	oldMember      = "/var/lib/etcd-member.old"
	oldStackedData = "/var/lib/etcd-backup-* or /var/lib/etcd/backup-*"

	// Both only rename, because a full disk takes no new directory.
	moveToKeep  dataMove = "mv --backup=numbered -T /var/lib/etcd/member " + oldMember
	moveForWipe dataMove = `mv -T /var/lib/etcd/member "$(mktemp -u /var/lib/etcd/` + state.RemovedPrefix + `XXXXXX)"`
)

// stopEtcd follows "Remove an etcd host" in docs/etcd.md.
func (b *builder) stopEtcd(h spec.Host, move dataMove) (steps []step.Step) {
	f := b.Facts(h)
	if f.Leaving != nil && move == moveToKeep { // no later run may finish that removal
		steps = append(steps, removeFile(h, state.RemovalFile))
	}
	var upkeep []step.Step
	if f.Files[SnapshotTimer] != "" {
		upkeep = b.removeSnapshotTimer(h)
	}
	if b.Intent != view.Rebuild { // after a recovery, the host joins again
		upkeep = append(upkeep, b.retireUpkeep(h)...)
	}
	for _, s := range upkeep {
		s.Optional = h.Absent // disabling a timer writes a record, which must not keep a full disk in the cluster
		steps = append(steps, s)
	}
	if f.Etcd.Service {
		b.noteForeignKeys(h)
		steps = append(steps, command(h, "systemctl", "disable", "--now", "etcd.service").does(step.Stops))
	} else if f.Files[EtcdUnit] != "" {
		steps = append(steps, command(h, "systemctl", "disable", "--now", "hactl-etcd").does(step.Stops))
	} else if !f.Bare() && !f.Etcd.Recovering { // a recovery gives the unit another name
		b.refuse(h, "hactl-etcd.service does not run its etcd", "remove the host; see: hactl help etcd.md external-etcd")
	}
	if f.Etcd.HasData {
		// A repetition waits for an attempt that has lost its connection, and may then find nothing.
		steps = append(steps, command(h, "flock", "/var/lib/etcd", "-c",
			"test ! -e /var/lib/etcd/member || "+string(move)).does(step.DeletesData))
	}
	if f.Etcd.Recovering {
		steps = append(steps, command(h, "rm", "-rf", state.UnitBeforeRecovery, config.DefaultEtcdDir+"/recovery").does(step.WritesFiles))
	}
	return append(steps,
		command(h, "rm", "-rf", EtcdUnit, pki+spec.EtcdClientCert, pki+spec.EtcdClientKey, pki+"etcd").does(step.DeletesKey.Of(view.EtcdCAKey)),
		command(h, "systemctl", "daemon-reload").does(step.WritesFiles))
}

// retireUpkeep returns the steps that remove what upkeep has left on an etcd host.
func (b *builder) retireUpkeep(h spec.Host) []step.Step {
	return append(b.removeRenewal(h), removeFile(h, upgradeSnapshot))
}

// wantsEtcdHosts reports whether the file gives etcd to its hosts with that role.
func (b *builder) wantsEtcdHosts() bool { return len(b.Spec.Present(spec.Etcd)) > 0 }

// memberOn returns the member of etcd that runs on a control plane, nil if there is none.
func (b *builder) memberOn(h spec.Host) *health.Member {
	members := b.State.Cluster.Status.Etcd.Members
	if i := slices.IndexFunc(members, func(m health.Member) bool { return m.Address == h.Address.String() }); i >= 0 {
		return &members[i]
	}
	return nil
}

// planeWithEtcdKey returns a control plane from which the first etcd hosts get the CA and the data.
func (b *builder) planeWithEtcdKey() (spec.Host, bool) {
	for _, h := range b.joined(spec.ControlPlane) {
		if b.State.Cluster != nil && b.memberOn(h) != nil && b.Facts(h).Files[view.EtcdCAKey] != "" {
			return h, true
		}
	}
	return spec.Host{}, false
}

// memberRole is the role of the hosts that run etcd.
func (b *builder) memberRole() spec.Role { return memberRole(b.Spec) }

// RetiredService exists on a control plane whose member was a service of another installer.
const RetiredService = "/etc/systemd/system/etcd.service.before-hactl"

// noteForeignKeys names what another installer has left on a host that leaves.
func (b *builder) noteForeignKeys(h spec.Host) {
	b.caveat(h.Name + " keeps the keys that another installer has made for etcd, and they stay valid; kubespray's are in /etc/ssl/etcd: delete them")
}

var flagName = regexp.MustCompile(`^[a-z][a-z0-9-]{0,79}$`)

// tuningOf returns the names of the settings that someone has given a host's member.
func (b *builder) tuningOf(h spec.Host) []string {
	if b.Facts(h) == nil {
		return nil
	}
	return where(slices.Sorted(maps.Keys(b.Facts(h).EtcdTuning)), flagName.MatchString)
}

// tuningFlags returns the flags with which a new etcd host gets the settings of a member.
func (b *builder) tuningFlags(member spec.Host) (flags []string) {
	for _, name := range b.tuningOf(member) {
		flags = append(flags, "--etcd-arg", name+"="+b.Facts(member).EtcdTuning[name])
	}
	return flags
}
