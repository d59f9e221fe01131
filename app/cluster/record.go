package cluster

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"path"
	"slices"

	"github.com/hactl/hactl/app/cluster/fleet"
	"github.com/hactl/hactl/app/cluster/observe"
	"github.com/hactl/hactl/app/cluster/remote"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/config/kubeadm/wire"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/addons/podnetwork"
)

// recordFile gives the control planes the record of the file, unless they have it.
func (in Input) recordFile(ctx context.Context, f *fleet.Fleet) { in.record(ctx, f, recording{}) }

// recording says how far the run has got.
type recording struct {
	// unproven says that the plan has yet to run.
	unproven bool
	// settled has left the file, and the result says so.
	settled spec.Inventory
}

// record is recordFile at any point of a run.
func (in Input) record(ctx context.Context, f *fleet.Fleet, at recording) {
	records := observe.Records(ctx, f)
	record, err := in.Spec.RecordAfter(observe.Readable(records), at.settled)
	if err == nil {
		record, err = spec.Follow(record, firstRecord(f, records), at.unproven)
	}
	fleet.Each(f.Hosts, func(h *fleet.Host) {
		if h.Role != spec.ControlPlane || h.Absent || bytes.Equal(records[h.Name], record) {
			return
		}
		failed := err
		if failed == nil {
			sum := fmt.Sprintf("%x", sha256.Sum256(record))
			failed = h.Put(ctx, remote.File{Path: spec.RecordFile, Mode: 0o600, Content: bytes.NewReader(record), SHA256: sum})
		}
		if failed != nil && ctx.Err() == nil {
			f.Notify(Event{Kind: workflow.Warning, Host: h.Name, Reason: "the file is not recorded for an import: " + failed.Error()})
		}
	})
}

// firstRecord returns the record of the first control plane that has one, or nil.
func firstRecord(f *fleet.Fleet, records map[string][]byte) []byte {
	for _, h := range f.Hosts {
		if len(records[h.Name]) > 0 {
			return records[h.Name]
		}
	}
	return nil
}

// readRecord returns a control plane's record, with the Nodes that its cluster has now. If hactl has managed
// the host without leaving one, the result keeps all that an earlier file may have set.
func readRecord(ctx context.Context, h *fleet.Host, facts *nodeinfo.Facts, live wire.Hosts) (*spec.Record, error) {
	if facts.Files[spec.RecordFile] == "" {
		if h.Installed() || facts.Hactl != (nodeinfo.Build{}) {
			live.Keep = spec.Keepable()
		}
		if slices.Contains(facts.CNIFiles, path.Base(podnetwork.ConfigFile)) {
			live.PodNetwork = podnetwork.Flannel
			live.RouteToPodsFrom = routesOf(facts)
		}
		return &spec.Record{Hosts: live}, nil
	}
	data, err := h.Query(ctx, fleet.Call{Argv: []string{"cat", spec.RecordFile}})
	if err != nil {
		return nil, err
	}
	r, err := spec.ReadRecord(data)
	if err != nil {
		return nil, faults.CodeFailed.Fault(spec.RecordFile+" is damaged, or from a later hactl", err,
			"import from another control plane, or remove that file")
	}
	r.Hosts.SSH = wire.SSH{User: cmp.Or(live.SSH.User, r.Hosts.SSH.User), ConfigFile: live.SSH.ConfigFile}
	for _, recorded := range r.Hosts.Hosts {
		i := slices.IndexFunc(live.Hosts, func(node wire.Host) bool { return node.Name == recorded.Name })
		switch {
		case i >= 0:
			recorded.Role, recorded.SSH = live.Hosts[i].Role, cmp.Or(live.Hosts[i].SSH, recorded.SSH)
			recorded.Address = cmp.Or(live.Hosts[i].Address, recorded.Address)
			live.Hosts[i] = recorded
		case recorded.Role == string(spec.Etcd), recorded.Role == string(spec.LoadBalancer):
			live.Hosts = append(live.Hosts, recorded)
		}
	}
	r.Hosts.Hosts = live.Hosts
	return r, nil
}
