package plan

import (
	"errors"
	"slices"

	"github.com/hactl/hactl/app/cluster/internal/advice"
	"github.com/hactl/hactl/app/cluster/internal/spec"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/release"
	"github.com/hactl/hactl/phases"
	"github.com/hactl/hactl/phases/health"
)

const (
	pki = config.DefaultCertsDir + "/"
	// These are the files that the facts of an etcd host must include.
	EtcdCAKey     = pki + "etcd/ca.key"
	EtcdUnit      = "/etc/systemd/system/hactl-etcd.service"
	SnapshotTimer = "/etc/systemd/system/hactl-snapshots.timer"

	// upgradeSnapshot has the data and the keys from before an upgrade of an etcd host, not encrypted.
	upgradeSnapshot = "/var/lib/hactl/before-etcd-upgrade.snapshot"

	exportDir = "/run/hactl-etcd-client/"
)

// EtcdArgs returns the arguments of a command of hactl etcd on an etcd host.
func EtcdArgs(h spec.Host, args ...string) []string {
	return slices.Concat([]string{"etcd"}, args, []string{"--node-name", h.Name, "--advertise-address", h.Address.String()})
}

func etcd(h spec.Host, args ...string) draft { return hactl(h, EtcdArgs(h, args...)...) }

// etcdMember returns the member of an etcd host. Other installers name it differently than the host.
func (b *builder) etcdMember(h spec.Host) *health.Member {
	var members []health.Member
	if b.state.Etcd != nil {
		members = b.state.Etcd.Members
	} else if h.Absent && b.state.Cluster != nil { // only hosts that hactl has set up report their etcd
		members = b.state.Cluster.Status.Etcd.Members
	}
	i := slices.IndexFunc(members, func(m health.Member) bool { return m.Address == h.Address.String() })
	if i < 0 {
		i = slices.IndexFunc(members, func(m health.Member) bool { return m.Name == h.Name })
	}
	if i < 0 {
		return nil
	}
	return &members[i]
}

// memberName returns the name by which commands know the member of an etcd host.
func (b *builder) memberName(h spec.Host) string {
	if m := b.etcdMember(h); m != nil && spec.IsName(m.Name) {
		return m.Name
	}
	return h.Name
}

func (b *builder) votes(h spec.Host) bool {
	m := b.etcdMember(h)
	return m != nil && m.Role != "learner" && !b.gone(h)
}

// etcdSigner returns an etcd host that stays and has the key of the CA, or will create it.
func (b *builder) etcdSigner() spec.Host {
	hosts := b.present(spec.Etcd)
	for _, h := range hosts {
		if b.facts(h).Files[EtcdCAKey] != "" && (b.state.Etcd == nil || b.votes(h)) {
			return h
		}
	}
	if b.state.Etcd == nil && len(hosts) > 0 {
		return hosts[0]
	}
	if plane, found := b.planeWithEtcdKey(); found {
		return plane
	}
	b.fail(phases.CodeUnsafe.Fault("no etcd member that answers and stays has "+EtcdCAKey, nil,
		"copy it to one of them, or replace fewer hosts at once"))
	return spec.Host{}
}

// matchEtcdMembers makes node prepare install a version that fits the members. They
// may be behind Kubernetes, and an etcd that is two minor versions ahead cannot join. Nor does a
// newcomer go without the fixes that all members have.
func (b *builder) matchEtcdMembers(c *config.Cluster) {
	b.spec.PinEtcd(c)
	var members []health.Member
	if b.state.Etcd != nil {
		members = b.state.Etcd.Members
	} else if b.lead.Role == spec.Etcd { // the survivor of a recovery
		members = []health.Member{{Version: b.facts(b.lead).Etcd.Installed}}
	}
	var oldest string
	for _, m := range members {
		if config.Minor(m.Version) != "" && (oldest == "" || release.Older(m.Version, oldest)) {
			oldest = m.Version
		}
	}
	patched := release.Older(c.EtcdTag(), oldest) && !b.spec.FromBundle
	if release.MinorsApart(oldest, c.EtcdTag()) > 0 || patched {
		c.Etcd = config.Etcd{Local: &config.LocalEtcd{ImageTag: oldest, DataDir: config.DefaultEtcdDir}}
	}
}

// growEtcd makes all etcd hosts voting members. Each gets the CA's key, as a control plane with
// stacked etcd does, so that any of them can be lost.
func (b *builder) growEtcd() {
	gone := b.deadFirst(where(b.spec.Hosts, func(h spec.Host) bool { return h.Role == spec.Etcd && b.gone(h) }))
	newcomers := where(b.present(spec.Etcd), func(h spec.Host) bool { return !b.votes(h) })
	if len(gone)+len(newcomers) == 0 || b.wantsStacked() || b.blocked("the change of etcd's members") {
		return
	}
	signer := b.etcdSigner()
	newcomers = where(newcomers, func(h spec.Host) bool { return h.Name != signer.Name })
	if b.state.Etcd == nil {
		if b.state.Cluster != nil || slices.ContainsFunc(newcomers, func(h spec.Host) bool { return !b.facts(h).bare() }) {
			b.fail(phases.CodeUnsafe.Fault("the etcd hosts do not report a working etcd",
				errors.New("a new one would not have the cluster's data"), "see why: "+advice.On(signer.Name, "hactl etcd status")))
		}
		b.add(Stage{Name: "create etcd", Pace: Serial, OnFailure: SpareWorkers},
			task(signer, "there is no etcd yet", etcd(signer, "init").does(AddsMember, CreatesKey.of(EtcdCAKey))))
	}
	b.add(Stage{Name: "remove lost", Pace: Serial, OnFailure: SpareWorkers},
		tasks(gone, "it is named in --lost", func(h spec.Host) []Step {
			args := []string{"remove", b.memberName(h)}
			if h.Absent && b.answers(h) {
				b.caveat(h.Name + stillValid)
				args = append(args, "--force")
			}
			return []Step{etcd(signer, args...).does(RemovesMember.of(h.Name))}
		})...)
	b.joinEtcd(signer, newcomers)
}

