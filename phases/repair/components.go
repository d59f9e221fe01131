package repair

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/phases"
	"github.com/hactl/hactl/phases/port/cri"
	"github.com/hactl/hactl/phases/port/host"
	"github.com/hactl/hactl/phases/port/wait"
	"github.com/hactl/hactl/phases/shared/membership"
	"github.com/hactl/hactl/phases/shared/roster"
	"github.com/hactl/hactl/phases/shared/staticpods"
	"github.com/hactl/hactl/phases/shared/symptom"
	"github.com/hactl/hactl/templates/staticpod"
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
)

func (t *Task) staticPods() staticpods.Node {
	return staticpods.Node{Host: t.Host, Runtime: t.Runtime, Name: t.Name}
}

// containers returns those of a static pod, the newest first.
func (t *Task) containers(ctx context.Context, component string) ([]cri.Container, error) {
	ctx, cancel := context.WithTimeout(ctx, wait.Prompt)
	defer cancel()
	list, err := t.Runtime.Containers(ctx, cri.Filter{Namespace: metav1.NamespaceSystem, Name: component})
	return slices.DeleteFunc(list, func(c cri.Container) bool { return !strings.HasPrefix(c.Pod, component+"-") }), err
}

// healthy reports whether a component says that it works.
func (t *Task) healthy(ctx context.Context, component string) bool {
	pod := t.pod(ctx, component)
	return pod != nil && staticpods.HealthURL(pod) != "" && t.Healthy(ctx, staticpods.HealthURL(pod)) == nil
}

// crashed returns the container of a component that has failed more than once, or nil.
func (t *Task) crashed(ctx context.Context, component string) *cri.Container {
	list, _ := t.containers(ctx, component)
	if len(list) == 0 || list[0].State != cri.Exited || list[0].Attempt == 0 || list[0].ExitCode == 0 {
		return nil
	}
	return &list[0]
}

// waitsForOther reports whether a component fails only because one that it needs does not work.
func (t *Task) waitsForOther(ctx context.Context, component string) bool {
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
	if causes.explain(component) || causes.explain(AnyPod) || t.pod(ctx, component) == nil {
		return nil
	}
	restart := func(ctx context.Context) error { return t.restartComponent(ctx, component) }
	if t.isOutdated(ctx, component) {
		return t.found(nodeinfo.KindComponent, component, nodeinfo.Outdated, "its files were repaired").with(nodeinfo.Start, restart)
	}
	f := t.found(nodeinfo.KindComponent, component, nodeinfo.Failing)
	dead := t.crashed(ctx, component)
	switch {
	case dead != nil:
		lines := symptom.LastWords(ctx, t.Runtime, *dead)
		f.Evidence = append([]string{fmt.Sprintf("attempt %d exited with code %d", dead.Attempt+1, dead.ExitCode)}, quote(lines)...)
		f.orElse(symptom.Hints(lines)...).orElse("read its log there: crictl logs " + dead.ID)
	case t.stalled(ctx, component):
		f.Condition, f.Evidence = nodeinfo.Stopped, []string{"its container has exited, and the kubelet starts no other"}
		f.orElse("see why, there: journalctl -u kubelet | grep " + component)
	case t.neverStarted(ctx, component):
		f.Evidence = append([]string{"the kubelet creates no container for it"}, quote(symptom.Journal(ctx, t.Host, config.KubeletUnit))...)
		f.orElse("see why, there: journalctl -u kubelet | grep " + component)
	default:
		return nil
	}
	if t.waitsForOther(ctx, component) {
		return nil
	}
	f.with(nodeinfo.Start, restart)
	// An API server that cannot reach an external etcd would blame its manifest for that.
	if component != roster.APIServer || t.Member || t.Kine {
		f.with(nodeinfo.Write, func(ctx context.Context) error { return t.rewriteOnTrial(ctx, component, files, restart) })
	}
	if component == roster.Etcd && dead != nil { // as after its disk was rolled back
		f.with(nodeinfo.Rebuild, t.replaceMember)
	}
	return f
}

