package plan

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/hactl/hactl/app/cluster/plan/step"
	"github.com/hactl/hactl/app/cluster/plan/view"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/internal/defaults"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/phases/etcd/snapshot"
)

// SnapshotsFile says that the cluster's file has set up a host's timer, and with which settings.
const SnapshotsFile = "/var/lib/hactl/snapshots-from-file"

// NoSnapshots is the note for a cluster without backups.
const NoSnapshots = "no snapshots are scheduled, so there is no backup; set snapshots in the file"

// NeedsRecipients returns the note for a cluster without backups that can have no keyless ones.
func NeedsRecipients(obstacle string) string {
	return "there is no backup: snapshots need a key, because " + obstacle + "; set snapshots.recipients in the file"
}

// CommonObstacle returns why no control plane may save keyless snapshots, "" if one may.
func CommonObstacle(k view.Keepers) (obstacle string) {
	for _, h := range where(k.Hosts(), func(h spec.Host) bool { return h.Role == spec.ControlPlane }) {
		obstacle = k.Obstacle(h)
		if obstacle == "" {
			break
		}
	}
	return obstacle
}

// scheduler plans the timers that save snapshots.
type scheduler struct {
	*builder
	keepers view.Keepers
}

func (b *builder) scheduler() scheduler { return scheduler{builder: b, keepers: b.Keepers()} }

// scheduleSnapshots gives the timer to all hosts that have the cluster's data or keys. It comes after
// removals, so that the first run saves a snapshot if the latest has left with its host.
func (b *builder) scheduleSnapshots() {
	if b.Spec.Snapshots == nil && b.Spec.Keeps(spec.KeepSnapshots) {
		return
	}
	s := b.scheduler()
	hosts := where(append(b.joined(spec.ControlPlane), b.Present(spec.Etcd)...), func(h spec.Host) bool { return !h.Absent })
	b.add(step.Stage{Name: "schedule snapshots", Pace: step.Serial}, tasks(hosts, "the schedule differs from the file", s.followFile)...)
	before := len(b.Stages)
	if s.getsDefault() && len(b.awaitedServers()) == 0 { // a silent host may have a timer of the user's, or an encrypted disk
		b.addDefault(step.Stage{Name: "keyless snapshots", Pace: step.Serial}, tasks(hosts, "snapshots are saved by default", s.followDefault)...)
	}
	s.advise(len(b.Stages) > before)
}

// getsDefault reports whether the cluster gets keyless snapshots. A timer of the user's on any host is a choice too.
func (s scheduler) getsDefault() bool {
	hasOwnTimer := func(h spec.Host) bool { return s.keepers.HasKey(h) && !s.isFromFile(h) }
	isChosen := s.Spec.Snapshots != nil || slices.ContainsFunc(s.keepers.Hosts(), hasOwnTimer)
	return !isChosen && s.gets(defaults.Snapshots) && !s.mayStayElsewhere()
}

// mayStayElsewhere reports whether the data is in a foreign datastore, and the plan may have skipped its move from there.
func (s scheduler) mayStayElsewhere() bool {
	isElsewhere := s.State.Cluster != nil && snapshot.DatastoreObstacle(s.State.Cluster.Config) != "" && !s.wantsEtcdHosts()
	return isElsewhere && s.Spec.KeylessObstacle() == "" && len(s.Skipped) > 0
}

func (s scheduler) isFromFile(h spec.Host) bool { return s.Facts(h).Files[SnapshotsFile] != "" }

func (s scheduler) advise(changesDefault bool) {
	file := s.Spec.Snapshots
	isKeyless := file.IsKeyless() || s.getsDefault()
	hasNone := s.Now().Status.Snapshots == nil && len(s.Stages) > 0
	isNew := s.Intent == view.Converge && (s.State.Cluster == nil || changesDefault && hasNone)
	switch obstacle := CommonObstacle(s.keepers); {
	case file.IsDisabled():
	case isKeyless && obstacle != "":
		if hasNone {
			s.caveat(NeedsRecipients(obstacle))
		}
	case file == nil && !isKeyless:
		if hasNone {
			s.caveat(NoSnapshots)
		}
	case isNew && isKeyless:
		s.caveat("the snapshots are only on the hosts: keep a copy elsewhere, with hactl cluster snapshot fetch latest")
	case s.State.Cluster == nil && !isKeyless && !strings.HasPrefix(file.Directory(), "s3:"):
		s.caveat("the snapshots are on the hosts: copy them elsewhere, or name a bucket in snapshots.directory")
	}
}

// followFile returns the steps that give a host what the file says, or take away what an earlier file has said.
func (s scheduler) followFile(h spec.Host) []step.Step {
	file := s.Spec.Snapshots
	// A restore gives its host the timer that the cluster had when it saved the snapshot.
	mayBeKeyless := s.keepers.IsKeyless(h) || s.Intent == view.Rebuild && h.Name == s.lead.Name && h.Role == spec.ControlPlane
	isOff := file.IsDisabled() || file.IsKeyless() && s.keepers.Obstacle(h) != ""
	switch {
	case file != nil && !isOff:
		return s.enableFromFile(h)
	case s.isFromFile(h):
		return append(s.disable(h), removeFile(h, SnapshotsFile))
	case isOff && (mayBeKeyless || s.keepers.State(h) == nodeinfo.DefaultFailed):
		return s.disable(h)
	case file.IsDisabled() && s.keepers.HasKey(h):
		s.note("%s keeps the snapshot timer that was set up there by hand", h.Name)
	}
	return nil
}

