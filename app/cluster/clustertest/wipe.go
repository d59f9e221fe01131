package clustertest

import (
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/state"
	"github.com/hactl/hactl/phases/etcd/snapshot"
)

// holding returns the machine's files with one kind of content.
func (m *Machine) holding(holds state.Secrecy) []string {
	record := strings.Fields(m.Disk[state.RemovalFile])
	return slices.DeleteFunc(slices.Sorted(maps.Keys(m.Disk)), func(file string) bool {
		row, _ := state.Find(state.File, file)
		if path.Ext(file) == ".snapshot" && row.Holds == 0 && slices.Contains(record, "--directory="+path.Dir(file)) {
			row.Holds = state.LastCopy
		}
		return row.Holds != holds
	})
}

// wipe is hactl node wipe. Its record has the name of the node, the files to spare, and the flags of the snapshot timer.
func (p *process) wipe() error {
	m := p.m
	record := strings.Fields(m.Disk[state.RemovalFile])
	isMember := m.Role == nodeinfo.ControlPlane || m.Role == nodeinfo.EtcdHost
	switch {
	case p.has("--begin") && !isMember && len(record) == 0:
		return refusal("this machine is neither a control plane nor an etcd host")
	case p.has("--begin") && m.DiskFull:
		return nil // with a warning
	case p.has("--begin"):
		m.Disk[state.RemovalFile] = strings.Join(slices.Concat(p.values("--begin"), p.values("--spare"), m.Snapshots), " ")
		return nil
	case len(record) > 0 && m.Role != nodeinfo.None:
		return refusal("this host is still a node or a member of etcd")
	}
	var result nodeinfo.Wiped
	lastCopies := m.holding(state.LastCopy)
	for _, file := range m.holding(state.Secret) {
		if len(record) > 0 && !slices.Contains(record, file) {
			delete(m.Disk, file)
			result.Deleted = append(result.Deleted, file)
		}
	}
	for _, file := range slices.Concat(lastCopies, m.holding(state.Secret)) {
		result.Kept = append(result.Kept, nodeinfo.Kept{Path: file, Content: "secrets"})
	}
	p.result = encode(result)
	return nil
}

func (p *process) addLeavingFacts(f *nodeinfo.Facts) {
	if p.has("--room") && !p.m.DiskFull {
		f.Room = 1 << 30
		f.KeylessRoom = 1 << 30
	}
	record := strings.Fields(p.m.Disk[state.RemovalFile])
	if len(record) == 0 {
		return
	}
	f.Leaving = &nodeinfo.Leaving{Node: record[0]}
	for _, file := range p.m.holding(state.LastCopy) {
		last := nodeinfo.LastCopy{Path: file, Size: int64(len(p.m.Disk[file])), Snapshot: strings.HasSuffix(file, ".snapshot")}
		f.Leaving.LastCopies = append(f.Leaving.LastCopies, last)
	}
}

// ArchiveWithHead returns a snapshot without data that has a first line.
func ArchiveWithHead(head snapshot.Head) string { return withHead(head, ArchiveWith("", "nothing")) }