// stalled reports whether the first container of a component has exited long ago. The kubelet
// replaces that one without a back-off.
func (t *Task) stalled(ctx context.Context, component string) bool {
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
func (t *Task) neverStarted(ctx context.Context, component string) bool {
	list, err := t.containers(ctx, component)
	if err != nil || len(list) > 0 {
		return false
	}
	info, err := t.Host.Stat(ctx, manifest(component))
	kubelet, unknown := t.Host.Services().Status(ctx, config.KubeletUnit)
	old := func(since time.Time) bool { return !since.IsZero() && t.Now().Sub(since) > componentLimit }
	return err == nil && unknown == nil && old(info.Changed) && old(kubelet.Started) && !t.healthy(ctx, component)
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

func (t *Task) startedAfterMark(ctx context.Context, component string, c cri.Container) bool {
	mark, err := t.Host.Stat(ctx, outdatedDir+"/"+component)
	return err == nil && c.CreatedAt.After(mark.Changed.Add(100*time.Millisecond))
}

// confirmHealthy gives a busy component the time to answer.
func (t *Task) confirmHealthy(ctx context.Context, component string) bool {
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
	return wait.For(ctx, componentLimit, wait.Condition{
		What: component + " works",
		Check: func(ctx context.Context) (bool, string, error) {
			list, _ := t.containers(ctx, component)
			running := len(list) > 0 && list[0].State == cri.Running
			if running && (t.Now().Sub(list[0].CreatedAt) > steady || t.healthy(ctx, component)) {
				return true, "", nil
			}
			if t.waitsForOther(ctx, component) {
				return true, "", nil
			}
			if dead := t.crashed(ctx, component); dead != nil {
				return false, "", fmt.Errorf("%s has exited again, with code %d", component, dead.ExitCode)
			}
			return false, "", nil
		},
	})
}

// settle waits for the components that the remedies so far should have brought up.
func (t *Task) settle(ctx context.Context, o phases.Options, left findings) {
	if left.explain(AnyPod) || len(t.components()) == 0 {
		return
	}
	_ = t.run(ctx, o, "wait", "wait for the static pods", func(ctx context.Context) error {
		for _, component := range t.components() {
			given := slices.ContainsFunc(left, func(f *finding) bool { return f.Thing == component })
			if !given && !left.explain(component) && t.pod(ctx, component) != nil {
				_ = t.awaitComponent(ctx, component) // the next examination has the cause
			}
		}
		return nil
	})
}

// writeManifest also removes a pod that does not work: a kubelet without its API server would wait
// for it, and start no new one.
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
	if url := staticpods.HealthURL(pod); url != "" && t.Healthy(ctx, url) == nil {
		return write()
	}
	return t.staticPods().ReplaceOffline(ctx, component, true, write)
}

// mayReplaceManifest reports whether a new manifest keeps the files and the data that the old one
// names. A flag with a path, such as that of an encryption key, is never just a mistake to undo.
func mayReplaceManifest(old, next []byte) bool {
	was, will := &corev1.Pod{}, &corev1.Pod{}
	if errors.Join(yaml.Unmarshal(old, was), yaml.Unmarshal(next, will)) != nil || incomplete(was)+incomplete(will) != "" {
		return false
	}
	if _, _, moves := membership.PodFlags(was).DataMoves(membership.PodFlags(will)); moves {
		return false
	}
	c := staticpod.Main(was)
	return !slices.ContainsFunc(slices.Concat(c.Command, c.Args), func(word string) bool {
		name, value, _ := strings.Cut(strings.TrimPrefix(word, "--"), "=")
		_, kept := staticpod.Flag(will, name)
		return strings.HasPrefix(word, "/") || strings.HasPrefix(value, "/") && !kept
	})
}
