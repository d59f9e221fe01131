package repair

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/controlplane/roster"
	"github.com/hactl/hactl/internal/machine/crashlog"
	"github.com/hactl/hactl/internal/node/staticpods"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/port/cri"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/wait"
	"github.com/hactl/hactl/internal/workflow"
)

const (
	// componentLimit is how long a component may take to start, and a kubelet to create its container.
	componentLimit = 2 * time.Minute
	// componentSteady is how long one that does not report its health must run to count as working.
	// An API server gives up on etcd after 20 s.
	componentSteady = 25 * time.Second
	// etcdSteady is that time for etcd, which is not ready until the other members are repaired, too.
	etcdSteady = 8 * time.Second
	// stallLimit is how long a kubelet may take to replace a container that has exited.
	stallLimit = 30 * time.Second
	// followLimit is how long it may take to replace a pod whose manifest has changed. It reads them every 20 s.
	followLimit = 45 * time.Second
)

func (t *Task) staticPods() staticpods.Node {
	return staticpods.Node{Host: t.Host, Runtime: t.Runtime, Name: t.Name}
}

// containers returns those of a static pod, the newest first.
func (t *inspector) containers(ctx context.Context, component string) ([]cri.Container, error) {
	ctx, cancel := context.WithTimeout(ctx, wait.Prompt)
	defer cancel()
	list, err := t.Runtime.Containers(ctx, cri.Filter{Namespace: metav1.NamespaceSystem, Name: component})
	// The runtime sorts by the pod's name first, which changes with that of the host.
	slices.SortStableFunc(list, func(a, b cri.Container) int { return b.CreatedAt.Compare(a.CreatedAt) })
	return slices.DeleteFunc(list, func(c cri.Container) bool { return !strings.HasPrefix(c.Pod, component+"-") }), err
}

// healthy reports whether a component says that it works.
func (t *inspector) healthy(ctx context.Context, component string) bool {
	pod := t.pod(ctx, component)
	return pod != nil && t.passesStartupProbe(ctx, pod)
}

func (t *inspector) passesStartupProbe(ctx context.Context, pod *corev1.Pod) bool {
	url := staticpods.HealthURL(pod)
	return url != "" && staticpods.Ask(ctx, pod, url, t.Healthy) == nil
}

// crashed returns the last dead container of a component that has failed more than once, or nil. A
// successor counts only once it has stayed up, or says that it works.
func (t *inspector) crashed(ctx context.Context, component string) *cri.Container {
	list, _ := t.containers(ctx, component)
	if len(list) > 1 && list[0].State != cri.Exited && list[0].PodUID == list[1].PodUID &&
		t.Now().Sub(list[0].CreatedAt) < componentSteady && t.wasShortLived(ctx, list[1]) && !t.healthy(ctx, component) {
		list = list[1:]
	}
	if len(list) == 0 || list[0].State != cri.Exited || list[0].Attempt == 0 {
		return nil
	}
	if list[0].ExitCode == 0 && !t.wasShortLived(ctx, list[0]) { // a removed member of etcd exits with 0
		return nil
	}
	return &list[0]
}

// failedSinceChange returns the first container of a changed manifest if it has failed at once, or nil.
// A kubelet whose API server has lost its etcd needs minutes for a second attempt.
func (t *inspector) failedSinceChange(ctx context.Context, component string) *cri.Container {
	list, _ := t.containers(ctx, component)
	if len(list) == 0 || list[0].State != cri.Exited || list[0].ExitCode == 0 || !t.wasShortLived(ctx, list[0]) {
		return nil
	}
	changes := t.changesOf(ctx, component)
	if len(changes) == 0 || list[0].CreatedAt.Before(changes[0].written) {
		return nil
	}
	return &list[0]
}

func (t *inspector) wasShortLived(ctx context.Context, c cri.Container) bool {
	log, err := t.Host.Stat(ctx, c.LogPath)
	return err == nil && log.Changed.Sub(c.CreatedAt) < componentSteady
}

// waitsForOther reports whether a component fails only because one that it needs does not work.
func (t *inspector) waitsForOther(ctx context.Context, component string) bool {
	if component == roster.Etcd {
		return false
	}
	if t.Member && !t.healthy(ctx, roster.Etcd) {
		return true
	}
	if component == roster.APIServer {
		return false
	}
	list, _ := t.containers(ctx, roster.APIServer)
	return len(list) == 0 || list[0].State != cri.Running
}

