package reset

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/apptest"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/etcd/history"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/state"
	"github.com/hactl/hactl/internal/testing/goldentest"
)

const (
	renewalBackup = "/etc/kubernetes/tmp/hactl-certs-20000101-000000/admin.conf"
	ownSnapshot   = "/var/lib/hactl/snapshots/cp-1-20000101T000000Z.snapshot"
	startRevision = 5000
)

// newLeavingWorld is newResetWorld with the other control planes in the API, and with what time leaves on a node.
func newLeavingWorld(t *testing.T) *resetWorld {
	w := newResetWorld(t)
	for n := 2; n <= 3; n++ {
		name := fmt.Sprint("cp-", n)
		node := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: name, Labels: map[string]string{config.ControlPlaneRole: ""}}}
		server := &corev1.Pod{Spec: corev1.PodSpec{NodeName: name}, ObjectMeta: metav1.ObjectMeta{
			Namespace: metav1.NamespaceSystem, Name: "kube-apiserver-" + name,
			Labels:      map[string]string{"component": "kube-apiserver", "tier": "control-plane"},
			Annotations: map[string]string{"kubeadm.kubernetes.io/kube-apiserver.advertise-address.endpoint": fmt.Sprintf("10.0.0.1%d:6443", n)},
		}}
		if err := w.API.Set(node, server); err != nil {
			t.Fatal(err)
		}
	}
	w.File(renewalBackup, string(w.Read("/etc/kubernetes/admin.conf")), 0o600)
	w.File("/root/.kube/config", string(w.Read("/etc/kubernetes/admin.conf")), 0o600)
	w.File(ownSnapshot, "snapshot", 0o600)
	return w
}

// secrets returns the files with data of etcd or with a key, except the machine's identity.
func (w *resetWorld) secrets() (list []string) {
	for _, name := range slices.Sorted(maps.Keys(w.Snapshot())) {
		content, _ := w.Host.ReadFile(w.T.Context(), name) // a directory has none
		hasKey := strings.Contains(string(content), "PRIVATE KEY") || strings.Contains(string(content), "client-key-data")
		isSecret := hasKey || strings.HasSuffix(name, ".wal") || name == ownSnapshot || name == state.RemovalFile
		if isSecret && !strings.HasPrefix(name, nodefiles.IdentityDir) {
			list = append(list, name)
		}
	}
	return list
}

func (w *resetWorld) isWiped() {
	w.T.Helper()
	if diff := cmp.Diff([]string{"/root/.kube/config", ownSnapshot}, w.secrets()); diff != "" {
		w.T.Errorf("secrets on the machine: -want +got\n%s", diff)
	}
}

func (w *resetWorld) keepsEverything() {
	w.T.Helper()
	secrets := w.secrets()
	hasData := slices.ContainsFunc(secrets, func(name string) bool { return strings.HasSuffix(name, ".wal") })
	if !hasData || !slices.Contains(secrets, renewalBackup) || !slices.Contains(secrets, ownSnapshot) {
		w.T.Errorf("the machine keeps only %q", secrets)
	}
}

func TestResetWipesOnceTheOthersWork(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newLeavingWorld(t)
		before := w.Snapshot()
		dry := resetInput()
		dry.Config.DryRun = true
		if _, _, err := w.reset(t.Context(), dry); err != nil || !cmp.Equal(before, w.Snapshot()) {
			t.Fatalf("the dry run has failed, or changed the machine: %v", err)
		}
		r, _, err := w.reset(t.Context(), resetInput())
		if err != nil {
			t.Fatal(app.Explain(err))
		}
		w.isWiped()
		goldentest.Check(t, "reset-wipe.golden", w.asked[0]+"--- result\n"+textAndJSON(t, r))
	})
}

func TestOtherResetsKeepEverything(t *testing.T) {
	for name, change := range map[string]func(*resetWorld, *Input){
		"Force":    func(_ *resetWorld, in *Input) { in.Config.Force = true },
		"KeepData": func(_ *resetWorld, in *Input) { in.KeepData = true },
		"Kubeadm":  func(_ *resetWorld, in *Input) { in.AsKubeadm = true },
		"Recovery": func(w *resetWorld, _ *Input) { w.File(history.RecoveryFile, "{}", 0o600) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w, in := newLeavingWorld(t), resetInput()
				change(w, &in)
				r, _, err := w.reset(t.Context(), in)
				if err != nil {
					t.Fatal(app.Explain(err))
				}
				w.keepsEverything()
				isListed := slices.ContainsFunc(r.Kept, func(k nodeinfo.Kept) bool { return strings.HasPrefix(renewalBackup, k.Path) })
				if isListed == in.AsKubeadm {
					t.Errorf("the result lists %v", r.Kept)
				}
			})
		})
	}
}

// interruptBeforeWipe returns a world whose reset has ended with the node, because the others have failed meanwhile.
func interruptBeforeWipe(t *testing.T) *resetWorld {
	w := newLeavingWorld(t)
	w.setRevision(startRevision)
	w.API.HandleRaw("/readyz", func() ([]byte, error) {
		if !nodefiles.Any(t.Context(), w.Host, nodefiles.JournalPath) {
			return nil, errors.New("etcd has no quorum")
		}
		return nil, nil
	})
	if _, _, err := w.reset(t.Context(), resetInput()); err == nil || app.Explain(err).Code != faults.CodeTimeout {
		t.Fatalf("want a timeout, got %v", err)
	}
	w.keepsEverything()
	time.Sleep(time.Hour)
	w.setRevision(startRevision + 1000)
	w.API.HandleRaw("/readyz", func() ([]byte, error) { return nil, nil })
	return w
}

func TestWipeFollowsWhenTheOthersAreBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := interruptBeforeWipe(t)
		if _, _, err := w.reset(t.Context(), resetInput()); err != nil {
			t.Fatal(app.Explain(err))
		}
		w.isWiped()
	})
}

func TestForceEndsAnUnfinishedWipe(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := interruptBeforeWipe(t)
		for _, in := range []Input{forced(), resetInput()} {
			if _, _, err := w.reset(t.Context(), in); err != nil {
				t.Fatal(app.Explain(err))
			}
			w.keepsEverything()
		}
	})
}

func TestInterruptedWipeIsFinished(t *testing.T) {
	for n, ended := int64(1), false; !ended && !t.Failed(); n++ {
		synctest.Test(t, func(t *testing.T) {
			w := newLeavingWorld(t)
			w.Fuse.Store(n)
			_, _, err := w.reset(t.Context(), resetInput())
			w.Fuse.Store(0)
			ended = err == nil
			if !ended && !errors.Is(err, apptest.ErrFuse) {
				t.Fatalf("change %d: %v", n, app.Explain(err))
			}
			if _, _, err := w.reset(t.Context(), resetInput()); err != nil {
				t.Fatalf("again after change %d: %v", n, app.Explain(err))
			}
			w.isWiped()
		})
	}
}
