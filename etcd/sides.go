package etcd

import (
	"fmt"
	"maps"
	"slices"
)

// clustersError is an ErrClusters that keeps what each cluster has answered.
type clustersError struct {
	error
	sides []Report
}

func (e clustersError) Unwrap() error { return e.error }

// Sides returns a report of each cluster, in which the members of the others do not answer.
func (e clustersError) Sides() []Report { return e.sides }

// side names the cluster of an answer. The ID is not enough: etcdutl gives every member that it restores with
// its defaults the same one.
func (a answer) side() string {
	if len(a.list) == 1 {
		return fmt.Sprint(a.status.Header.ClusterId, a.list[0].ClientURLs)
	}
	return fmt.Sprint(a.status.Header.ClusterId)
}

// withSides adds the report of each cluster to an ErrClusters.
func withSides(err error, asked map[string]answer) error {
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
	}
	return found
}
