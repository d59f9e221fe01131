package check

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/addons/webhooks"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/port/wait"
)

const (
	// mostWrites is how many objects are created or deleted at once.
	mostWrites = 16
	// peerLimit is how long the check waits for the pod of a peer, whose node may have just failed.
	peerLimit = 15 * time.Second
)

// starter is one run of phase start.
type starter struct {
	*Task
	// api repeats reads while no API server answers.
	api     kube.API
	cluster *survey
	owner   *batchv1.Job

	mu sync.Mutex
	// remote has the probes of the kubelets, by node.
	remote map[string][]remoteProbe
}

func start(ctx context.Context, t *Task) error {
	s := &starter{Task: t, api: kube.Patient(t.API, t.Limit), remote: map[string][]remoteProbe{}}
	t.Setup = Setup{ID: newID(), Namespace: cmp.Or(t.Namespace, metav1.NamespaceSystem), Pods: []Target{}, Observation: Observation{Paths: []Path{}}}
	s.readForwarding(ctx)
	var err error
	if s.cluster, err = s.survey(ctx); err != nil {
		return err
	}
	if err := s.awaitProvider(ctx); err != nil {
		return err
	}
	nodes, err := s.chooseNodes()
	if err != nil {
		return err
	}
	t.removeAbandoned(ctx)
	if t.Setup.NoPodNetwork = s.lacksPodNetwork(ctx); t.Setup.NoPodNetwork {
		for _, n := range nodes {
			s.saw(Path{Kind: PodStart, From: n.Name}.with(Broken, "the node has no pod network"))
		}
		t.Setup.Causes = []Cause{Cause{Breaks: []Kind{PodStart}, What: "the cluster has no pod network"}.with(
			faults.AnyControlPlane.Run("install one; for flannel, on a control plane",
				"hactl init phase pod-network --pod-network flannel"),
		)}
		return nil
	}
	s.dropLapsedServers(ctx)
	var others sync.WaitGroup
	defer others.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	if !t.OwnNode {
		others.Go(func() { s.saw(s.schedule(ctx)) })
	}
	created, err := s.createAll(ctx, nodes)
	if !t.OwnNode && t.Setup.Service.IsValid() {
		others.Go(func() { s.saw(s.awaitBackends(ctx)...) })
	}
	if err == nil {
		err = s.awaitPods(ctx, created)
	}
	if err != nil {
		return err
	}
	others.Go(func() { s.saw(s.awaitRemoteProbes(ctx)...) })
	openPaths := s.chooseDenied(ctx)
	s.saw(s.tryFromServers(ctx)...)
	others.Wait()
	t.Setup.Causes = slices.Concat(t.Setup.Causes, webhookCauses(t.Setup.Paths), s.clusterCauses(ctx), openPaths)
	return context.Cause(ctx)
}

func (s *starter) saw(paths ...Path) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.Setup.Paths = append(s.Setup.Paths, paths...)
}

// create repeats the request while no API server answers. An attempt may have succeeded unheard.
func (s *starter) create(ctx context.Context, obj kube.Object) error {
	return kube.Retry(ctx, s.API, s.Limit, kube.Title(obj), func(ctx context.Context) error {
		err := s.API.Create(ctx, obj)
		if apierrors.IsAlreadyExists(err) {
			return s.API.Get(ctx, obj)
		}
		if deadWebhook(err) { // waiting would not mend it
			return errors.New(err.Error())
		}
		return err
	})
}

func deadWebhook(err error) bool {
	if err == nil {
		return false
	}
	_, found := webhooks.FailedWebhook(err.Error())
	return found
}

// webhookCauses returns a cause for each path whose test object a dead webhook has kept out. Neither
// the nodes nor the scheduler are at fault then.
func webhookCauses(paths []Path) (causes []Cause) {
	for _, p := range inState(paths, Broken) {
		name, found := webhooks.FailedWebhook(p.Detail)
		if !found {
			continue
		}
		what := fmt.Sprintf("the admission webhook %q does not answer, so the API accepts no test object", name)
		causes = append(causes, Cause{Breaks: []Kind{p.Kind}, What: what}.with(webhooks.FindWebhook()))
	}
	return causes
}

