package wipe

import (
	"context"
	"encoding/json"
	"strconv"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/internal/etcd/database"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/port/wait"
)

// Revision returns the present revision of the data that an API server has, 0 if it does not say.
func Revision(ctx context.Context, api kube.API) int64 {
	ctx, cancel := context.WithTimeout(ctx, wait.Busy)
	defer cancel()
	answer, err := api.Raw(ctx, "/api/v1/namespaces?limit=1")
	var list struct{ Metadata metav1.ListMeta }
	if err != nil || json.Unmarshal(answer, &list) != nil {
		return 0
	}
	revision, _ := strconv.ParseInt(list.Metadata.ResourceVersion, 10, 64) // 0 if it is no number
	return revision
}

// checkContinued refuses a revision that only a restore explains. A host that is reset can no longer ask etcd for its ID.
func (r *Record) checkContinued(revision int64) error {
	hasContinued := revision >= r.Revision && revision-r.Revision < database.RevisionBump/2
	if r.Revision == 0 || hasContinued {
		return nil
	}
	return faults.CodeUnsafe.Fault("this node is reset, but keeps its data and keys, because the cluster has been restored since", nil).With(
		faults.Here.Run("they may be the last copy of what that has given up; to see where they are", "hactl reset --force"))
}
