package rotateca

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/internal/certs/rotation"
	"github.com/hactl/hactl/internal/controlplane/atrest"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/workflow"
)

// lossError says why a cluster without a record has not ended the rotation.
type lossError string

func (e lossError) Error() string { return string(e) }

func (t *Task) lostRecord(why error) error {
	return faults.CodeUnsafe.Fault(fmt.Sprintf("%s is in stage %q of a rotation that the cluster does not know", t.Name, t.state.Stage), why,
		"restore the record, on a control plane that took part: "+t.state.Stage.goal().command(),
		"if the cluster was restored from an older snapshot, reset this host and join it again")
}

// findLoss returns a lossError if the cluster has no record although this host's last rotation has
// not ended. That the host has completed the last stage proves nothing: the old keys can delete or
// empty the record until the last API server has restarted.
func (t *Task) findLoss(ctx context.Context) (err error) {
	if t.state.Stage == "" && !t.state.unfinished() {
		return nil
	}
	if t.plan, err = parsePlan(t.state.Data[planField]); err != nil {
		return fmt.Errorf("read the plan of this host's last rotation: %w", err)
	}
	if t.state.unfinished() {
		return lossError("this host has not completed it")
	}
	var signs []func(context.Context) error
	if t.Member == nil {
		signs = append(signs, t.recordDeleted)
	}
	if t.Plane != nil {
		signs = append(signs, t.nodesLeft, t.etcdHostsLeft, t.delegatedTrustLeft, t.secretsLeft)
	}
	for _, find := range signs {
		if err := find(ctx); err != nil {
			return err
		}
	}
	return nil
}

// restoreRecord publishes the stage of this control plane again, or says where that can be done.
func (t *Task) restoreRecord(ctx context.Context, loss lossError) error {
	if t.Plane == nil || !t.state.unfinished() && t.Goal != t.state.Stage.goal() {
		return t.lostRecord(loss)
	}
	workflow.Warn(ctx, "the cluster has lost its record of the rotation; restoring it from this node")
	return t.publish(ctx, t.state.Stage, t.state.Data)
}

// recordDeleted relies on the end of a rotation, which leaves an empty ConfigMap.
func (t *Task) recordDeleted(ctx context.Context) error {
	cm := &corev1.ConfigMap{ObjectMeta: inSystem(rotation.ConfigMap)}
	err := t.api.Get(ctx, cm)
	if apierrors.IsNotFound(err) || apierrors.IsForbidden(err) { // nodes get the right with the first record
		return lossError(kube.Title(cm) + " was deleted")
	}
	return err
}

func (t *Task) nodesLeft(ctx context.Context) error {
	nodes := &kube.NodeMetaList{}
	err := t.api.List(ctx, nodes, "", "")
	for _, n := range nodes.Items {
		if reached, tookPart := strings.CutPrefix(n.Annotations[annotation], t.plan.id+"/"); tookPart && stage(reached) != t.state.Stage {
			return lossError(n.Name + " has not completed it")
		}
	}
	return err
}

func (t *Task) etcdHostsLeft(ctx context.Context) error {
	if !t.hasEtcdHosts() {
		return nil
	}
	data, err := t.readEtcd(ctx, mirrorKey)
	var mirrored rotation.Record
	if json.Unmarshal(data, &mirrored) == nil && mirrored.Data[planField] == t.state.Data[planField] {
		return lossError("the external etcd still has a copy of the record")
	}
	return err
}

func (t *Task) delegatedTrustLeft(ctx context.Context) error {
	cm := delegatedTrust()
	err := t.api.Get(ctx, cm)
	for _, text := range cm.Data {
		if t.plan.trustsOther([]byte(text), t.state.Stage.signer()) {
			return lossError("aggregated API servers still accept the " + t.state.Stage.signer().other().String() + " CAs")
		}
	}
	return ignoreNotFound(err)
}

// secretsLeft finds what the end of a finished rotation revokes or seals again.
func (t *Task) secretsLeft(ctx context.Context) error {
	if t.state.Stage != finish {
		return nil
	}
	older := func(s *corev1.Secret) error {
		if s.Namespace != metav1.NamespaceSystem || s.CreationTimestamp.IsZero() || !s.CreationTimestamp.Time.Before(t.state.Written) {
			return nil
		}
		return lossError("tokens or certificates for joins are not revoked")
	}
	upload, shared := uploadedCerts(), atrest.Secret()
	if err := errors.Join(ignoreNotFound(t.api.Get(ctx, upload)), ignoreNotFound(t.api.Get(ctx, shared))); err != nil {
		return err
	}
	if len(shared.Data) > 0 && t.plan.has(ServiceAccount) {
		if stale, err := atrest.Unpublished(ctx, t.api, t.Host); err != nil {
			return err
		} else if stale != nil {
			return lossError(kube.Title(shared) + " is sealed with the old key")
		}
	}
	if err := older(upload); err != nil {
		return err
	}
	return t.eachSecret(ctx, corev1.SecretTypeBootstrapToken, older)
}
