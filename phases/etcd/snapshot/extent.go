package snapshot

import (
	"context"
	"maps"
	"slices"
	"strings"

	coordinationv1 "k8s.io/api/coordination/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/internal/etcd/database"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/port/host"
)

const (
	// systemLeases are renewed by the control planes every few seconds. A kubelet could write any time into its own.
	systemLeases    = leases + "kube-system/"
	systemNamespace = registry + "namespaces/kube-system"
)

// ReadExtent returns how far the data of a member without a quorum reaches.
func ReadExtent(ctx context.Context, h host.Host, from database.Dirs) (*nodeinfo.Extent, error) {
	if err := checkSpace(ctx, h, database.ScratchDir, database.Size(from.Data)); err != nil {
		return nil, err
	}
	r := newExtentReader()
	if err := database.Changes(ctx, from, r.add); err != nil {
		return nil, err
	}
	return r.result(), nil
}

// extentReader follows the changes of a database in their order.
type extentReader struct {
	extent      nodeinfo.Extent
	nodes, pods map[string]bool
}

func newExtentReader() *extentReader {
	return &extentReader{nodes: map[string]bool{}, pods: map[string]bool{}}
}

func (r *extentReader) add(c database.Change) {
	r.extent.Revision = c.Revision
	follow := func(set map[string]bool, name string) {
		if c.Deleted {
			delete(set, name)
		} else {
			set[name] = true
		}
	}
	switch key := string(c.Key); {
	case strings.HasPrefix(key, nodes):
		follow(r.nodes, strings.TrimPrefix(key, nodes))
	case strings.HasPrefix(key, allPods) && !strings.HasPrefix(key, pods):
		follow(r.pods, strings.TrimPrefix(key, allPods))
	case strings.HasPrefix(key, systemLeases):
		var lease coordinationv1.Lease
		if decode(c.Value, &lease) == nil && lease.Spec.RenewTime != nil { // the last one counts, whatever earlier clocks said
			r.extent.End = lease.Spec.RenewTime.UTC()
		}
	case key == systemNamespace:
		var namespace corev1.Namespace
		if decode(c.Value, &namespace) == nil {
			r.extent.Begin = namespace.CreationTimestamp.UTC()
		}
	}
}

func (r *extentReader) result() *nodeinfo.Extent {
	extent := r.extent
	extent.Nodes = slices.Sorted(maps.Keys(r.nodes))
	extent.Pods = slices.Sorted(maps.Keys(r.pods))
	return &extent
}
