package autosnapshot

import (
	"context"
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/serializer/protobuf"

	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/etcd/history"
	"github.com/hactl/hactl/internal/defaults"
	"github.com/hactl/hactl/internal/defaults/unasked"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/machine/units"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/workflow"
)

// InstallPhase is EnablePhase for a host that may have no timer yet. A keyless timer is in the record at once,
// so that joining hosts follow it.
func InstallPhase() workflow.Phase[Setup] {
	p := EnablePhase()
	enable := p.Apply
	p.Apply = func(ctx context.Context, s *Setup) error {
		if err := enable(ctx, s); err != nil {
			return err
		}
		if s.Keyless && s.API != nil {
			s.register(ctx)
		}
		return nil
	}
	return unasked.Install(defaults.Snapshots, p, func(s *Setup) (host.Host, *unasked.Offer) { return s.Host, &s.Offer })
}

func (s *Setup) register(ctx context.Context) {
	err := change(ctx, s.API, s.Now(), func(all Record) {
		own := all[s.Node]
		if !own.Keyless {
			own = Entry{Since: s.Now().UTC(), Keyless: true}
		}
		own.Every = s.Every
		own.Keep = s.Keep
		all[s.Node] = own
	})
	if err != nil {
		workflow.Warn(ctx, "the first run of the timer records it in the cluster: "+textfile.Foreign(err.Error()))
	}
}

// FollowPhase is InstallPhase for a host that joins, or is restored. It gets a keyless timer only if that is what the
// cluster has: the others may have been told to save no snapshots, or only encrypted ones.
func FollowPhase() workflow.Phase[Setup] {
	p := InstallPhase()
	p.Title = "follow the cluster's schedule of snapshots"
	observe := p.Observe
	p.Observe = func(ctx context.Context, s *Setup) (workflow.State, error) {
		if s.IsDefault && !Made(ctx, s.Host) && !s.follow(ctx) {
			return workflow.Done, nil
		}
		return observe(ctx, s)
	}
	return p
}

// follow takes the schedule of the cluster's keyless timers, and reports whether it has only those.
func (s *Setup) follow(ctx context.Context) bool {
	record, isNew, err := s.clusterRecord(ctx)
	if err != nil {
		workflow.Warn(ctx, "this host saves no snapshots, because it cannot tell whether the others do: "+textfile.Foreign(err.Error()))
		return false
	}
	if isNew {
		return true
	}
	if len(record) == 0 || len(record.OfKind(true)) < len(record) {
		return false
	}
	model := record[slices.Min(slices.Collect(maps.Keys(record)))]
	s.Every = model.Every
	s.Keep = model.Keep
	return true
}

// clusterRecord returns the entries of the control planes that exist. An etcd host reads them from etcd, which may
// have no cluster yet.
func (s *Setup) clusterRecord(ctx context.Context) (record Record, isNew bool, err error) {
	if s.API != nil {
		record, err = ReadRecord(ctx, s.API)
		record.forget(removedNodes(ctx, s.API, s.Node, record))
		return record, false, err
	}
	err = s.WithEtcd(ctx, func(store history.Store) error {
		record, isNew, err = readFromEtcd(ctx, store)
		return err
	})
	return record, isNew, err
}

func readFromEtcd(ctx context.Context, store history.Store) (record Record, isNew bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, answerLimit)
	defer cancel()
	_, hasCluster, err := store.Read(ctx, "/registry/namespaces/kube-system")
	if err != nil || !hasCluster {
		return nil, err == nil, err
	}
	value, found, err := store.Read(ctx, "/registry/configmaps/kube-system/"+recordName)
	if err != nil || !found {
		return nil, false, err
	}
	scheme := runtime.NewScheme()
	scheme.AddKnownTypes(corev1.SchemeGroupVersion, &corev1.ConfigMap{})
	cm := &corev1.ConfigMap{}
	_, _, err = protobuf.NewSerializer(scheme, scheme).Decode(value, nil, cm)
	return decodeRecord(cm), false, err
}

// DeclinePhase is DisablePhase for a user who does not want the timer back by default.
func DeclinePhase() workflow.Phase[Setup] {
	return unasked.Decline(defaults.Snapshots, DisablePhase(), func(s *Setup) host.Host { return s.Host })
}

// StartPhase begins a run of the timer's service, and does not wait for it. The caller must not hold the machine's lock.
func StartPhase() workflow.Phase[units.Machine] {
	return workflow.Phase[units.Machine]{
		Name: "first-snapshot", Title: "begin the first snapshot",
		Apply: func(ctx context.Context, m *units.Machine) error {
			_, err := m.Host.Exec(ctx, "systemctl", "start", "--no-block", Service)
			return err
		},
	}
}

// NotInstalled is the finding for a host whose state is nodeinfo.DefaultFailed.
func NotInstalled(name string) faults.Finding {
	f := faults.Finding{Code: faults.DefaultFailed, What: "the snapshot timer of " + name + " could not be installed", Node: name}
	return f.With(faults.RunOn(name, "try again, and see why it fails", EnableKeyless))
}

// EnableKeyless is the command that installs the default timer.
const EnableKeyless = "hactl etcd snapshot schedule enable --keyless"
