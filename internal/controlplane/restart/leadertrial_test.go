package restart_test

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	coordinationv1 "k8s.io/api/coordination/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/port/host"
)

const manager = "kube-controller-manager"

// elect lets cp-1 and cp-2 take turns at the Lease. A leader with the image "dies" ends at once, and one
// with "idles" only renews its Lease. cp-2 has the image of others.
func (n *node) elect(ctx context.Context, others string) {
	for ; ctx.Err() == nil; time.Sleep(time.Second) {
		l := &coordinationv1.Lease{ObjectMeta: metav1.ObjectMeta{Namespace: "kube-system", Name: manager}}
		_ = n.api.Get(ctx, l) // there is none at first
		now, s := metav1.NowMicro(), &l.Spec
		won := s.RenewTime == nil || *s.HolderIdentity == "" || time.Since(s.RenewTime.Time) > 15*time.Second
		if won {
			turn := *cmp.Or(s.LeaseTransitions, new(int32(-1))) + 1
			s.HolderIdentity, s.LeaseTransitions, s.AcquireTime = new(fmt.Sprintf("cp-%d.lab_%d", turn%2+1, turn)), &turn, &now
		}
		image := others
		if *s.LeaseTransitions%2 == 0 {
			image = "v1"
		}
		if won || image != "dies" {
			s.RenewTime = &now
			n.put(l)
		}
		var sets appsv1.ReplicaSetList
		_ = n.api.List(ctx, &sets, "", "")
		if len(sets.Items) > 0 && image != "dies" && image != "idles" {
			sets.Items[0].Status.ObservedGeneration = 1
			n.put(&sets.Items[0])
		}
	}
}

// runLeaders gives the API the pods of the controller manager, with their images by node.
func (n *node) runLeaders(images map[string]string) {
	for name, image := range images {
		n.put(&corev1.Pod{
			ObjectMeta: metav1.ObjectMeta{
				Namespace: "kube-system", Name: manager + "-" + name, Labels: map[string]string{"component": manager, "tier": "control-plane"},
			},
			Spec: corev1.PodSpec{NodeName: name, Containers: []corev1.Container{{Image: image}}},
		})
	}
}

func TestTheLastOldLeaderStaysUntilANewOneWorks(t *testing.T) {
	for next, want := range map[string]string{"v2": "v2", "dies": "v1", "idles": "v1"} {
		synctest.Test(t, func(t *testing.T) {
			n := newNode(t)
			n.runLeaders(map[string]string{"cp-1": "v1", "cp-2": next})
			ctx, stop := context.WithCancel(t.Context())
			defer time.Sleep(time.Minute)
			defer stop()
			go n.elect(ctx, next)
			time.Sleep(time.Minute + time.Millisecond)
			const file = "/etc/kubernetes/manifests/" + manager + ".yaml"
			old, err := n.host.ReadFile(ctx, file)
			n.check(err)
			failed := n.restarter().Swap(ctx, map[string][]byte{manager: bytes.Replace(old, []byte(":v1"), []byte(":"+next), 1)})
			now, err := n.host.ReadFile(ctx, file)
			n.check(err)
			if !strings.Contains(string(now), manager+":"+want) || strings.Contains(fmt.Sprint(failed), "fails as the leader") == (want == next) {
				t.Errorf("%s: %v, with the manifest:\n%s", next, failed, now)
			}
		})
	}
}

// A follower tries only every few seconds to take the Lease, but a component that starts does so at once.
func TestTheLastOldLeaderStaysAwayUntilAnotherIsElected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t)
		n.runLeaders(map[string]string{"cp-1": "v1", "cp-2": "v2"})
		ctx, stop := context.WithCancel(t.Context())
		defer time.Sleep(time.Minute)
		defer stop()
		go n.elect(ctx, "v2")
		time.Sleep(time.Minute + time.Millisecond)
		var holders []string
		n.host.HandleService(config.KubeletUnit, func(a host.ServiceAction) error {
			l := &coordinationv1.Lease{ObjectMeta: metav1.ObjectMeta{Namespace: "kube-system", Name: manager}}
			n.check(n.api.Get(ctx, l))
			holders = append(holders, fmt.Sprint(a, " ", *l.Spec.HolderIdentity))
			return nil
		})
		n.check(n.restarter().Swap(ctx, n.manifests("v2", manager)))
		if got := strings.Join(holders, ", "); !strings.HasPrefix(got, "pause cp-1.lab_0, restart cp-2.lab_1, ") {
			t.Errorf("the kubelet and the Lease: %s", got)
		}
	})
}

func TestAnInterruptedTrialBlamesNoLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t)
		n.runLeaders(map[string]string{"cp-1": "v1", "cp-2": "v2"})
		electing, stop := context.WithCancel(t.Context())
		defer time.Sleep(time.Minute)
		defer stop()
		go n.elect(electing, "v2")
		time.Sleep(time.Minute + time.Millisecond)
		ctx, interrupt := context.WithCancel(t.Context())
		time.AfterFunc(5*time.Second, interrupt)
		if err := n.restarter().Swap(ctx, n.manifests("v2", manager)); !errors.Is(err, context.Canceled) || codeOf(err) != 0 {
			t.Errorf("the interruption gives: %v", err)
		}
	})
}
