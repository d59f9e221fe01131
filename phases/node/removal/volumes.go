package removal

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/port/wait"
	"github.com/hactl/hactl/internal/workflow"
)

// detachLimit covers the 50 s after which a silent Node is NotReady, and the 20 s between two runs of
// the collector that deletes its pods.
const detachLimit = 3 * time.Minute

// releaseVolumes has the volumes of a node that is off detached before its Node is deleted. Without a
// word from the kubelet, Kubernetes otherwise waits for six minutes. It makes an exception for a Node
// with the taint out-of-service (KEP-2268), so the Node must exist until then.
func (t *Task) releaseVolumes(ctx context.Context) error {
	node := t.node()
	read := func(ctx context.Context) error { return t.API.Get(ctx, node) }
	err := t.call(ctx, "Node "+t.Name, read)
	if apierrors.IsNotFound(err) || err == nil && len(node.Status.VolumesAttached) == 0 {
		return nil
	}
	if err != nil {
		return err
	}
	if !t.PoweredOff {
		workflow.Warn(ctx, "the volumes of "+t.Name+" stay attached for six minutes, because it may still write to them")
		return nil
	}
	err = wait.For(ctx, detachLimit, wait.Condition{What: "the volumes of " + t.Name + " are detached", Check: t.detached})
	if timeout, is := errors.AsType[*wait.TimeoutError](err); is {
		workflow.Warn(ctx, timeout.Error()+"; see: kubectl get volumeattachments")
		return nil
	}
	return err
}

// detached gives the Node the taint, and reports whether its volumes have left.
func (t *Task) detached(ctx context.Context) (bool, string, error) {
	node := t.node()
	taint := corev1.Taint{Key: corev1.TaintNodeOutOfService, Value: "nodeshutdown", Effect: corev1.TaintEffectNoExecute}
	err := t.API.Get(ctx, node)
	if err == nil && !slices.ContainsFunc(node.Spec.Taints, func(has corev1.Taint) bool { return has.MatchTaint(&taint) }) {
		node.Spec.Taints = append(node.Spec.Taints, taint)
		err = t.API.Update(ctx, node)
	}
	switch {
	case apierrors.IsNotFound(err):
		return true, "", nil
	case apierrors.IsConflict(err), kube.Temporary(err):
		return false, textfile.Foreign(err.Error()), nil
	}
	attached := len(node.Status.VolumesAttached)
	return attached == 0, fmt.Sprintf("%d still attached", attached), err
}
