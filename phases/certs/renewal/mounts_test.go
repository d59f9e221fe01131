package renewal

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/controlplane/restart"
	"github.com/hactl/hactl/internal/lb/kubevip"
	"github.com/hactl/hactl/internal/node/staticpods"
	"github.com/hactl/hactl/internal/port/cri"
	"github.com/hactl/hactl/internal/port/cri/critest"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/host/hosttest"
	"github.com/hactl/hactl/internal/port/kube/kubetest"
)

func TestKubeVIPThatAlwaysPulls(t *testing.T) {
	const (
		admin    = "/etc/kubernetes/admin.conf"
		manifest = `metadata: {name: kube-vip, namespace: kube-system}
spec: {volumes: [{name: v, hostPath: {path: ` + admin + `}}], containers: [{name: vip, image: 'kube-vip:v1', imagePullPolicy: Always,
  args: [manager, --controlplane], volumeMounts: [{name: v}]}]}`
	)
	for _, c := range []struct {
		reason   string
		registry error
		// started is the time from the file's change to the container's start.
		started  time.Duration
		restarts int
		want     error
	}{
		{reason: "its registry answers", started: -time.Hour, restarts: 1},
		{reason: "it would not start again", registry: errors.New("no route"), started: -time.Hour, want: kubevip.ErrOldKubeconfig},
		{reason: "the user has restarted it", registry: errors.New("no route"), started: time.Second},
	} {
		synctest.Test(t, func(t *testing.T) {
			defer time.Sleep(time.Minute)
			h, runtime := hosttest.NewMemory(), critest.NewMemory()
			h.SetService(config.KubeletUnit, host.ServiceStatus{Exists: true, Active: true})
			err := errors.Join(
				h.WriteFile(t.Context(), config.ManifestsDir+"/vip.yaml", []byte(manifest), 0o600),
				h.WriteFile(t.Context(), admin, []byte("new"), 0o600))
			if err != nil {
				t.Fatal(err)
			}
			start := func(id string, at time.Time) {
				runtime.SetContainer(cri.Container{ID: id, Namespace: "kube-system", Pod: "kube-vip-cp-1", Name: "vip", State: cri.Running, CreatedAt: at})
			}
			start("first", time.Now().Add(c.started))
			time.AfterFunc(2*time.Second, func() { start("second", time.Now()) })
			runtime.OnPull(func(context.Context, string) error { return c.registry })
			running := Running{
				Node: "cp-1", API: kubetest.NewMemory(), Serves: func(context.Context) bool { return true },
				Restarter: &restart.Restarter{Node: staticpods.Node{Host: h, Runtime: runtime}},
			}
			restarted, err := RestartMounters(t.Context(), h, running, []string{admin})
			if !errors.Is(err, c.want) || len(restarted) != c.restarts {
				t.Errorf("%s: restarted %q: %v", c.reason, restarted, err)
			}
		})
	}
}
