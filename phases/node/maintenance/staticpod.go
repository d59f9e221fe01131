package maintenance

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	utilyaml "k8s.io/apimachinery/pkg/util/yaml"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/machine/crashlog"
	"github.com/hactl/hactl/internal/machine/replace"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/port/cri"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/port/wait"
	"github.com/hactl/hactl/internal/state"
)

const (
	// kubeletNotices is how long the kubelet may take to read a manifest; it looks every 20 s.
	kubeletNotices = 25 * time.Second
	// crashes is how often a container may exit before its pod counts as failed.
	crashes = 2
)

// manifest is a static pod of the user's, such as kube-vip, that gets new content.
type manifest struct {
	file string
	// next is nil for a manifest that was removed while its reload was unfinished.
	next []byte
	pod  *corev1.Pod
}

// runsAsPod reports whether this machine's kubelet runs a file as a static pod other than hactl's own.
func (t *Task) runsAsPod(ctx context.Context, file string) bool {
	name := path.Base(file)
	foreign := !strings.HasPrefix(name, ".") && !slices.Contains(nodefiles.ManifestNames(), name)
	if path.Dir(file) != config.ManifestsDir || !foreign || t.Unit != config.KubeletUnit {
		return false
	}
	s, err := t.Host.Services().Status(ctx, t.Unit)
	return err != nil || s.Active
}

// stageManifest returns nil if there is nothing to try. It pulls the images, so that a wrong one is
// found while the old pod still runs.
func (r *reload) stageManifest(ctx context.Context, t *Task, file string) (*manifest, error) {
	next, due, err := r.nextContent(ctx, t.Host, file)
	if err != nil {
		return nil, err
	}
	if !due {
		_, err := t.Host.Stat(ctx, file)
		return nil, err
	}
	m := &manifest{file: file, next: next}
	if next == nil {
		return m, nil
	}
	if m.pod, err = decodePod(m.next); err != nil {
		return nil, faults.CodeUsage.Fault(file+" would not be a static pod", err, "correct its new content")
	}
	return m, t.pullImages(ctx, m)
}

// decodePod reads a manifest as the kubelet does, which takes one that begins with a brace for JSON.
func decodePod(data []byte) (*corev1.Pod, error) {
	pod := &corev1.Pod{}
	data, err := utilyaml.ToJSON(data)
	if err == nil {
		err = json.Unmarshal(data, pod)
	}
	if err != nil {
		return nil, errors.New(textfile.Foreign(err.Error()))
	}
	if pod.Kind != "Pod" || pod.Name == "" || len(pod.Spec.Containers) == 0 {
		return nil, errors.New("it needs kind: Pod, a name and a container")
	}
	return pod, nil
}

func (t *Task) pullImages(ctx context.Context, m *manifest) error {
	ctx, cancel := context.WithTimeout(ctx, t.Limit)
	defer cancel()
	for _, c := range slices.Concat(m.pod.Spec.InitContainers, m.pod.Spec.Containers) {
		exists, err := t.Runtime.ImageExists(ctx, c.Image)
		if err == nil && !exists {
			err = t.Runtime.PullImage(ctx, c.Image)
		}
		if err != nil {
			return faults.CodePreflight.Fault("cannot get the image "+textfile.Foreign(c.Image)+" of "+m.file, err,
				"correct its name, or make it available to this host")
		}
	}
	return nil
}

// replaceManifest tries the new content, and brings the previous one back unless the pod runs and the
// endpoint works as well as before the first attempt.
func (r *reload) replaceManifest(ctx context.Context, t *Task, m *manifest) error {
	next := host.Content{Path: m.file, Data: m.next}
	works := state.Worked{Endpoint: t.Endpoint != nil && t.endpointWorks(ctx) == nil}
	previous, err := replace.Keep(ctx, t.Host, state.Reload, next, works)
	if err != nil {
		return err
	}
	needsEndpoint := t.Endpoint != nil && previous.Worked.Endpoint
	before, _ := decodePod(previous.Data) // nil if that was no pod
	inPlaceOf := func(old *corev1.Pod) func(context.Context, []host.Content) error {
		return func(ctx context.Context, files []host.Content) error {
			return r.tryManifest(ctx, t, files[0], old, needsEndpoint)
		}
	}
	return replace.Run(ctx, t.Host, replace.Change{
		Op: state.Reload, Files: []host.Content{next}, Works: previous.Worked,
		Use: inPlaceOf(before), UseAgain: inPlaceOf(m.pod), Back: "the previous " + m.file + " is back",
	})
}

