package clustertest

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/etcd/history"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/state"
)

const etcdUnit = "/etc/systemd/system/hactl-etcd.service"

// halfway returns the error with which a test ends a command in the middle of its work.
func (p *process) halfway() error {
	if p.Halfway == nil {
		return nil
	}
	return p.Halfway(p.m, p.line())
}

func (p *process) recover() error {
	restores := p.has("--snapshot")
	inPlace := !restores || p.has("--force-new-cluster")
	resumes := p.m.Etcd.Recovering || restores && p.m.restoring != "" && p.m.restoring == p.stored()[p.value("--snapshot")]
	switch {
	case p.checkMachine() != nil:
		return p.checkMachine()
	case p.has("--rehearse") && restores:
		p.result = p.inventoryOfSnapshot()
		return p.checkSnapshot()
	case !resumes && p.mayRecover() != nil:
		return p.mayRecover()
	case p.has("--dry-run"):
		return nil
	case restores && p.checkSnapshot() != nil:
		return p.checkSnapshot()
	case p.has("--load-only") && !p.m.Etcd.HasData:
		p.m.Journal = "init"
		p.m.Unfinished = true
		return p.halfway()
	case p.has("--load-only") && resumes:
		return nil
	case !inPlace && resumes:
		return p.finishRestore()
	case !inPlace && (p.m.Etcd.HasData || p.m.resetting):
		return refusal("this machine has the data of a cluster")
	case inPlace && !p.m.Etcd.HasData:
		return refusal("etcd has no data on this node")
	}
	if inPlace {
		if err := p.halfway(); err != nil {
			p.m.Etcd.Recovering = true
			delete(p.m.Disk, etcdUnit)
			return err
		}
	}
	if err := p.foundEtcd(); err != nil || inPlace {
		return err
	}
	p.m.Journal = "init"
	p.m.Unfinished = true
	p.m.restoring = p.stored()[p.value("--snapshot")]
	return p.finishRestore()
}

// checkMachine is the preflight of a recovery, and of its rehearsal.
func (p *process) checkMachine() error {
	keepsCertificates := !p.has("--snapshot") || p.has("--force-new-cluster")
	switch {
	case p.m.Expired && keepsCertificates:
		return faults.CodeUnsafe.Fault("certificates have expired", nil).With(
			faults.EachControlPlane.Run("on each control plane", "hactl certs renew all"))
	case p.has("--prepared") && !p.m.prepared:
		return refusal("the kubelet is not installed")
	}
	return nil
}

func (p *process) finishRestore() error {
	p.m.stopped = false
	if err := p.halfway(); err != nil {
		return err
	}
	p.m.Unfinished = false
	p.m.restoring = ""
	return nil
}

// foundEtcd makes the machine the only member of a new cluster.
func (p *process) foundEtcd() error {
	record := history.RecoveryRecord{Member: p.m.Hostname, Time: time.Now().UTC(), Replaces: []string{p.m.Etcd.ClusterID}}
	data := p.DataOf(p.m.Hostname)
	p.turnTo(p.m.Etcd.ClusterID)
	p.retireEtcd()
	p.etcdID = p.newID()
	p.Data = data
	p.keepOwnNodes()
	p.Members = map[string]bool{}
	p.sharedRecords = nil
	p.m.stopped = false
	if p.has("--snapshot") {
		_, ca := p.open(p.value("--snapshot"))
		p.ca = cmp.Or(ca, p.ca)
		p.change = nil // the snapshot is older than its record
		p.Data = p.dataIn(p.value("--snapshot"))
		record.Member = ""
		record.Snapshot = Sum(p.stored()[p.value("--snapshot")])
		if head, _ := cutHead(p.stored()[p.value("--snapshot")]); head != nil {
			record.SnapshotTime = head.Time
		}
		p.forgetNewerNodes()
		p.restoreConfig()
	}
	if p.Config.Datastore != nil && !record.SnapshotTime.IsZero() {
		restore := history.DatabaseRestore(record.SnapshotTime, record.Time)
		_ = history.Append(context.Background(), disk(p.m.Disk), restore, nil) // that disk never fails
	}
	p.foundPods()
	p.setMemories(p.Config.Datastore != nil) // etcd's new revisions make every client list again
	if p.Config.Datastore == nil && !p.Forgetful {
		p.recordRecovery(record)
	}
	p.m.HasTraces = true
	if p.m.Role == nodeinfo.EtcdHost {
		p.m.Disk[etcdUnit] = "unit"
		p.addMember()
		return nil
	}
	if p.Config.Datastore != nil { // it counts as an etcd of one member
		p.addMember()
	}
	maps.DeleteFunc(p.Nodes, func(_ string, n *Node) bool { return n.controlPlane })
	return p.register(config.Node{Name: p.m.Hostname}, nodeinfo.ControlPlane)
}