// joinEtcd adds one member after the other, because etcd takes one learner at a time and keeps each
// refused request in its log (see phases/member/DESIGN.md). A learner would block the others, so it goes first.
func (b *builder) joinEtcd(signer spec.Host, newcomers []spec.Host) {
	isLearner := func(h spec.Host) bool {
		m := b.etcdMember(h)
		return m != nil && m.Role == health.Learner
	}
	inTurn := append(where(newcomers, isLearner), slices.DeleteFunc(slices.Clone(newcomers), isLearner)...)
	b.add(Stage{Name: "join etcd", Pace: Serial, OnFailure: SpareWorkers},
		tasks(inTurn, "it is not a voting member yet", func(h spec.Host) []Step {
			return []Step{
				copyFile(signer, pki+spec.EtcdCA, h, pki+spec.EtcdCA),
				copyFile(signer, EtcdCAKey, h, EtcdCAKey),
				etcd(h, "join", signer.EtcdURL()).does(AddsMember).with(b.tuningFlags(signer)...).muting(b.evenForNow(spec.Etcd)),
			}
		})...)
}

// etcdClientCredentials returns the steps that let a control plane use the etcd hosts, if any.
func (b *builder) etcdClientCredentials(h spec.Host) []Step {
	if len(b.spec.Present(spec.Etcd)) == 0 {
		return nil
	}
	signer := b.etcdSigner()
	export := etcd(signer, "credentials", "export", "--directory", exportDir).does(WritesFiles).as(Export)
	export.Path = exportDir
	steps := []Step{export}
	for _, name := range []string{spec.EtcdCA, spec.EtcdClientKey, spec.EtcdClientCert} {
		steps = append(steps, copyFile(signer, exportDir+name, h, pki+name))
	}
	return append(steps, removeDir(signer, exportDir))
}

// dropEtcdCredentials removes what hactl reset leaves on a control plane, because it may be the
// user's. They would give access to the etcd hosts, and conflict with those of the next cluster.
func (b *builder) dropEtcdCredentials(h spec.Host) []Step {
	if h.Role != spec.ControlPlane || len(b.spec.Present(spec.Etcd)) == 0 {
		return nil
	}
	return []Step{command(h, "rm", "-f", pki+spec.EtcdClientKey, pki+spec.EtcdClientCert, pki+spec.EtcdCA, EtcdCAKey).does(WritesFiles)}
}

// stopEtcd follows "Remove an etcd host" in docs/external-etcd.md. The data is moved aside.
func (b *builder) stopEtcd(h spec.Host) (steps []Step) {
	f := b.facts(h)
	if f.Files[SnapshotTimer] != "" {
		steps = append(steps, hactl(h, "etcd", "snapshot", "schedule", "disable").does(WritesFiles))
	}
	if b.intent != rebuild { // after a recovery, the host joins again
		steps = append(steps, b.retireUpkeep(h)...)
	}
	if f.Etcd.Service {
		b.noteForeignKeys(h)
		steps = append(steps, command(h, "systemctl", "disable", "--now", "etcd.service").does(Stops))
	} else if f.Files[EtcdUnit] != "" {
		steps = append(steps, command(h, "systemctl", "disable", "--now", "hactl-etcd").does(Stops))
	} else if !f.bare() {
		b.refuse(h, "hactl-etcd.service does not run its etcd", "remove the host; see: hactl help external-etcd.md")
	}
	if f.Etcd.HasData {
		// A repetition waits for an attempt that has lost its connection, and may then find nothing.
		steps = append(steps, command(h, "flock", "/var/lib/etcd", "-c",
			"test ! -e /var/lib/etcd/member || mv --backup=numbered -T /var/lib/etcd/member /var/lib/etcd-member.old").does(DeletesData))
	}
	return append(steps,
		command(h, "rm", "-rf", EtcdUnit, pki+spec.EtcdClientCert, pki+spec.EtcdClientKey, pki+"etcd").does(DeletesKey.of(EtcdCAKey)),
		command(h, "systemctl", "daemon-reload").does(WritesFiles))
}

// retireUpkeep returns the steps that remove what upkeep has left on an etcd host.
func (b *builder) retireUpkeep(h spec.Host) (steps []Step) {
	if b.facts(h).Files[RenewalTimer] != "" {
		steps = append(steps, hactl(h, "certs", "auto", "disable").does(WritesFiles))
	}
	return append(steps, removeFile(h, upgradeSnapshot))
}