// tryManifest writes a manifest, and waits for its pod and the endpoint. Old is the pod that it replaces, or nil.
func (r *reload) tryManifest(ctx context.Context, t *Task, content host.Content, old *corev1.Pod, needsEndpoint bool) error {
	var conditions []wait.Condition
	if pod, err := decodePod(content.Data); err == nil {
		trial, err := t.newPodTrial(ctx, pod, old)
		if err != nil {
			return err
		}
		conditions = append(conditions, wait.Condition{What: "the static pod " + pod.Name + " keeps running", Check: trial.check})
	}
	if needsEndpoint {
		conditions = append(conditions, t.steady("the endpoint works", noticed, t.endpointWorks))
	}
	if err := r.put(ctx, t.Host, content); err != nil {
		return fmt.Errorf("write %s: %w", content.Path, err)
	}
	for _, c := range conditions { // in this order, because the old pod may serve the endpoint until it ends
		if err := wait.For(ctx, t.Limit, c); err != nil {
			return err
		}
	}
	return nil
}

func (t *Task) endpointWorks(ctx context.Context) error {
	return kube.Probe(ctx, t.Endpoint, wait.Busy).Err
}

// podTrial watches the containers of a static pod after its manifest has been written.
type podTrial struct {
	*Task
	pod    *corev1.Pod
	filter cri.Filter
	// before are the containers from before that. They count only after oldCounts: a manifest that means
	// the same as the previous one restarts nothing.
	before    []cri.Container
	oldCounts time.Time

	// running are the IDs of the containers that have run since steadySince.
	running     []string
	steadySince time.Time
}

func (t *Task) newPodTrial(ctx context.Context, pod, old *corev1.Pod) (*podTrial, error) {
	node := t.Name
	if t.Pods != nil {
		node = t.Pods.Name
	}
	trial := &podTrial{Task: t, pod: pod, oldCounts: t.Now()}
	trial.filter = cri.Filter{Namespace: cmp.Or(pod.Namespace, metav1.NamespaceDefault), Pod: pod.Name + "-" + node}
	if old != nil && !equality.Semantic.DeepEqual(pod, old) {
		grace := *cmp.Or(old.Spec.TerminationGracePeriodSeconds, new(int64(corev1.DefaultTerminationGracePeriodSeconds)))
		trial.oldCounts = t.Now().Add(kubeletNotices + time.Duration(grace)*time.Second)
	}
	var err error
	trial.before, err = t.Runtime.Containers(ctx, trial.filter)
	return trial, err
}

func (p *podTrial) check(ctx context.Context) (bool, string, error) {
	containers, err := p.Runtime.Containers(ctx, p.filter)
	if err != nil {
		return false, textfile.Foreign(err.Error()), nil
	}
	var running []string
	for _, wanted := range p.pod.Spec.Containers {
		i := slices.IndexFunc(containers, func(c cri.Container) bool { return c.Name == wanted.Name }) // the newest
		if i < 0 {
			return false, "its container " + wanted.Name + " has not been created; see why: journalctl -u kubelet", nil
		}
		c := containers[i]
		isOld := slices.ContainsFunc(p.before, func(old cri.Container) bool { return old.ID == c.ID })
		switch {
		case isOld && (c.State != cri.Running || p.Now().Before(p.oldCounts)):
			return false, "the kubelet has not replaced it yet", nil
		case c.State == cri.Exited && c.Attempt+1 >= crashes:
			why := errors.New(crashlog.Tail(crashlog.LastWords(ctx, p.Runtime, c)))
			return false, "", faults.CodeFailed.Fault("the static pod "+p.pod.Name+" keeps exiting", why, "correct its manifest")
		case c.State != cri.Running:
			return false, "its container " + wanted.Name + " is " + string(c.State), nil
		}
		running = append(running, c.ID)
	}
	if !slices.Equal(running, p.running) {
		p.running, p.steadySince = running, p.Now()
	}
	return p.Now().Sub(p.steadySince) >= unitTrial, "", nil
}