func (s scheduler) enableFromFile(h spec.Host) []step.Step {
	f, file := s.Facts(h), s.Spec.Snapshots
	flags := slices.Concat(file.Schedule, file.Save)
	proxy, err := json.Marshal(s.Spec.Settings(h).Proxy) // which the service gets too
	s.fail(err)
	record := fmt.Appendf(nil, "%x\n", sha256.Sum256(fmt.Append(proxy, flags, file.Access)))
	lacks := func(flag string) bool { return !slices.Contains(f.Snapshots, flag) }
	if f.Files[SnapshotsFile] == fmt.Sprintf("%x", sha256.Sum256(record)) && !slices.ContainsFunc(flags, lacks) {
		return nil
	}
	if s.keepers.IsKeyless(h) && !file.IsKeyless() {
		s.note("the keyless snapshots that the hosts have saved in %s do not get encrypted", snapshot.Dir)
	}
	// The record comes last, because the command leaves the timer even if its first run fails.
	return []step.Step{enableSnapshots(h, flags).Changing(changeOfFlags("snapshots", f.Snapshots, flags)), writeFile(h, SnapshotsFile, record)}
}

// followDefault returns the steps that give a host the default timer, or keep the one that it has right.
func (s scheduler) followDefault(h spec.Host) []step.Step {
	have, want := s.Facts(h).Snapshots, s.Spec.DefaultSnapshotFlags()
	hasDefault := isSameSet(withoutMetrics(have), withoutMetrics(want)) && !s.isFromFile(h)
	losesFileTimer := s.isFromFile(h) && s.keepers.State(h) == nodeinfo.DefaultPresent
	switch {
	case hasDefault && s.keepers.RemoteObstacle(h) != "": // the data has moved, which the host cannot know
		return s.disable(h)
	case s.keepers.Obstacle(h) != "", s.keepers.State(h) == nodeinfo.DefaultStopped:
		return nil
	case losesFileTimer, s.lacks(defaults.Snapshots, h):
		added := step.Change{Kind: step.Adds, What: "snapshots", To: "twice a day, not encrypted, in " + snapshot.Dir}
		return []step.Step{enableSnapshots(h, want).Changing(added)}
	case hasDefault && s.Spec.MetricsDir != "" && !isSameSet(have, want):
		return []step.Step{enableSnapshots(h, want).Changing(changeOfFlags("snapshots", have, want))}
	}
	return nil
}

// disable returns the steps that remove a host's timer, if it may have one.
func (s scheduler) disable(h spec.Host) []step.Step {
	state := s.keepers.State(h)
	if state == nodeinfo.DefaultDeclined || state == nodeinfo.DefaultMissing && s.Intent != view.Rebuild {
		return nil
	}
	steps := s.removeSnapshotTimer(h)
	steps[0] = steps[0].Changing(step.Change{Kind: step.Removes, What: "snapshots"})
	return steps
}

func enableSnapshots(h spec.Host, flags []string) step.Step {
	return hactl(h, "etcd", "snapshot", "schedule", "enable").does(step.WritesFiles).With(flags...)
}

// removeSnapshotTimer returns the steps that remove a host's timer. That counts as declining it only if someone had stopped it.
func (b *builder) removeSnapshotTimer(h spec.Host) []step.Step {
	disable := hactl(h, "etcd", "snapshot", "schedule", "disable").does(step.WritesFiles)
	if b.Facts(h).Defaults[defaults.Snapshots.Name] == nodeinfo.DefaultStopped {
		return []step.Step{disable}
	}
	return []step.Step{disable, removeFile(h, defaults.Snapshots.DeclinedFile())}
}

// replaceKeyless comes after a rotation. It makes each keyless timer run, which then replaces the snapshots with the old keys.
func (b *builder) replaceKeyless() {
	keepers := b.Keepers()
	hosts := where(keepers.Hosts(), func(h spec.Host) bool { return keepers.IsKeyless(h) && keepers.State(h) != nodeinfo.DefaultStopped })
	if len(hosts) == 0 {
		return
	}
	b.note("each host then replaces its keyless snapshots that have the old keys by a new one; to keep one, fetch it first")
	b.addDefault(step.Stage{Name: "replace snapshots", Summary: "replace the keyless snapshots", Pace: step.Serial},
		tasks(hosts, "its snapshots may have the old keys", func(h spec.Host) []step.Step {
			return []step.Step{enableSnapshots(h, b.Facts(h).Snapshots)}
		})...)
}

func withoutMetrics(flags []string) []string {
	return where(flags, func(flag string) bool { return !strings.HasPrefix(flag, "--metrics-dir=") })
}

func isSameSet(a, b []string) bool {
	return slices.Equal(slices.Sorted(slices.Values(a)), slices.Sorted(slices.Values(b)))
}