// refusal describes a path whose test object was not created. A cluster that refuses on purpose
// may work well; one that fails does not.
func refusal(p Path, err error) Path {
	var status apierrors.APIStatus
	if errors.As(err, &status) && status.Status().Code/100 == 4 {
		return p.with(Prevented, textfile.Foreign(cmp.Or(afterColon(status.Status().Message, "forbidden: "), err.Error())))
	}
	return p.with(Broken, textfile.Foreign(err.Error()))
}

// afterColon drops the name of the object from a message, so that those of many are equal.
func afterColon(message, marker string) string {
	if _, rest, found := strings.Cut(message, marker); found {
		return rest
	}
	return message
}

// createAll returns the nodes that have got a test pod.
func (s *starter) createAll(ctx context.Context, nodes []corev1.Node) (created []string, _ error) {
	s.owner = s.job(s.Setup.meta(s.Setup.ID), 0, pauseSpec(s.pauseImage(ctx, nil)))
	if err := s.create(ctx, s.owner); err != nil {
		for _, n := range nodes {
			s.saw(refusal(Path{Kind: PodStart, From: n.Name}, err))
		}
		return nil, context.Cause(ctx)
	}
	if !s.Setup.APIService.IsValid() || len(s.Setup.APIServers) == 0 {
		s.saw(Path{Kind: PodToAPI}.with(Broken, "Service default/kubernetes has no address, or no endpoints"))
	} else if err := s.createService(ctx); err != nil {
		s.saw(refusal(Path{Kind: Service}, err))
	}
	s.createPolicies(ctx)
	var group errgroup.Group
	group.SetLimit(mostWrites)
	for _, n := range nodes {
		group.Go(func() error {
			err := s.createPod(ctx, &n)
			if err != nil {
				s.saw(refusal(Path{Kind: PodStart, From: n.Name}, err))
				return nil
			}
			s.mu.Lock()
			defer s.mu.Unlock()
			created = append(created, n.Name)
			return nil
		})
	}
	_ = group.Wait()
	return created, context.Cause(ctx)
}

func (s *starter) job(meta metav1.ObjectMeta, pods int32, spec corev1.PodSpec) *batchv1.Job {
	if s.PID != 0 {
		meta.Annotations = map[string]string{processAnnotation: fmt.Sprint(s.Node, " ", s.PID)}
	}
	return expiringJob(meta, pods, spec, s.lifetime(len(s.cluster.nodes)))
}

func (s *starter) createService(ctx context.Context) error {
	service, slice := s.Setup.service(s.owner, s.cluster.servers)
	if err := s.create(ctx, service); err != nil {
		return err
	}
	if err := s.create(ctx, slice); err != nil {
		return err
	}
	s.Setup.Service = addressOf(service, servicePort)
	return nil
}

func (s *starter) createPod(ctx context.Context, n *corev1.Node) error {
	image := s.pauseImage(ctx, n)
	pod, probes := s.Setup.nodePod(s.owner, n.Name, image), s.remoteProbes(n.Name)
	for _, p := range probes {
		p.addTo(pod)
	}
	err := s.create(ctx, pod)
	if apierrors.IsForbidden(err) && len(probes) > 0 { // since v1.34, Pod Security refuses probes of other hosts
		probes, err = nil, s.create(ctx, s.Setup.nodePod(s.owner, n.Name, image))
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.remote[n.Name] = probes
	return err
}

// pauseImage returns the image that a node has. Its status lists only its largest images.
func (s *starter) pauseImage(ctx context.Context, n *corev1.Node) string {
	if s.Image != "" || n == nil {
		return cmp.Or(s.Image, s.ClusterImage)
	}
	full := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: n.Name}}
	_ = s.API.Get(ctx, full) // a list leaves the images out; without them, the cluster's counts
	var found []string
	for _, image := range full.Status.Images {
		found = append(found, slices.DeleteFunc(image.Names, func(name string) bool { return !strings.Contains(name, "/pause:") })...)
	}
	if len(found) == 0 || slices.Contains(found, s.ClusterImage) {
		return s.ClusterImage
	}
	return slices.Max(found)
}

