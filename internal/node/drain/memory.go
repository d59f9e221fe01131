package drain

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/port/kube"
)

// A remembered drain has its forecast in a ConfigMap, which no kubelet can write, from before its first
// eviction until its workloads are back. So a later run does not take a smaller number of pods for normal.
const (
	memoryLabel = "hactl.io/awaited"
	memoryKey   = "drain"
)

func memoryOf(node string) *corev1.ConfigMap {
	return &corev1.ConfigMap{
		TypeMeta: metav1.TypeMeta{APIVersion: "v1", Kind: "ConfigMap"},
		ObjectMeta: metav1.ObjectMeta{
			Namespace: metav1.NamespaceSystem, Name: fmt.Sprintf("hactl-awaited-%.8x", sha256.Sum256([]byte(node))),
			Labels: map[string]string{memoryLabel: "true"},
		},
	}
}

// Remembered returns the drains whose workloads no run has seen back yet. A kubelet sees none.
func Remembered(ctx context.Context, api kube.API) (drains []nodeinfo.Drain, _ error) {
	var list corev1.ConfigMapList
	err := api.List(ctx, &list, metav1.NamespaceSystem, memoryLabel)
	if ignoreDenied(err) != nil {
		return nil, fmt.Errorf("read what earlier drains wait for: %w", err)
	}
	for _, cm := range list.Items {
		var d nodeinfo.Drain
		err := json.Unmarshal([]byte(cm.Data[memoryKey]), &d)
		if err != nil || cm.Name != memoryOf(d.Node).Name {
			return nil, faults.CodeFailed.Fault("ConfigMap "+cm.Name+" is not the record of a drain", err).With(
				faults.AnyControlPlane.Run("if all applications are complete", "kubectl -n kube-system delete configmap "+cm.Name))
		}
		drains = append(drains, d)
	}
	return drains, nil
}

func remember(ctx context.Context, api kube.API, d nodeinfo.Drain) error {
	if len(d.Workloads)+len(d.Daemons) == 0 {
		return nil
	}
	data, _ := json.Marshal(d) // it has only strings and numbers
	cm := memoryOf(d.Node)
	cm.Data = map[string]string{memoryKey: string(data)}
	err := api.Put(ctx, cm)
	if err != nil {
		return fmt.Errorf("record the workloads of %s: %w", d.Node, err)
	}
	return nil
}

func forget(ctx context.Context, api kube.API, node string) error {
	err := api.Delete(ctx, memoryOf(node))
	if err != nil && !apierrors.IsNotFound(err) {
		return fmt.Errorf("delete the record of the workloads of %s: %w", node, err)
	}
	return nil
}

// withEarlier adds what an earlier drain of the same node still waits for.
func withEarlier(d nodeinfo.Drain, remembered []nodeinfo.Drain) nodeinfo.Drain {
	merge := func(now, earlier []nodeinfo.Workload) []nodeinfo.Workload {
		now = slices.Clone(now)
		for _, w := range earlier {
			i := indexOf(now, w)
			if i < 0 {
				now = append(now, w)
			} else if now[i].UID == w.UID && now[i].Ready < w.Ready {
				w.Allows = now[i].Allows
				now[i] = w
			}
		}
		return now
	}
	for _, earlier := range remembered {
		if earlier.Node == d.Node {
			d.Workloads, d.Daemons = merge(d.Workloads, earlier.Workloads), merge(d.Daemons, earlier.Daemons)
		}
	}
	return d
}

func indexOf(list []nodeinfo.Workload, w nodeinfo.Workload) int {
	return slices.IndexFunc(list, func(other nodeinfo.Workload) bool { return other.Title() == w.Title() })
}

// AwaitRemembered waits for the workloads of all remembered drains, except those of nodes that are still
// drained. With AllowDisruption, it only forgets them.
func AwaitRemembered(ctx context.Context, api kube.API, limit time.Duration, c Consent) error {
	a, err := newAwaiter(ctx, api, limit, c)
	if err != nil {
		return err
	}
	return a.awaitEarlier(ctx, nodeinfo.Drain{})
}

// awaitEarlier waits for the workloads of other nodes' drains, before the next one. Of a node that is still
// out of service, only those count that the next drain would weaken further.
func (a *awaiter) awaitEarlier(ctx context.Context, next nodeinfo.Drain) error {
	for _, d := range a.remembered {
		if d.Node == next.Node {
			continue
		}
		node, err := getNode(ctx, a.api, d.Node)
		gone := apierrors.IsNotFound(err)
		if err != nil && !gone {
			return err
		}
		out := !gone && node.Spec.Unschedulable && (Pending(node) || next.Node != "")
		d.Leaves, d.Cordoned = gone, !gone && !out && node.Spec.Unschedulable
		all := len(d.Workloads)
		d.Workloads = slices.DeleteFunc(slices.Clone(d.Workloads), func(w nodeinfo.Workload) bool {
			return out && indexOf(next.Workloads, w) < 0 || gone && next.Leaves && w.Spread
		})
		if out {
			d.Daemons = nil
		}
		err = a.awaitDrain(ctx, d)
		if err == nil && !out && len(d.Workloads) == all {
			err = forget(ctx, a.api, d.Node)
		}
		if err != nil {
			return ofEarlierDrain(err, d.Node, out)
		}
	}
	return nil
}

func ofEarlierDrain(err error, node string, out bool) error {
	fault, is := errors.AsType[*faults.Fault](err)
	if !is {
		return err
	}
	fault.What += "; it has been incomplete since the drain of " + textfile.Foreign(node)
	if out {
		fault.What += ", which is still cordoned"
	}
	return fault
}
