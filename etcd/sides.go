package etcd

import (
	"context"
	"fmt"
	"maps"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/hactl/hactl/etcd/history"
)

// clustersError is an ErrClusters that keeps what each cluster has answered.
type clustersError struct {
	error
	sides     []Report
	histories []history.History
}

func (e clustersError) Unwrap() error { return e.error }

// Sides returns a report of each cluster, in which the members of the others do not answer.
func (e clustersError) Sides() []Report { return e.sides }

// Histories returns what each of the Sides has recorded of its recoveries.
func (e clustersError) Histories() []history.History { return e.histories }

// side names the cluster of an answer. The ID is not enough: etcdutl gives every member that it restores with
// its defaults the same one.
func (a answer) side() string {
	if len(a.list) == 1 {
		return fmt.Sprint(a.status.Header.ClusterId, a.list[0].ClientURLs)
	}
	return fmt.Sprint(a.status.Header.ClusterId)
}

// withSides adds the report of each cluster to an ErrClusters.
func (c *Client) withSides(ctx context.Context, err error, asked map[string]answer) error {
	best := map[string]answer{}
	for _, a := range asked {
		if a.list == nil {
			continue
		}
		if other, seen := best[a.side()]; !seen || a.status.RaftAppliedIndex > other.status.RaftAppliedIndex {
			best[a.side()] = a
		}
	}
	found := clustersError{error: err}
	for _, side := range slices.Sorted(maps.Keys(best)) {
		own := maps.Clone(asked)
		maps.DeleteFunc(own, func(_ string, a answer) bool { return a.status != nil && a.side() != side })
		found.sides = append(found.sides, describe(best[side], own).report)
		found.histories = append(found.histories, c.historyAt(ctx, best[side].member))
	}
	return found
}

// historyAt reads the records that one member has. That needs no quorum.
func (c *Client) historyAt(ctx context.Context, at *member) history.History {
	ctx, cancel := c.bounded(ctx, c.patience)
	defer cancel()
	r, err := clientv3.NewKVFromKVClient(pb.NewKVClient(at.conn), nil).Get(ctx, history.Key, clientv3.WithSerializable())
	switch {
	case err != nil:
		return history.History{Damaged: true}
	case len(r.Kvs) == 0:
		return history.History{}
	}
	return history.Decode(r.Kvs[0].Value)
}
