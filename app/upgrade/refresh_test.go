package upgrade

import (
	"errors"
	"maps"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/apptest"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/kubeadm"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/machine/units"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/phases/upgrade/rollout"
)

func verbosity(level string) string {
	return clusterDoc + "scheduler: {extraArgs: [{name: v, value: '" + level + "'}]}\n"
}

// missed applies changes of the scheduler, and then makes the node one that has not followed them.
func (p *plane) missed(levels ...string) {
	before := p.Read(schedulerFile)
	for _, level := range levels {
		p.must(p.apply(verbosity(level)))
	}
	p.File(schedulerFile, string(before), 0o600)
	p.Gone(rollout.AppliedFile)
	p.annotate("unknown")
	p.warnings = nil
}

func (p *plane) annotate(id string) {
	n := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "cp-1"}}
	p.must(p.API.Get(p.T.Context(), n))
	n.Annotations["hactl.io/configuration"] = id
	p.must(p.API.Set(n))
}

func (p *plane) follow() error { return Follow(p.T.Context(), p.app, p.notify) }

// copyHactl lets the timers run a copy of hactl, as on a real node. The node has yet to follow.
func (p *plane) copyHactl() {
	p.UpdateServices()
	p.app.Executable = func() (string, error) { return units.Program, nil }
	p.annotate("unknown")
}

func TestRefreshOfAWorkerSaysWhenItHasTouchedNothing(t *testing.T) {
	for name, c := range map[string]struct {
		prepare func(*plane)
		want    bool
	}{
		"FilesAreRight": {prepare: func(p *plane) { p.annotate("unknown") }, want: true},
		"FilesAreOld": {prepare: func(p *plane) {
			p.annotate("unknown")
			p.editConfigMap("kubelet-config", "kubelet", "maxPods: 50", "maxPods: 51")
		}},
		"TimerHasThisHactl": {prepare: func(p *plane) { p.copyHactl() }, want: true},
		"TimerHasAnotherHactl": {prepare: func(p *plane) {
			p.copyHactl()
			p.File(units.Program, "an earlier hactl", 0o755)
		}},
		"FollowedEarlier": {prepare: func(*plane) {}},
		"Interrupted": {prepare: func(p *plane) {
			p.annotate("unknown")
			task := &rollout.Task{Files: p.Host, Config: published(p.T, p.Ports())}
			p.must(rollout.BeginPhase().Apply(p.T.Context(), task))
		}},
	} {
		t.Run(name, func(t *testing.T) {
			onPlane(t, func(t *testing.T, p *plane) {
				p.must(p.apply("apiVersion: kubelet.config.k8s.io/v1beta1\nkind: KubeletConfiguration\nmaxPods: 50\n"))
				c.prepare(p)
				p.must(p.Host.RemoveAll(t.Context(), config.ManifestsDir)) // which makes it a worker
				r, err := Refresh(t.Context(), p.app, ReconfigureInput{}, func(string) {}, p.notify)
				p.must(err)
				if r.Untouched != c.want {
					t.Errorf("untouched is %t", r.Untouched)
				}
			})
		})
	}
}

func TestFollowSigned(t *testing.T) {
	onPlane(t, func(t *testing.T, p *plane) {
		p.missed("1", "2", "3")
		p.must(p.follow())
		if !p.has(schedulerFile, "--v=3") {
			t.Errorf("the node has not followed: %q", p.warnings)
		}
		n := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "cp-1"}}
		if p.must(p.API.Get(t.Context(), n)); n.Annotations["hactl.io/node-identity"] == "" {
			t.Errorf("the node has lost its identity: %v", n.Annotations)
		}
		p.annotate("unknown")
		if rolloutDue(t.Context(), p.app, silent()) {
			t.Error("an annotation starts the timer's refresh")
		}
	})
}

