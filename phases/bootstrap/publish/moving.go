package publish

import (
	"context"
	"errors"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/port/kube"
)

// moving is an annotation of ConfigMap hactl-config. With it, the datastore that the configuration
// names may be out of date, because a migration to etcd has begun. It stays after the migration,
// for nodes that have read the earlier configuration.
const moving = "hactl.io/datastore-migration"

// SetMoving records in the cluster whether a migration to etcd has begun. It retries until limit has
// passed (zero means no limit).
func SetMoving(ctx context.Context, api kube.API, limit time.Duration, begun bool) error {
	return keptOwn.insist(ctx, api, limit, func(ctx context.Context) error {
		cm := keptOwn.configMap(nil)
		err := api.Get(ctx, cm)
		if apierrors.IsNotFound(err) {
			return nil // nothing names the datastore
		}
		if _, noted := cm.Annotations[moving]; err != nil || noted == begun {
			return err
		}
		if begun {
			metav1.SetMetaDataAnnotation(&cm.ObjectMeta, moving, "etcd")
		} else {
			delete(cm.Annotations, moving)
		}
		return api.Update(ctx, cm)
	})
}

// CheckMoving returns a fault if a migration to etcd has begun since the cluster's configuration named
// another datastore. The rights of a bootstrap token suffice. It retries until limit has passed (zero
// means no limit).
func CheckMoving(ctx context.Context, api kube.API, limit time.Duration) error {
	cm := keptOwn.configMap(nil)
	err := keptOwn.insist(ctx, api, limit, func(ctx context.Context) error { return api.Get(ctx, cm) })
	if _, noted := cm.Annotations[moving]; err != nil || !noted {
		return explainReader(err)
	}
	return faults.CodeUnsafe.Fault("a migration of the cluster to etcd is not finished", errors.New("this control plane would use the old datastore, and the others etcd"),
		"finish it on the control plane where it began: hactl datastore migrate --to etcd; then join again",
		"to keep the old datastore, if that control plane still has "+nodefiles.KineSettings+": kubectl -n kube-system annotate configmap "+keptOwn.name+" "+moving+"-")
}
