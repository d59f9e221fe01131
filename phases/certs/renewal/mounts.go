package renewal

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/controlplane/roster"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/lb/kubevip"
	"github.com/hactl/hactl/internal/node/kubeletconf"
	"github.com/hactl/hactl/internal/node/staticpods"
	"github.com/hactl/hactl/internal/port/cri"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/wait"
	"github.com/hactl/hactl/internal/workflow"
)

// mountGrace is how long a container with an old file may take to exit.
const mountGrace = 10 * time.Second

// MountsPhase restarts containers that mount a renewed file by itself: such a mount keeps the old
// file. It warns of those that are not safe to restart.
func MountsPhase() workflow.Phase[Task] {
	return workflow.Phase[Task]{
		Name: "mounts", Title: "restart other pods that mount a renewed file", Hidden: true, Skip: (*Task).nothing,
		Apply: func(ctx context.Context, t *Task) error {
			var stale error
			for _, pod := range t.otherPods(ctx) {
				for _, c := range pod.Spec.Containers {
					switch err := t.refreshMounts(ctx, &pod, c); {
					case errors.Is(err, kubevip.ErrOldKubeconfig):
						stale = err
					case err != nil:
						return err
					}
				}
			}
			return stale
		},
	}
}

// RestartMounters is MountsPhase for files that were replaced outside a renewal. It returns the
// pods that it has restarted. The old files will stop working, so a kube-vip that keeps one is an error
// that wraps kubevip.ErrOldKubeconfig.
func RestartMounters(ctx context.Context, h host.Host, running Running, files []string) ([]string, error) {
	t := &Task{Host: h, Running: running, served: true, revokes: true}
	for _, file := range files {
		t.plans = append(t.plans, &plan{old: credential{file: file}})
	}
	err := MountsPhase().Apply(ctx, t)
	return t.outcome.Restarted, err
}

// otherPods returns this node's pods apart from the control plane. Static pods come from their
// manifests, so that they are known without an API server.
func (t *Task) otherPods(ctx context.Context) (pods []corev1.Pod) {
	dir := kubeletconf.Read(ctx, t.Host).ManifestsDir()
	info, _ := t.Host.Stat(ctx, dir)
	for _, name := range info.Names {
		var pod corev1.Pod
		data, err := t.Host.ReadFile(ctx, path.Join(dir, name))
		if err != nil || name[0] == '.' || yaml.Unmarshal(data, &pod) != nil || slices.Contains(staticpods.Components(), pod.Name) {
			continue
		}
		pod.Namespace, pod.Name = cmp.Or(pod.Namespace, metav1.NamespaceDefault), pod.Name+"-"+t.Running.Node
		pod.OwnerReferences = []metav1.OwnerReference{{Kind: "Node"}} // as in its mirror pod
		pods = append(pods, pod)
	}
	if t.Down() != "" {
		return pods
	}
	sandboxes, failed := t.Running.Restarter.Runtime.Sandboxes(ctx)
	for _, s := range slices.DeleteFunc(sandboxes, func(s cri.Sandbox) bool { return !s.Ready }) {
		pod := corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: s.Namespace, Name: s.Pod}}
		err := t.Running.API.Get(ctx, &pod)
		if err != nil && !apierrors.IsNotFound(err) {
			failed = err
			break
		}
		if err == nil && pod.Annotations[corev1.MirrorPodAnnotationKey] == "" {
			pods = append(pods, pod)
		}
	}
	if failed != nil {
		workflow.Warn(ctx, "could not look for pods that mount a renewed file: "+failed.Error())
	}
	return pods
}

// renewedMount returns a renewed file that the container mounts by itself, "" if there is none.
func (t *Task) renewedMount(pod *corev1.Pod, c corev1.Container) string {
	for _, m := range c.VolumeMounts {
		for _, v := range pod.Spec.Volumes {
			if v.Name != m.Name || v.HostPath == nil {
				continue
			}
			file := path.Join(v.HostPath.Path, m.SubPath)
			if slices.ContainsFunc(t.plans, func(p *plan) bool { return p.skip == "" && slices.Contains(p.old.files(), file) }) {
				return file
			}
		}
	}
	return ""
}

