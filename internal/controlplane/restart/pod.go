package restart

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/machine/crashlog"
	"github.com/hactl/hactl/internal/node/staticpods"
	"github.com/hactl/hactl/internal/port/cri"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/port/wait"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/templates/staticpod"
)

const (
	// grace is how long a component may take to end. An API server would wait for
	// its watches, which do not end by themselves, for up to a minute.
	grace = 3 * time.Second
	// patience is how long the kubelet usually takes to start a container. After
	// that, hactl says why there is none.
	patience = 5 * time.Second
	// noticed is how long an API server must be ready until all load balancers
	// send connections to it again: hactl's check each second, and want two
	// answers.
	noticed = 3 * time.Second
)

// stopped is a component that was stopped.
type stopped struct {
	name  string
	old   []string // IDs of its containers
	pods  []string // UIDs of its pods
	since time.Time
	led   bool // it may have held its Lease
	// changed is when the kubelet was restarted for another manifest, zero if it was not.
	changed time.Time
}

// containers returns the containers of a component of this node, the newest first.
func (r *Restarter) containers(ctx context.Context, component string) ([]cri.Container, error) {
	return r.Runtime.Containers(ctx, cri.Filter{Namespace: metav1.NamespaceSystem, Pod: component + "-" + r.Name, Name: component})
}

// stop ends a component. A kubelet that runs starts it again.
func (r *Restarter) stop(ctx context.Context, cl *cluster, component string) (*stopped, error) {
	workflow.Report(ctx, "restarting "+component)
	list, err := r.containers(ctx, component)
	if err != nil {
		return nil, err
	}
	pods, err := r.Pods(ctx, component)
	if err != nil {
		return nil, err
	}
	s := &stopped{name: component, since: r.now()}
	for _, c := range list {
		s.old = append(s.old, c.ID)
	}
	for _, p := range pods {
		s.pods = append(s.pods, p.PodUID)
	}
	if component == apiServer && cl.api != nil {
		if err := r.drain(ctx); err != nil {
			return nil, err
		}
	}
	return s, r.Recreate(ctx, component, grace)
}

// started waits until the successor of a stopped component works: its container is
// new, its pod is that of a new manifest, and it answers twice.
func (r *Restarter) started(ctx context.Context, cl *cluster, s *stopped) error {
	pod, err := staticpod.Read(ctx, r.Host, config.ManifestsDir, s.name)
	if err != nil {
		return err
	}
	t := &trial{stopped: s, r: r, image: pod.Spec.Containers[0].Image, pod: pod, own: r.API(staticpods.ServerURL(ctx, r.Host))}
	t.watch = crashlog.NewWatch(r.Runtime, s.name)
	if err := t.watch.Crashed(ctx); err != nil { // from here on, exits count
		return err
	}
	if s.name == apiServer && cl.api != nil {
		t.steady = noticed
	}
	works := wait.Condition{What: s.name + " works again", LimitName: "timeouts.controlPlaneComponentHealthCheck", Check: t.check}
	if s.name == apiServer {
		works.Progress = t.progress
	}
	if s.name == etcdPod {
		dir, _ := staticpod.Flag(pod, "data-dir")
		dir, _ = staticpod.HostPath(pod, dir)
		works.Progress = crashlog.NewLoading(r.Host, dir).Progress
	}
	return wait.For(ctx, r.Timeouts.ControlPlane, works)
}

// trial watches a component that was started.
type trial struct {
	*stopped
	r      *Restarter
	image  string
	pod    *corev1.Pod
	own    kube.API
	watch  *crashlog.Watch
	steady time.Duration // how long it has to answer

	running string // the container that answered last time
	first   time.Time
	failing string // what the API server says of itself since then
	since   time.Time
	fewest  atomic.Int64 // the lowest number of checks that have failed at once
}

// progress changes whenever a starting API server has fewer failing checks than ever before.
func (t *trial) progress(context.Context) string {
	if n := t.fewest.Load(); n > 0 {
		return fmt.Sprintf("%d of its checks do not pass yet", n)
	}
	return ""
}