func (t *Task) examineComponent(ctx context.Context, component string, files []File, causes findings) *finding {
	if causes.explain(component) || causes.explain(nodeinfo.AnyPod) || t.pod(ctx, component) == nil {
		return nil
	}
	restart := func(ctx context.Context) error { return t.restartComponent(ctx, component) }
	if t.isOutdated(ctx, component) {
		return t.found(nodeinfo.KindComponent, component, nodeinfo.Outdated, "its files were repaired").with(nodeinfo.Start, restart)
	}
	f := t.found(nodeinfo.KindComponent, component, nodeinfo.Failing).breaking(component)
	suspects := []string{component, config.KubeletUnit, t.runtimeUnit()}
	dead := cmp.Or(t.crashed(ctx, component), t.failedSinceChange(ctx, component))
	var lines []string
	switch {
	case dead != nil:
		lines = crashlog.LastWords(ctx, t.Runtime, *dead)
		f.Evidence = append([]string{fmt.Sprintf("attempt %d exited with code %d", dead.Attempt+1, dead.ExitCode)}, quote(lines)...)
		f.orElse(crashlog.Hints(lines)...).orLook("read its log there", "crictl logs "+dead.ID)
		if len(lines) > 0 { // it was started
			suspects = suspects[:1]
		}
	case t.stalled(ctx, component):
		f.Condition, f.Evidence = nodeinfo.Stopped, []string{"its container has exited, and the kubelet starts no other"}
		f.orLook("see why, there", "journalctl -u kubelet | grep "+component)
	case t.neverStarted(ctx, component):
		f.Evidence = append([]string{"the kubelet creates no container for it"}, quote(crashlog.Journal(ctx, t.Host, config.KubeletUnit))...)
		f.orLook("see why, there", "journalctl -u kubelet | grep "+component)
	case t.neverServed(ctx, component):
		f.Evidence, suspects = []string{"it runs, but its health check does not pass"}, suspects[:1]
	default:
		return nil
	}
	if t.waitsForOther(ctx, component) {
		return nil
	}
	pods, err := t.staticPods().Pods(ctx, component)
	if dead != nil || err != nil || len(pods) > 0 || len(t.changesOf(ctx, component)) == 0 { // otherwise there is nothing to restart
		f.with(nodeinfo.Start, restart)
	}
	t.prescribeCopies(ctx, f)
	// An API server that cannot reach an external etcd would blame its manifest for that.
	if component != roster.APIServer || t.Member || t.Kine || len(t.changesOf(ctx, suspects...)) > 0 {
		t.prescribeChanges(ctx, f, files, suspects...)
	}
	if component == roster.Etcd {
		f.breaking(roster.APIServer, controllerManager, scheduler)
	}
	t.addObstacles(ctx, f, lines)
	return f
}

// stalled reports whether the first container of a component has exited long ago. The kubelet
// replaces that one without a back-off.
func (t *inspector) stalled(ctx context.Context, component string) bool {
	list, _ := t.containers(ctx, component)
	if len(list) == 0 || list[0].State != cri.Exited || list[0].Attempt > 0 {
		return false
	}
	log, err := t.Host.Stat(ctx, list[0].LogPath)
	kubelet, unknown := t.Host.Services().Status(ctx, config.KubeletUnit)
	return err == nil && unknown == nil && t.Now().Sub(log.Changed) > stallLimit && t.Now().Sub(kubelet.Started) > stallLimit
}

// releaseKubelet ends an API server whose etcd does not run. It leaves the kubelet's requests
// unanswered, and the kubelet starts no etcd while it waits for them.
func (t *Task) releaseKubelet(ctx context.Context) error {
	runs := func(component string) bool {
		list, _ := t.containers(ctx, component)
		return len(list) > 0 && list[0].State == cri.Running
	}
	if t.EtcdService || !runs(roster.APIServer) || runs(roster.Etcd) || t.healthy(ctx, roster.APIServer) {
		return nil
	}
	return t.staticPods().Recreate(ctx, roster.APIServer, time.Second)
}

// neverStarted reports whether the kubelet has had a manifest for long, and has made no container of it.
// Only an image that is not here yet may need minutes.
func (t *inspector) neverStarted(ctx context.Context, component string) bool {
	list, err := t.containers(ctx, component)
	info, missing := t.Host.Stat(ctx, manifest(component))
	pod := t.pod(ctx, component)
	if err != nil || missing != nil || pod == nil || len(list) > 0 && list[0].State != cri.Exited {
		return false
	}
	kubelet, unknown := t.Host.Services().Status(ctx, config.KubeletUnit)
	events := []time.Time{info.Changed, kubelet.Started}
	if len(list) > 0 {
		log, _ := t.Host.Stat(ctx, list[0].LogPath)
		events = append(events, log.Changed)
	}
	limit := componentLimit
	if len(t.changesOf(ctx, component, config.KubeletUnit, t.runtimeUnit())) > 0 && !t.mayBePulling(ctx, pod.Spec.Containers[0].Image) {
		limit = stallLimit
	}
	idle := t.Now().Sub(slices.MaxFunc(events, time.Time.Compare))
	return unknown == nil && !kubelet.Started.IsZero() && idle > limit && !t.healthy(ctx, component)
}

