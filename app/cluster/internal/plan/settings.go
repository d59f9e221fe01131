package plan

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/hactl/hactl/app/cluster/internal/plan/step"
	"github.com/hactl/hactl/app/cluster/internal/plan/view"
	"github.com/hactl/hactl/app/cluster/internal/spec"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/phases"
	"github.com/hactl/hactl/phases/shared/report"
)

// SnapshotsFile says that the cluster's file has set up a host's timer, and with which settings.
const SnapshotsFile = "/var/lib/hactl/snapshots-from-file"

// ConfigureCommand returns the one that reads a host's settings from standard input.
func ConfigureCommand() []string { return []string{"hactl", "node", "configure", "--config", "-"} }

func (b *builder) configureHost(h spec.Host, s *nodeinfo.Settings) step.Step {
	return command(h, ConfigureCommand()...).does(step.RestartsServices).Reading(b.encoded(json.Marshal(s)))
}

// setUp returns the steps that give a new host its software and its settings.
func (b *builder) setUp(h spec.Host, cluster *config.Cluster) (steps []step.Step) {
	s, used := b.Spec.Settings(h), b.Facts(h).Files[nodeinfo.SettingsFile] != ""
	if s.Proxy != nil || used { // the downloads need the proxy, and the other settings need the software
		steps = append(steps, b.configureHost(h, &nodeinfo.Settings{Proxy: s.Proxy, Address: s.Address, CRISocket: s.CRISocket}))
	}
	steps = append(steps, b.software(h, cluster))
	if !s.Empty() {
		steps = append(steps, b.configureHost(h, s))
	}
	if due := b.outdated(h); len(due) > 0 && !b.Facts(h).Joined() { // node prepare keeps what a host has
		steps = append(steps, b.updateHost(h, due))
	}
	return steps
}

func changesOf(f *view.HostState) string {
	return phases.Foreign(report.Names(f.Settings.Changes, report.Most))
}

// NoSnapshots is the note for a cluster without backups.
const NoSnapshots = "no snapshots are scheduled, so there is no backup; set snapshots in the file"

// scheduleSnapshots gives the timer to all hosts that have the cluster's data or keys. It comes after
// removals, so that the first run saves a snapshot if the latest has left with its host.
func (b *builder) scheduleSnapshots() {
	hosts := append(b.joined(spec.ControlPlane), b.Present(spec.Etcd)...)
	list := tasks(where(hosts, func(h spec.Host) bool { return !h.Absent }), "the schedule differs from the file", b.schedule)
	b.add(step.Stage{Name: "schedule snapshots", Pace: step.Serial}, list...)
	if b.Spec.Snapshots == nil && b.Now().Status.Snapshots == nil && len(b.Stages) > 0 && !b.Spec.Keeps(spec.KeepSnapshots) {
		b.caveat(NoSnapshots)
	}
	if s := b.Spec.Snapshots; s != nil && b.State.Cluster == nil && !slices.ContainsFunc(s.Save, func(flag string) bool { return strings.HasPrefix(flag, "--directory=s3:") }) {
		b.caveat("the snapshots are on the hosts: copy them elsewhere, or name a bucket in snapshots.directory")
	}
}

func (b *builder) schedule(h spec.Host) []step.Step {
	f, s := b.Facts(h), b.Spec.Snapshots
	if s == nil {
		if f.Files[SnapshotsFile] == "" || b.Spec.Keeps(spec.KeepSnapshots) { // a timer is then the user's own
			return nil
		}
		disable := hactl(h, "etcd", "snapshot", "schedule", "disable").does(step.WritesFiles)
		return []step.Step{disable.Changing(step.Change{Kind: step.Removes, What: "snapshots"}), removeFile(h, SnapshotsFile)}
	}
	flags := slices.Concat(s.Schedule, s.Save)
	proxy, err := json.Marshal(b.Spec.Settings(h).Proxy) // which the service gets too
	b.fail(err)
	record := fmt.Appendf(nil, "%x\n", sha256.Sum256(fmt.Append(proxy, flags, s.Access)))
	lacks := func(flag string) bool { return !slices.Contains(f.Snapshots, flag) }
	if f.Files[SnapshotsFile] == fmt.Sprintf("%x", sha256.Sum256(record)) && !slices.ContainsFunc(flags, lacks) {
		return nil
	}
	// The record comes last, because the command leaves the timer even if its first run fails.
	return []step.Step{
		hactl(h, "etcd", "snapshot", "schedule", "enable").does(step.WritesFiles).With(flags...).Changing(changeOfFlags("snapshots", f.Snapshots, flags)),
		writeFile(h, SnapshotsFile, record),
	}
}
