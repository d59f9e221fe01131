package podnetwork

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/addons/daemonset"
	"github.com/hactl/hactl/internal/addons/podparts"
	"github.com/hactl/hactl/internal/addons/vxlanguard"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/port/wait"
	"github.com/hactl/hactl/internal/workflow"
)

const (
	// PreviousImage is an annotation of the DaemonSet until an update has reached all nodes.
	PreviousImage = "hactl.io/previous-image"
	// trialSeconds is how long a new pod must stay ready before the next one is replaced.
	trialSeconds = 5
	// stallLimit is how long an update may take without reaching another node.
	stallLimit = 5 * time.Minute
)

// Update is the input of UpdatePhase.
type Update struct {
	API kube.API
	// Part is flannel if it is zero.
	Part    podparts.Part
	Version string
	// MaxUnavailable is how many nodes change at once, after the first.
	MaxUnavailable int
	// Routes, unless it is "", replaces the cluster's choice. Services are then the configured ranges of its ClusterIPs.
	Routes   vxlanguard.Routes
	Services []netip.Prefix

	// From is the version before, if the phase has restarted the part.
	From string
}

// VersionOf returns the tag of an image.
func VersionOf(image string) string { return image[strings.LastIndex(image, ":")+1:] }

// UpdatePhase gives all nodes another version of a part, or else brings the previous one back. The flannel
// of an earlier release also gets the rules for its tunnel, even if its version stays.
func UpdatePhase(part podparts.Part) workflow.Phase[Update] {
	return workflow.Phase[Update]{
		Name: part.Name(), Title: "update " + part.Name() + " on one node, and then on the others",
		Observe: func(ctx context.Context, u *Update) (workflow.State, error) {
			d, err := u.read(ctx)
			if err != nil {
				return workflow.Missing, err
			}
			guarded, err := u.isGuarded(ctx, d)
			return workflow.DoneIf(guarded && VersionOf(*imageOf(d)) == u.Version && d.Annotations[PreviousImage] == "", err)
		},
		Apply: func(ctx context.Context, u *Update) error { return u.apply(ctx) },
	}
}

func (u *Update) part() podparts.Part { return cmp.Or(u.Part, podparts.Flannel) }

func imageOf(d *appsv1.DaemonSet) *string { return &d.Spec.Template.Spec.Containers[0].Image }

// Image returns the image that the part has, or had before an unfinished update; "" if hactl has installed none.
func (u *Update) Image(ctx context.Context) (string, error) {
	d := &appsv1.DaemonSet{ObjectMeta: metav1.ObjectMeta{Name: u.part().Object, Namespace: metav1.NamespaceSystem}}
	err := kube.Patient(u.API, time.Minute).Get(ctx, d)
	if apierrors.IsNotFound(err) {
		return "", nil
	}
	if err != nil {
		return "", fmt.Errorf("read %s's DaemonSet: %w", u.part().Name(), err)
	}
	return cmp.Or(d.Annotations[PreviousImage], *imageOf(d)), nil
}

func (u *Update) read(ctx context.Context) (*appsv1.DaemonSet, error) {
	d := &appsv1.DaemonSet{ObjectMeta: metav1.ObjectMeta{Name: u.part().Object, Namespace: metav1.NamespaceSystem}}
	err := u.API.Get(ctx, d)
	if apierrors.IsNotFound(err) {
		return nil, faults.CodeUnsafe.Fault("this cluster has no "+u.part().Name()+" that hactl has installed", nil,
			"update its pod network as it was installed")
	}
	return d, err
}

func (u *Update) apply(ctx context.Context) error {
	d, err := u.read(ctx)
	if err != nil {
		return err
	}
	guarded, err := u.isGuarded(ctx, d)
	if err == nil && !guarded {
		err = kube.Retry(ctx, u.API, time.Minute, "flannel's start script", u.writeScript)
	}
	if err != nil {
		return err
	}
	previous := d.Annotations[PreviousImage]
	if previous == "" {
		previous = *imageOf(d)
	}
	u.From = VersionOf(previous)
	image := strings.TrimSuffix(previous, u.From) + u.Version
	failed := u.roll(ctx, image, previous, 1, func(s appsv1.DaemonSetStatus) bool {
		return s.UpdatedNumberScheduled > 1 || complete(s) // the controller goes on only if the first works
	})
	if failed == nil {
		failed = u.roll(ctx, image, previous, u.MaxUnavailable, complete)
	}
	if failed == nil {
		return u.change(ctx, image, "", 1)
	}
	if ctx.Err() != nil || image == previous {
		return failed // the same command continues
	}
	if err := u.roll(ctx, previous, previous, u.MaxUnavailable, func(s appsv1.DaemonSetStatus) bool {
		return s.UpdatedNumberScheduled == s.DesiredNumberScheduled && s.NumberUnavailable <= d.Status.NumberUnavailable
	}); err != nil {
		return errors.Join(failed, fmt.Errorf("roll back to %s %s: %w", u.part().Name(), u.From, err))
	}
	return errors.Join(faults.CodeFailed.Fault(u.part().Name()+" "+u.Version+" does not work, so "+u.From+" is back", errors.New(failed.Error()),
		"check the version, and that the nodes can pull "+image), u.change(ctx, previous, "", 1))
}