// testPods returns the pods of the nodes, by node.
func (s *starter) testPods(ctx context.Context) (map[string]corev1.Pod, error) {
	var list corev1.PodList
	err := s.api.List(ctx, &list, s.Setup.Namespace, runLabel+"="+s.Setup.ID+",!"+batchv1.JobNameLabel)
	pods := map[string]corev1.Pod{}
	for _, p := range list.Items {
		pods[p.Spec.NodeName] = p
	}
	return pods, err
}

// awaitPods waits until each pod runs, or never will.
func (s *starter) awaitPods(ctx context.Context, nodes []string) error {
	slices.Sort(nodes)
	var pods map[string]corev1.Pod
	var mu sync.Mutex
	progress := ""
	var onlyPeers time.Time // since when the nodes of the check have their pods
	proxies := newProxyWatch(s.API)
	err := wait.For(ctx, s.Limit, wait.Condition{
		What: "the test pods run",
		Check: func(ctx context.Context) (bool, string, error) {
			listed, err := s.testPods(ctx)
			if err != nil {
				return false, "", err
			}
			pods = listed
			late := slices.DeleteFunc(slices.Clone(nodes), func(n string) bool { return settled(pods[n]) })
			proxies.search(ctx)
			mu.Lock()
			defer mu.Unlock()
			progress = fmt.Sprintf("%d of %d", len(nodes)-len(late), len(nodes))
			if slices.ContainsFunc(late, func(n string) bool { return slices.Contains(s.Setup.Nodes, n) }) || onlyPeers.IsZero() {
				onlyPeers = time.Now()
			}
			isOver := !slices.ContainsFunc(late, proxies.mayRecover) || time.Since(onlyPeers) > peerLimit
			return isOver, progress + proxies.status(late), nil
		},
		Progress: func(context.Context) string {
			mu.Lock()
			defer mu.Unlock()
			return progress
		},
	})
	if _, late := errors.AsType[*wait.TimeoutError](err); err != nil && (!late || pods == nil) {
		return err
	}
	s.Setup.Causes = append(s.Setup.Causes, proxies.causes(nodes)...)
	s.notePods(ctx, nodes, pods)
	return nil
}

// notePods records for each node whether its pod runs.
func (s *starter) notePods(ctx context.Context, nodes []string, pods map[string]corev1.Pod) {
	for _, node := range nodes {
		pod, path := pods[node], Path{Kind: PodStart, From: node}
		switch {
		case running(pod):
			s.Setup.Pods = append(s.Setup.Pods, Target{Node: node, Pod: pod.Name, Addresses: podAddresses(pod)})
			s.saw(path.with(Works, ""))
		case lacksImage(pod):
			s.saw(path.with(Prevented, "the node cannot get the image "+textfile.Foreign(pod.Spec.Containers[0].Image)))
		default:
			s.saw(path.with(Broken, textfile.Foreign(s.whyNotRunning(ctx, pod))))
		}
	}
}

func settled(p corev1.Pod) bool { return running(p) || p.Status.Phase == corev1.PodFailed }

func running(p corev1.Pod) bool {
	return len(podAddresses(p)) > 0 && containerOf(p, mainContainer).State.Running != nil
}

func lacksImage(p corev1.Pod) bool {
	waiting := containerOf(p, mainContainer).State.Waiting
	return waiting != nil && strings.Contains(waiting.Reason, "Image")
}

func (s *starter) whyNotRunning(ctx context.Context, p corev1.Pod) string {
	if p.Name == "" {
		return "something has deleted the test pod"
	}
	if warning := lastWarning(ctx, s.API, &p, ""); warning != "" {
		return warning
	}
	if ended := containerOf(p, mainContainer).State.Terminated; ended != nil {
		return ended.Reason + " " + ended.Message
	}
	if len(p.Status.ContainerStatuses) == 0 && p.Status.Message == "" {
		return fmt.Sprintf("the kubelet has not taken up the pod within %s", s.Limit)
	}
	return cmp.Or(p.Status.Message, fmt.Sprintf("it does not run after %s", s.Limit))
}