func (t *trial) check(ctx context.Context) (bool, string, error) {
	list, err := t.r.containers(ctx, t.name)
	if err != nil {
		return false, err.Error(), nil
	}
	if len(list) == 0 || t.isEarlier(list[0]) {
		return false, t.r.whyNone(ctx, t.stopped, t.image), nil
	}
	c := list[0]
	if c.State == cri.Running {
		err = t.r.answers(ctx, t.name, t.pod, t.own)
	}
	if c.State != cri.Running || err != nil {
		t.running = ""
		return false, whyUnready(err), errors.Join(t.watch.Crashed(ctx), t.stuck(err))
	}
	if c.ID != t.running {
		t.running, t.first = c.ID, t.r.now()
		return false, "", nil
	}
	if t.name == apiServer {
		t.r.worked = c.ID
	}
	return t.r.now().Sub(t.first) >= t.steady, "waiting for the load balancers to notice", nil
}

// stuckLimit is how long the same checks of an API server may fail. They are those that do
// not depend on how fast it starts.
const stuckLimit = 30 * time.Second

// stuck returns a fault if an API server runs, but will not become ready.
func (t *trial) stuck(err error) error {
	var u unready
	if !errors.As(err, &u) || u.failing != t.failing {
		t.failing, t.since = u.failing, t.r.now()
	}
	if n := int64(len(strings.Fields(u.all))); n > 0 && (t.fewest.Load() == 0 || n < t.fewest.Load()) {
		t.fewest.Store(n)
	}
	if t.failing == "" || t.r.now().Sub(t.since) < stuckLimit {
		return nil
	}
	return faults.CodeFailed.Fault(t.name+" does not become ready", errors.New("these of its checks fail: "+t.failing),
		"find out why: kubectl get --raw '/readyz?verbose', or the log of the container")
}

// unready is the answer of an API server that is not ready. failing are its checks that
// fail, without those of its start, which all has, too.
type unready struct {
	error
	failing, all string
}

func whyUnready(err error) string {
	var u unready
	if errors.As(err, &u) && u.all != "" {
		return "these checks of /readyz fail: " + u.all
	}
	return "it does not answer yet"
}

func notReady(err error, all []string) error {
	failing := slices.DeleteFunc(slices.Clone(all), func(name string) bool {
		return strings.HasPrefix(name, "poststarthook/") || strings.HasPrefix(name, "informer-sync")
	})
	return unready{err, textfile.Foreign(strings.Join(failing, ", ")), textfile.Foreign(strings.Join(all, ", "))}
}

// isEarlier reports whether a container is not a successor. One that was made after the change is, even if its pod has
// the UID of the earlier one: then the manifests differ only in what the kubelet does not hash.
func (s *stopped) isEarlier(c cri.Container) bool {
	return slices.Contains(s.old, c.ID) || slices.Contains(s.pods, c.PodUID) && c.CreatedAt.Before(s.changed)
}

// answers returns nil if a component works. The API server is asked as an
// administrator, because it may not tell others; where that cannot log in, it is
// enough that it lives.
func (r *Restarter) answers(ctx context.Context, component string, pod *corev1.Pod, own kube.API) error {
	if component == apiServer {
		switch found := kube.Probe(ctx, own, wait.Busy); {
		case found.Err == nil || kube.Unreachable(found.Err):
			return found.Err
		case found.Answered:
			return notReady(found.Err, found.Failing)
		}
	}
	return r.healthy(ctx, pod)
}

// whyNone says why a component has no new container yet, "" if that is normal.
func (r *Restarter) whyNone(ctx context.Context, s *stopped, image string) string {
	if r.now().Sub(s.since) < patience {
		return ""
	}
	if err := r.kubeletRuns(ctx); err != nil {
		return err.Error()
	}
	if exists, err := r.Runtime.ImageExists(ctx, image); err == nil && !exists {
		return "the image " + image + " is not on this node"
	}
	return "the kubelet has not started it: journalctl -u kubelet"
}