// restoreConfig gives the cluster the configuration of its snapshot, but for the ways to the API.
func (p *process) restoreConfig() {
	if saved, isKnown := p.configIn[p.Data]; isKnown {
		given := config.PortList(strings.Join(p.values("--previous-ports"), ","))
		saved.PreviousPorts = cmp.Or(given, p.Config.PortsKeptFrom(&saved, config.DefaultBindPort))
		saved.NextPort = 0
		saved.ControlPlaneEndpoint = p.Config.ControlPlaneEndpoint
		saved.LoadBalancer = p.Config.LoadBalancer
		p.Config = &saved
	}
}

func (p *process) recordRecovery(record history.RecoveryRecord) {
	run := history.ReadRecovery(context.Background(), disk(p.m.Disk))
	if run != nil && (run.Snapshot != "") != p.has("--snapshot") {
		run = nil
	}
	record.ClusterID = p.etcdID
	_ = history.Append(context.Background(), disk(p.m.Disk), record, run) // that disk never fails
}

// shareRecords is what a member does when it founds or joins the present etcd.
func (p *process) shareRecords() {
	_ = history.Share(context.Background(), disk(p.m.Disk), recordsKey{p.World}, p.etcdID) // neither ever fails
}

// addRecoveryFacts adds what a machine's files say of recoveries.
func (p *process) addRecoveryFacts(f *nodeinfo.Facts) {
	f.Recovery = history.ReadRecovery(context.Background(), disk(p.m.Disk))
	h := history.Read(context.Background(), disk(p.m.Disk))
	h.Traces = p.m.HasTraces && f.Etcd.ClusterID != restoredCluster
	if len(h.Records) > 0 || h.Damaged || h.Traces {
		f.Etcd.History = &h
	}
	_, isTold := p.m.Disk[history.RecoveryFile]
	pending := map[state.Op]bool{state.ClusterRecovery: isTold, state.Restore: p.m.restoring != "", state.Reset: p.m.resetting}
	for _, op := range slices.Sorted(maps.Keys(pending)) {
		if pending[op] {
			f.Pending = append(slices.Clip(f.Pending), nodeinfo.Pending{Operation: string(op)})
		}
	}
}

func (p *process) stop() {
	if p.m.Role == nodeinfo.None {
		return
	}
	isOlder := func(other *Machine) bool { return other.Etcd.HasData && other.Etcd.ClusterID < p.m.Etcd.ClusterID }
	if p.m.Etcd.HasData && p.sideOf(p.m).Quorum && slices.ContainsFunc(slices.Collect(maps.Values(p.Machines)), isOlder) {
		p.setMemories(true) // any node may have seen the later revisions of its side
	}
	p.m.stopped = true
	p.unregistered = append(p.unregistered, p.m)
	p.m.ResumePending = true
	p.m.StoppedByRecovery = p.m.StoppedByRecovery || p.has("--for-recovery")
	p.m.Rebooted = false
}

// awaitQuorum is the wait of a member that has been resumed.
func (p *process) awaitQuorum() error {
	for range 100 {
		if !p.m.Etcd.HasData || p.sideOf(p.m).Quorum || p.m.MemberDown {
			return nil
		}
		p.sleep(3 * time.Second)
	}
	return faults.CodeTimeout.Fault("timed out waiting until this machine's etcd is in sync", nil)
}

// errLocked is what a save gets from a member that has started without a quorum.
var errLocked = errors.New("no voting member of etcd gives a copy of its database")

// disk lets package history read and write the files of a machine.
type disk map[string]string

func (d disk) ReadHead(_ context.Context, path string, _ int) ([]byte, error) {
	content, exists := d[path]
	if !exists {
		return nil, fs.ErrNotExist
	}
	return []byte(content), nil
}

func (d disk) WriteFile(_ context.Context, path string, data []byte, _ fs.FileMode) error {
	d[path] = string(data)
	return nil
}

// recordsKey is the key of the present etcd that has the records of recoveries.
type recordsKey struct{ world *World }

func (k recordsKey) Read(context.Context, string) ([]byte, bool, error) {
	return k.world.sharedRecords, k.world.sharedRecords != nil, nil
}

func (k recordsKey) Write(_ context.Context, _ string, value []byte) (int64, error) {
	k.world.sharedRecords = value
	return 1, nil
}

// IsHalfMade reports whether a restore or a reset has ended halfway on a machine.
func (m *Machine) IsHalfMade() bool { return m.restoring != "" || m.resetting }