// whyNotRestart returns "" for a node agent that the kubelet is certain to start again.
func (t *Task) whyNotRestart(ctx context.Context, pod *corev1.Pod, c corev1.Container) string {
	agent := func(o metav1.OwnerReference) bool { return o.Kind == "Node" || o.Kind == "DaemonSet" }
	latest := cmp.Or(roster.Tag(c.Image), "latest") == "latest"
	switch {
	case t.Down() != "":
		return t.Down()
	case !slices.ContainsFunc(pod.OwnerReferences, agent):
		return "it is neither static nor part of a DaemonSet"
	case cmp.Or(pod.Spec.RestartPolicy, corev1.RestartPolicyAlways) != corev1.RestartPolicyAlways, c.RestartPolicy != nil:
		return "its restartPolicy may keep it from starting again"
	}
	pullsAlways := c.ImagePullPolicy == corev1.PullAlways || c.ImagePullPolicy == "" && latest
	if pullsAlways && !t.canPull(ctx, c.Image) {
		return "it starts only if its registry answers, and hactl could not pull its image"
	}
	if there, _ := t.Running.Restarter.Runtime.ImageExists(ctx, c.Image); !there {
		return "its image is no longer on this node"
	}
	if kubelet, _ := t.Host.Services().Status(ctx, config.KubeletUnit); !kubelet.Active {
		return "the kubelet does not run"
	}
	return ""
}

func (t *Task) canPull(ctx context.Context, image string) bool {
	ctx, cancel := context.WithTimeout(ctx, wait.Outage)
	defer cancel()
	return t.Running.Restarter.Runtime.PullImage(ctx, image) == nil
}

// hasNewFile reports whether a container has started since the file was replaced.
func (t *Task) hasNewFile(ctx context.Context, filter cri.Filter, file string) bool {
	if t.Down() != "" {
		return false
	}
	info, statErr := t.Host.Stat(ctx, file)
	list, _ := t.Running.Restarter.Runtime.Containers(ctx, filter) // without any, it is not known to have it
	return statErr == nil && len(list) > 0 && list[0].CreatedAt.After(info.Changed)
}

func (t *Task) refreshMounts(ctx context.Context, pod *corev1.Pod, c corev1.Container) error {
	file, name := t.renewedMount(pod, c), pod.Namespace+"/"+pod.Name
	filter := cri.Filter{Namespace: pod.Namespace, Pod: pod.Name, Name: c.Name}
	if file == "" || t.hasNewFile(ctx, filter, file) {
		return nil
	}
	if why := t.whyNotRestart(ctx, pod, c); why != "" {
		what := fmt.Sprintf("pod %q keeps the old %s, which it mounts as a single file, and was not restarted (%s)", name, file, why)
		restart := fmt.Sprintf("crictl stopp $(crictl pods -q --state ready --name %q)", "^"+pod.Name)
		if t.revokes && kubevip.Find(pod) != nil {
			return faults.CodeFailed.Fault(what, kubevip.ErrOldKubeconfig,
				"set imagePullPolicy: IfNotPresent in its manifest, or restart it yourself; then run the same command again",
				"or continue although this host may no longer hold the endpoint's address: --force")
		}
		workflow.Warn(ctx, what+"; to do that: "+restart)
		return nil
	}
	containers := t.Running.Restarter.Runtime
	before, err := containers.Containers(ctx, filter)
	if err != nil || len(before) == 0 || before[0].State != cri.Running {
		return err // the next one gets the new file
	}
	if err := containers.StopContainer(ctx, before[0].ID, mountGrace); err != nil {
		return fmt.Errorf("restart pod %s: %w", name, err)
	}
	t.outcome.Restarted = append(t.outcome.Restarted, name)
	return wait.For(ctx, upLimit, wait.Condition{What: "pod " + name + " runs again", Check: func(ctx context.Context) (bool, string, error) {
		now, err := containers.Containers(ctx, filter)
		return len(now) > 0 && now[0].ID != before[0].ID && now[0].State == cri.Running, "", err
	}})
}
