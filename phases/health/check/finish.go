package check

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"strconv"
	"strings"

	"golang.org/x/sync/errgroup"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/port/wait"
	"github.com/hactl/hactl/internal/workflow"
)

// finish only warns of what stays: Kubernetes removes it later, and the result still holds.
func finish(ctx context.Context, t *Task) error {
	if !isID(t.Setup.ID) {
		return faults.CodeUsage.Fault(fmt.Sprintf("%q is not the ID of a check", t.Setup.ID), nil, "use the one that hactl check start has printed")
	}
	if err := t.remove(ctx); err != nil {
		workflow.Warn(ctx, "could not remove all test objects, which Kubernetes will do in a few minutes: "+textfile.Foreign(err.Error()))
	}
	return nil
}

func isID(id string) bool {
	return strings.HasPrefix(id, namePrefix) && len(validation.IsDNS1123Label(id)) == 0
}

// remove does not rely on the garbage collector, which may be what is broken. The owner goes last,
// so that it still expires if this is interrupted.
func (t *Task) remove(ctx context.Context) error {
	t.Setup.Namespace = cmp.Or(t.Namespace, metav1.NamespaceSystem)
	own := t.Setup.meta(t.Setup.ID)
	objects := []kube.Object{
		&batchv1.Job{ObjectMeta: t.ordinaryJob()}, &corev1.Service{ObjectMeta: own}, &discoveryv1.EndpointSlice{ObjectMeta: own},
	}
	err := t.deleteAll(ctx, append(objects, t.Setup.policies(&batchv1.Job{})...)...)
	if err != nil {
		return err
	}
	var pods []kube.Object
	for _, namespace := range []string{own.Namespace, t.ordinaryJob().Namespace} {
		var list corev1.PodList
		if err := kube.Patient(t.API, wait.Busy).List(ctx, &list, namespace, runLabel+"="+t.Setup.ID); err != nil {
			return err
		}
		for i := range list.Items {
			pods = append(pods, &list.Items[i])
		}
	}
	if err := t.deleteAll(ctx, pods...); err != nil {
		return err
	}
	return t.deleteAll(ctx, &batchv1.Job{ObjectMeta: own})
}

func (t *Task) deleteAll(ctx context.Context, objects ...kube.Object) error {
	var group errgroup.Group
	group.SetLimit(mostWrites)
	for _, obj := range objects {
		group.Go(func() error {
			return kube.Retry(ctx, t.API, wait.Busy, kube.Title(obj), func(ctx context.Context) error {
				if err := t.API.Delete(ctx, obj); !apierrors.IsNotFound(err) {
					return err
				}
				return nil
			})
		})
	}
	return group.Wait()
}

// removeAbandoned removes the objects of checks that were killed on this node, before they expire.
// Those of other machines may belong to a check that still runs.
func (t *Task) removeAbandoned(ctx context.Context) {
	var jobs batchv1.JobList
	if t.Node == "" || t.API.List(ctx, &jobs, t.Setup.Namespace, runLabel) != nil {
		return
	}
	for _, job := range jobs.Items {
		node, process, _ := strings.Cut(job.Annotations[processAnnotation], " ")
		if node == t.Node && isID(job.Name) && t.hasEnded(ctx, process) {
			abandoned := Task{API: t.API, Namespace: t.Namespace, Setup: Setup{ID: job.Labels[runLabel]}}
			_ = abandoned.remove(ctx) // it expires anyway
		}
	}
}

func (t *Task) hasEnded(ctx context.Context, process string) bool {
	_, err := strconv.ParseUint(process, 10, 32)
	return err == nil && !nodefiles.Any(ctx, t.Host, path.Join("/proc", process))
}