// onReadyNodes returns the status that a DaemonSet would have without some nodes.
func onReadyNodes(s appsv1.DaemonSetStatus, r daemonset.Rollout, unready int) appsv1.DaemonSetStatus {
	s.DesiredNumberScheduled -= int32(unready)
	if len(r.Outdated)+len(r.Current)+r.Starting == 0 { // all pods are updated
		s.UpdatedNumberScheduled, s.NumberAvailable = s.DesiredNumberScheduled, min(s.NumberAvailable, s.DesiredNumberScheduled)
		return s
	}
	s.UpdatedNumberScheduled, s.NumberAvailable = s.DesiredNumberScheduled-int32(len(r.Outdated)), s.DesiredNumberScheduled-int32(r.Starting)
	return s
}

func complete(s appsv1.DaemonSetStatus) bool {
	return s.UpdatedNumberScheduled == s.DesiredNumberScheduled && s.NumberAvailable == s.DesiredNumberScheduled
}

// change sets the image, the annotation unless previous is "", and the pace. The pods have the current script.
func (u *Update) change(ctx context.Context, image, previous string, width int) error {
	return wait.For(ctx, time.Minute, wait.Condition{What: u.part().Name() + "'s DaemonSet is changed", Check: func(ctx context.Context) (bool, string, error) {
		d, err := u.read(ctx)
		if err == nil && u.part() == podparts.Flannel {
			err = u.updateGuard(ctx, &d.Spec.Template.Spec)
		}
		if err == nil {
			if delete(d.Annotations, PreviousImage); previous != "" {
				metav1.SetMetaDataAnnotation(&d.ObjectMeta, PreviousImage, previous)
			}
			*imageOf(d), d.Spec.MinReadySeconds = image, trialSeconds
			d.Spec.UpdateStrategy = appsv1.DaemonSetUpdateStrategy{
				Type:          appsv1.RollingUpdateDaemonSetStrategyType,
				RollingUpdate: &appsv1.RollingUpdateDaemonSet{MaxUnavailable: new(intstr.FromInt32(int32(width)))},
			}
			err = u.API.Update(ctx, d)
		}
		if apierrors.IsConflict(err) || kube.Temporary(err) {
			return false, err.Error(), nil
		}
		return true, "", err
	}})
}

func (u *Update) roll(ctx context.Context, image, previous string, width int, done func(appsv1.DaemonSetStatus) bool) error {
	if err := u.change(ctx, image, previous, width); err != nil {
		return err
	}
	unready, err := daemonset.Unready(ctx, kube.Patient(u.API, time.Minute))
	if err != nil {
		return err
	}
	roller := &daemonset.Roller{API: u.API, Name: u.part().Object, Unready: unready, Width: width}
	var progress daemonset.Progress
	return wait.For(ctx, stallLimit, wait.Condition{
		What: "the nodes run " + image, Remote: true,
		Progress: progress.Text,
		Check: func(ctx context.Context) (bool, string, error) {
			d, err := u.read(ctx)
			if err != nil {
				return false, textfile.Foreign(err.Error()), nil
			}
			if image != previous {
				err = u.failure(ctx, image)
			}
			if err == nil && len(unready) > 0 {
				r, unknown := roller.Advance(ctx)
				if unknown != nil {
					return false, textfile.Foreign(unknown.Error()), nil
				}
				d.Status = onReadyNodes(d.Status, r, len(unready))
			}
			progress.Set(fmt.Sprintf("%d of %d nodes", d.Status.UpdatedNumberScheduled, d.Status.DesiredNumberScheduled))
			return err == nil && d.Status.ObservedGeneration >= d.Generation && done(d.Status), progress.Text(ctx), err
		},
	})
}

// failure returns why a pod with the image will not work, if that is known.
func (u *Update) failure(ctx context.Context, image string) error {
	var pods corev1.PodList
	_ = u.API.List(ctx, &pods, metav1.NamespaceSystem, "k8s-app="+u.part().Object) // the next check tries again
	for _, pod := range pods.Items {
		for _, c := range pod.Status.ContainerStatuses {
			w := c.State.Waiting
			if pod.Spec.Containers[0].Image == image && w != nil && slices.Contains([]string{"ImagePullBackOff", "InvalidImageName", "CrashLoopBackOff"}, w.Reason) {
				return errors.New(textfile.Foreign("on " + pod.Spec.NodeName + ": " + w.Reason + ": " + w.Message))
			}
		}
	}
	return nil
}