// mayBePulling is false for an image that is here, or for which the kubelet has logged one of its reasons.
func (t *inspector) mayBePulling(ctx context.Context, image string) bool {
	pulled, _ := t.Runtime.ImageExists(ctx, image)
	if pulled {
		return false
	}
	log, _ := t.Host.Probe(ctx, "journalctl", "-u", config.KubeletUnit, "-n", "500", "-o", "cat", "--no-pager")
	return !regexp.MustCompile(`(ErrImagePull|ImagePullBackOff|InvalidImageName).*` + regexp.QuoteMeta(image)).Match(log)
}

// neverServed reports whether a component with a changed manifest runs, but has long been refusing
// connections or saying that it does not work. etcd does both while it loads a large database.
func (t *inspector) neverServed(ctx context.Context, component string) bool {
	if component == roster.Etcd || len(t.changesOf(ctx, component)) == 0 {
		return false
	}
	list, _ := t.containers(ctx, component)
	if len(list) == 0 || list[0].State != cri.Running || t.Now().Sub(list[0].CreatedAt) < provenAge {
		return false
	}
	file, _ := t.Host.Stat(ctx, manifest(component))
	err := t.doesItsJob(ctx, component)
	return err != nil && !os.IsTimeout(err) && list[0].CreatedAt.After(file.Changed)
}

// restartComponent replaces a component's pod, which ends the kubelet's back-off. An API server that
// works stays, because it follows its files, and so does an etcd that runs.
func (t *Task) restartComponent(ctx context.Context, component string) error {
	list, err := t.containers(ctx, component)
	if err != nil {
		return err
	}
	running := len(list) > 0 && list[0].State == cri.Running
	// A container that this run has started may have read only some of the repaired files.
	fresh := running && t.startedAfterMark(ctx, component, list[0])
	stays := fresh || running && (component == roster.Etcd || component == roster.APIServer && t.confirmHealthy(ctx, component))
	if !stays {
		err = t.staticPods().Recreate(ctx, component, 5*time.Second)
	}
	if err := t.clearOutdatedAfter(ctx, component, err); err != nil {
		return err
	}
	return t.awaitComponent(ctx, component)
}

func (t *inspector) startedAfterMark(ctx context.Context, component string, c cri.Container) bool {
	mark, err := t.Host.Stat(ctx, outdatedDir+"/"+component)
	return err == nil && c.CreatedAt.After(mark.Changed.Add(100*time.Millisecond))
}

// confirmHealthy gives a busy component the time to answer.
func (t *inspector) confirmHealthy(ctx context.Context, component string) bool {
	return wait.For(ctx, wait.Busy, wait.Condition{What: component + " reports its health", Check: func(ctx context.Context) (bool, string, error) {
		return t.healthy(ctx, component), "", nil
	}}) == nil
}

// awaitComponent returns nil once a component works, or has only to wait for another one.
func (t *Task) awaitComponent(ctx context.Context, component string) error {
	steady := componentSteady
	if component == roster.Etcd {
		steady = etcdSteady
		if err := t.releaseKubelet(ctx); err != nil {
			return err
		}
	}
	// With a manifest that has never been seen working, staying up is not enough.
	began, mustProve := time.Now(), component != roster.Etcd && len(t.changesOf(ctx, component)) > 0
	return wait.For(ctx, componentLimit, wait.Condition{
		What: component + " works",
		Check: func(ctx context.Context) (bool, string, error) {
			list, _ := t.containers(ctx, component)
			running := len(list) > 0 && list[0].State == cri.Running
			if running && !mustProve && (t.Now().Sub(list[0].CreatedAt) > steady || t.healthy(ctx, component)) {
				return true, "", nil
			}
			if mustProve && t.doesItsJob(ctx, component) == nil {
				return true, "", nil
			}
			if t.waitsForOther(ctx, component) {
				return true, "", nil
			}
			if dead := t.crashed(ctx, component); dead != nil && !running {
				return false, "", fmt.Errorf("%s has exited again, with code %d", component, dead.ExitCode)
			}
			if mustProve && t.neverServed(ctx, component) {
				return false, "", errors.New("the health check of " + component + " does not pass")
			}
			if time.Since(began) > stallLimit && t.neverStarted(ctx, component) {
				return false, "", errors.New("the kubelet creates no container for " + component)
			}
			return false, "", nil
		},
	})
}