func TestFollowOnlySigned(t *testing.T) {
	for name, change := range map[string]func(*plane){
		"Cluster": func(p *plane) { p.editConfigMap("kubeadm-config", "ClusterConfiguration", `"1"`, `"9"`) },
		"Kubelet": func(p *plane) { p.editConfigMap("kubelet-config", "kubelet", "kind:", "maxPods: 9\nkind:") },
		"Rollout": func(p *plane) { p.editConfigMap("hactl-rollout", "rollout", "- cp-1", "- cp-1\n- cp-2") },
		"Time":    func(p *plane) { p.editConfigMap("hactl-rollout", "signature", `"2026-`, `"2027-`) },
		"Own": func(p *plane) {
			p.must(p.API.Set(&corev1.ConfigMap{ObjectMeta: inSystem("hactl-config"), Data: map[string]string{
				"HighAvailability": "apiVersion: hactl.io/v1alpha1\nkind: HighAvailability\nrenewCertificates: true\n",
			}}))
		},
		"Unsigned": func(p *plane) {
			p.editConfigMap("hactl-rollout", "signature", p.configMap("hactl-rollout").Data["signature"], "")
		},
		"Replayed": func(p *plane) {
			old := []kube.Object{p.configMap("hactl-rollout"), p.configMap("kubeadm-config")}
			p.must(p.apply(verbosity("2")))
			p.must(p.API.Set(old...))
		},
	} {
		t.Run(name, func(t *testing.T) {
			onPlane(t, func(t *testing.T, p *plane) {
				p.missed("1")
				change(p)
				p.warnings = nil
				before := p.Snapshot()
				p.must(p.follow())
				if !maps.Equal(before, p.Snapshot()) || len(p.warnings) != 1 {
					t.Errorf("want no change and one warning, got the warnings %q", p.warnings)
				}
			})
		})
	}
}

// The signature of the change before does not cover it either.
func TestTimerLeavesAnUnsignedChange(t *testing.T) {
	onPlane(t, func(t *testing.T, p *plane) {
		p.missed("1")
		docs, err := kubeadm.LoadShared("file", []byte(verbosity("2")))
		p.must(err)
		in := ApplyInput{Given: &docs.Init.Cluster, Kinds: docs.Kinds}
		in.AllowOutage = true
		in.Unsigned = true
		_, err = Apply(t.Context(), p.app, in, func(string) {}, p.notify)
		p.must(err)
		p.Gone(rollout.AppliedFile)
		p.annotate("unknown")
		if rolloutDue(t.Context(), p.app, silent()) {
			t.Error("the timer would apply the change")
		}
	})
}

// A rollout without a signature, as a previous release left it, gets one from the same apply.
func TestApplySignsAgain(t *testing.T) {
	onPlane(t, func(t *testing.T, p *plane) {
		p.missed("1")
		p.editConfigMap("hactl-rollout", "signature", p.configMap("hactl-rollout").Data["signature"], "")
		p.missed("1")
		if !rolloutDue(t.Context(), p.app, silent()) {
			t.Error("the rollout is not signed")
		}
	})
}

// A node of a cluster that is always busy must not stay behind.
func TestFollowBusy(t *testing.T) {
	onPlane(t, func(t *testing.T, p *plane) {
		p.missed("1")
		if !rolloutDue(t.Context(), &app.App{Ports: apptest.Busy(p.app.Ports)}, silent()) {
			t.Error("the rollout is not due")
		}
	})
}

// Neither an unknown annotation nor several missed changes switch off the guard.
func TestGuardIgnoresAnnotation(t *testing.T) {
	onPlane(t, func(t *testing.T, p *plane) {
		p.missed("1", "2")
		p.edit(schedulerFile, "cpu: 100m", "cpu: 110m")
		p.refused(p.follow, faults.CodeUnsafe, schedulerFile)
		p.refused(func() error { return p.apply(verbosity("3")) }, faults.CodeUnsafe, schedulerFile)
	})
}

func TestLockBeforeRead(t *testing.T) {
	onPlane(t, func(t *testing.T, p *plane) {
		ctx, title := t.Context(), func(string) {}
		p.Holder.Store(new("another run"))
		p.API.Intercept(func(verb kube.Verb, o runtime.Object) error {
			t.Errorf("%s %T without the lock", verb, o)
			return nil
		})
		_, refresh := Refresh(ctx, p.app, ReconfigureInput{}, title, p.notify)
		_, set := SetEndpoint(ctx, p.app, EndpointInput{}, title, p.notify)
		_, adopt := Diff(ctx, p.app, DiffInput{Adopt: true}, title, p.notify)
		_, drop := Diff(ctx, p.app, DiffInput{Drop: true}, title, p.notify)
		for i, err := range []error{refresh, set, adopt, drop, p.apply(clusterDoc)} {
			var locked *host.LockedError
			if !errors.As(err, &locked) {
				t.Errorf("command %d: %v", i, err)
			}
		}
	})
}
