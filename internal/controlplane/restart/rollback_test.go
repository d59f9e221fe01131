package restart_test

import (
	"context"
	"errors"
	"io/fs"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/node/staticpods"
	"github.com/hactl/hactl/internal/port/cri"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/templates/staticpod"
)

// runs returns the version of a component's newest container, "" if it has none.
func (n *node) runs(component string) string {
	list, err := n.runtime.Containers(context.Background(), cri.Filter{Name: component})
	n.check(err)
	if len(list) == 0 {
		return ""
	}
	return strings.TrimPrefix(list[0].PodUID, component+":")
}

// unwritable is a host on which one file cannot be replaced.
type unwritable struct {
	host.Host
	file string
}

func (h unwritable) WriteFile(ctx context.Context, name string, data []byte, perm fs.FileMode) error {
	if name == h.file {
		return syscall.EPERM
	}
	return h.Host.WriteFile(ctx, name, data, perm)
}

// The earlier etcd may refuse the data that its successor has opened.
func TestANewEtcdThatWorksStaysWhenAnotherManifestCannotBeWritten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t)
		time.Sleep(2 * time.Second)
		n.busy = true // so etcd starts while the rollback asks the API servers
		hasWorked := false
		n.runtime.OnSandbox(func(a cri.SandboxAction, s cri.Sandbox) error {
			hasWorked = hasWorked || s.PodUID == "etcd:v2" && n.answers("etcd") == nil
			return n.removed(a, s)
		})
		r := n.restarter()
		r.Host = unwritable{n.host, staticpod.Path(config.ManifestsDir, "kube-scheduler")}
		if err := r.Swap(t.Context(), n.manifests("v2", staticpods.Components()...)); !errors.Is(err, syscall.EPERM) {
			t.Errorf("the scheduler's manifest cannot be written: %v", err)
		}
		time.Sleep(10 * time.Second) // for the kubelet
		if got := n.runs("etcd"); hasWorked && got != "v2" {
			t.Errorf("etcd v2 has worked, and was replaced by %s", got)
		}
	})
}

// A kubelet that does not reach its API server ends no pod, so it is not enough to write the earlier manifest.
func TestAnUnreadyAPIServerGoesBackAlthoughALeaderWasBrokenBefore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t)
		n.check(staticPod("kube-scheduler", "broken").Write(t.Context(), n.host, config.ManifestsDir))
		n.check(n.restarter().Recreate(t.Context(), "kube-scheduler", 0))
		time.Sleep(10 * time.Second)
		n.api.HandleRaw("/readyz", func() ([]byte, error) {
			if n.runs("kube-apiserver") == "v2" {
				return []byte("[-]etcd-readiness failed: reason withheld\n"), apierrors.NewInternalError(errors.New("not ready"))
			}
			return []byte("ok"), nil
		})
		r := n.restarter()
		r.AllowOutage = true // all simulated servers give the same answer
		err := r.Swap(t.Context(), n.manifests("v2", "kube-apiserver", "kube-scheduler"))
		time.Sleep(10 * time.Second) // for the kubelet
		if got := n.runs("kube-apiserver"); err == nil || got != "v1" {
			t.Errorf("the API server %s runs after: %v", got, err)
		}
	})
}
