package removal

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/controlplane/survival"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/port/wait"
	"github.com/hactl/hactl/internal/workflow"
)

const (
	// leaseSeconds is the default duration of a node's lease (kubernetes v1.37, pkg/kubelet).
	leaseSeconds = 40
	// renewal is the longest time from one renewal of such a lease to the next while the kubelet
	// is well: a quarter of its duration, and half as much again.
	renewal = 15 * time.Second
)

// alive refuses a node that still runs, unless it is forced.
func (t *Task) alive(ctx context.Context, node *corev1.Node, own []etcd.MemberHealth) error {
	var signs []string
	if node != nil && kube.NodeReady(*node) {
		renews := true
		if !t.Force && !slices.ContainsFunc(own, func(m etcd.MemberHealth) bool { return m.Err == nil }) {
			var err error
			if renews, err = t.renews(ctx, t.Silent || len(own) > 0); err != nil {
				return err
			}
		}
		if renews {
			signs = append(signs, "its kubelet reports that it is ready")
		}
	}
	for _, m := range own {
		if m.Err == nil {
			signs = append(signs, "its etcd member answers")
		}
	}
	if len(signs) == 0 {
		return nil
	}
	cost := t.cost()
	if t.Outage != nil && !t.Result.Worker {
		if verdict := t.Outage(ctx); verdict.Answer != survival.Yes {
			cost += "; clients may lose the API, because " + textfile.Foreign(verdict.Why)
		}
	}
	if t.Force {
		workflow.WarnAs(ctx, nodeinfo.WarnStillAlive, fmt.Sprintf("%s is alive (%s): %s", t.Name, strings.Join(signs, ", "), cost))
		return nil
	}
	fixes := []faults.Action{faults.RunOn(t.Name, "on "+t.Name+", which cleans up there too", "hactl reset")}
	if t.Result.Worker {
		fixes = append([]faults.Action{faults.AnyControlPlane.Run("move its pods away", drain(t.Name))}, fixes...)
	}
	if len(own) == 0 {
		fixes = append(fixes, faults.Say("if its machine was reset or died just now, wait a minute and run the same command again"))
	}
	return faults.CodeUnsafe.Fault(t.Name+" is alive: removing it from here costs more than a reset there",
		fmt.Errorf("%s; %s", strings.Join(signs, ", "), cost)).With(fixes...).With(faults.Say("or accept what it costs: --force"))
}

// renews watches whether the kubelet renews its node's lease, because a node whose machine died
// or was reset stays ready for most of a minute. Unless its etcd member is silent too, a node
// counts as alive if it has no lease, or one that is renewed less often. Clocks are not compared:
// that of the other machine may be wrong.
func (t *Task) renews(ctx context.Context, memberSilent bool) (bool, error) {
	var began, seen time.Time // of the first and the last answer
	var first *metav1.MicroTime
	err := wait.For(ctx, renewal, wait.Condition{
		What: "a sign of life of " + t.Name,
		Check: func(ctx context.Context) (bool, string, error) {
			l := lease(corev1.NamespaceNodeLease, t.Name)
			err := t.call(ctx, "Lease "+l.Namespace+"/"+l.Name, func(ctx context.Context) error { return t.API.Get(ctx, l) })
			if err != nil && !apierrors.IsNotFound(err) {
				return false, "", err
			}
			if !memberSilent && (l.Spec.RenewTime == nil || ptr.Deref(l.Spec.LeaseDurationSeconds, 0) > leaseSeconds) {
				return true, "", nil
			}
			seen = time.Now()
			if began.IsZero() {
				began, first = seen, l.Spec.RenewTime
			}
			return !l.Spec.RenewTime.Equal(first), "its lease is not renewed", nil
		},
	})
	var late *wait.TimeoutError
	if errors.As(err, &late) && seen.Sub(began) > renewal*3/4 {
		return false, nil
	}
	return err == nil, err
}

// cost describes what happens to a node that is removed while it is alive.
func (t *Task) cost() string {
	text := "its kubelet goes on running pods that the cluster no longer knows"
	if before, after := t.Result.VotersBefore, t.Result.VotersAfter; before != after {
		text += fmt.Sprintf(", its API server loses its etcd, and etcd goes from %d to %d voting members (failure tolerance %d → %d)",
			before, after, etcd.Tolerance(before), etcd.Tolerance(after))
	}
	return text
}

func drain(name string) string {
	return "kubectl drain " + name + " --ignore-daemonsets --delete-emptydir-data"
}