// settle waits for the components that the remedies so far should have brought up.
func (t *Task) settle(ctx context.Context, o workflow.Options, left findings) {
	cannotStart := func(f *finding) bool { return f.Kind == nodeinfo.KindAddress }
	if left.explain(nodeinfo.AnyPod) || len(t.components()) == 0 || slices.ContainsFunc(left, cannotStart) {
		return
	}
	_ = t.run(ctx, o, "wait", "wait for the static pods", func(ctx context.Context) error {
		for _, component := range t.components() {
			given := slices.ContainsFunc(left, func(f *finding) bool { return f.Thing == component })
			if !given && !left.explain(component) && t.pod(ctx, component) != nil {
				_ = t.awaitComponent(ctx, component) // the next examination has the cause
			}
		}
		if len(left) == 0 && t.kubeletBacksOff(ctx) {
			return t.restartService(ctx, config.KubeletUnit)
		}
		return nil
	})
}

// kubeletBacksOff reports whether the kubelet has long been without the API server that this run has
// brought back, and would start again with the same files. Its watches pause for up to a minute.
func (t *Task) kubeletBacksOff(ctx context.Context) bool {
	list, _ := t.containers(ctx, roster.APIServer)
	kubelet, err := t.Host.Services().Status(ctx, config.KubeletUnit)
	if err != nil || kubelet.Started.IsZero() || len(list) == 0 || list[0].CreatedAt.Before(t.began) {
		return false
	}
	_, written := t.describe(ctx, config.KubeletUnit, record{})
	return list[0].CreatedAt.Sub(kubelet.Started) > stallLimit && written.Before(kubelet.Started) &&
		t.outdatedBy(ctx, config.KubeletUnit) == "" && t.healthy(ctx, roster.APIServer)
}

// writeManifest also removes a pod that does not work. It restarts the kubelet only if that does not follow the
// file: one that starts while its API server is down stops no static pod, so it would then ignore a correction
// by hand, too (kubernetes v1.37, pkg/kubelet, deletePod).
func (t *Task) writeManifest(ctx context.Context, component string, c host.Content) error {
	write := func() error { return t.Host.WriteFile(ctx, c.Path, c.Data, 0o600) }
	if err := t.clearOutdated(ctx, component); err != nil { // the kubelet follows a manifest
		return err
	}
	pods, err := t.staticPods().Pods(ctx, component)
	pod := &corev1.Pod{}
	if err != nil || len(pods) == 0 || yaml.Unmarshal(c.Data, pod) != nil || len(pod.Spec.Containers) == 0 {
		return write()
	}
	carriesAPI := component == roster.Etcd || component == roster.APIServer
	if t.crashed(ctx, component) == nil && t.passesStartupProbe(ctx, pod) {
		if carriesAPI && t.MoveAddress != nil { // the kubelet is about to replace a pod that works
			if err := t.MoveAddress(ctx); err != nil {
				return err
			}
		}
		return write()
	}
	if !carriesAPI || !t.kubeletFollows(ctx, c.Path) {
		return t.staticPods().ReplaceOffline(ctx, component, true, write)
	}
	previous := parsePod([]byte(t.text(ctx, c.Path)))
	if err := write(); err != nil {
		return err
	}
	if equality.Semantic.DeepEqual(previous, pod) { // the kubelet sees no change, and would leave the pod in its back-off
		return t.staticPods().End(ctx, time.Second, pods...)
	}
	if t.awaitSuccessor(ctx, component, pods) != nil && ctx.Err() == nil {
		return t.staticPods().ReplaceOffline(ctx, component, true, func() error { return nil })
	}
	return context.Cause(ctx)
}

// kubeletFollows reports whether the kubelet has run since before the last change of a manifest that it can read,
// and so may have reached its API server.
func (t *inspector) kubeletFollows(ctx context.Context, file string) bool {
	kubelet, err := t.Host.Services().Status(ctx, config.KubeletUnit)
	info, missing := t.Host.Stat(ctx, file)
	runs := err == nil && kubelet.Active && !kubelet.Started.IsZero()
	return runs && missing == nil && kubelet.Started.Before(info.Changed) && parsePod([]byte(t.text(ctx, file))) != nil
}

// awaitSuccessor returns nil once the kubelet has made a pod of a component's new manifest.
func (t *Task) awaitSuccessor(ctx context.Context, component string, before []cri.Sandbox) error {
	if component == roster.Etcd {
		_ = t.releaseKubelet(ctx) // without that, the wait only ends later
	}
	newest := slices.MaxFunc(before, func(a, b cri.Sandbox) int { return a.CreatedAt.Compare(b.CreatedAt) })
	isSuccessor := func(s cri.Sandbox) bool {
		return s.PodUID != newest.PodUID && !slices.ContainsFunc(before, func(old cri.Sandbox) bool { return old.ID == s.ID })
	}
	_ = t.staticPods().End(ctx, time.Second, before...) // the kubelet would give a hanging one its whole grace period
	return wait.For(ctx, followLimit, wait.Condition{
		What: "the kubelet follows the manifest of " + component,
		Check: func(ctx context.Context) (bool, string, error) {
			pods, _ := t.staticPods().Pods(ctx, component)
			return slices.ContainsFunc(pods, isSuccessor), "", nil
		},
	})
}
