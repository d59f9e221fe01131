package check

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"path"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"

	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/kubeletconf"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/port/wait"
	"github.com/hactl/hactl/internal/workflow"
)

// StaticPodPhases check a worker by itself. Its kubelet may not create pods through the API, so the
// test pod is a static one, and its peers are the pods of cluster DNS.
func StaticPodPhases() []workflow.Phase[Task] {
	probing := ProbePhase()
	probing.Apply = probeAlone
	return []workflow.Phase[Task]{
		{Name: "start", Title: "start a test pod on this node", Apply: startStatic, Undo: removeStatic},
		probing,
		{Name: "finish", Title: "remove the test pod", Apply: removeStatic},
	}
}

func (t *Task) manifest(ctx context.Context) string {
	return path.Join(kubeletconf.Read(ctx, t.Host).ManifestsDir(), t.Setup.ID+".yaml")
}

func startStatic(ctx context.Context, t *Task) error {
	// A repair checks several times, and must not find the pod of the check before.
	id := fmt.Sprint(namePrefix, t.PID, "-", strings.TrimPrefix(newID(), namePrefix))
	t.Setup = Setup{ID: id, Namespace: metav1.NamespaceSystem, Nodes: []string{t.Node}}
	s, kubelet := &t.Setup, kubeletconf.Read(ctx, t.Host)
	if conf, err := nodefiles.ReadKubeconfig(ctx, t.Host, kubelet.Kubeconfig); err == nil && conf.Cluster != nil {
		s.Endpoint = hostPort(conf.Cluster.Server)
	}
	api := &corev1.Service{ObjectMeta: metav1.ObjectMeta{Name: "kubernetes", Namespace: metav1.NamespaceDefault}}
	if err := kube.Patient(t.API, t.patience()).Get(ctx, api); err != nil {
		return faults.CodeFailed.Fault("cannot read the cluster as this node's kubelet", err).With(
			faults.AnyControlPlane.Look("on a control plane", "hactl status"))
	}
	s.APIService = addressOf(api, servicePort)
	for _, kind := range []Kind{Service, Kubelet, APIToPod} {
		s.Paths = append(s.Paths, Path{Kind: kind, From: t.Node}.with(Unchecked, workerCannot))
	}
	started := Path{Kind: PodStart, From: t.Node}
	if kubelet.StaticPodPath == "" {
		s.Paths = append(s.Paths, started.with(Unchecked, "the kubelet runs no static pods; "+workerCannot))
		return nil
	}
	remind, err := t.writeManifest(ctx, kubelet.StaticPodPath)
	if err != nil {
		return err
	}
	name := s.ID + "-" + t.Node
	runs := func(ctx context.Context) bool {
		_, err := t.process(ctx, name)
		return err == nil
	}
	err = wait.For(ctx, t.Limit, wait.Condition{What: "the test pod runs", Peek: runs, Check: func(ctx context.Context) (bool, string, error) {
		if !runs(ctx) {
			return false, "", remind(ctx)
		}
		return true, "", nil
	}})
	if _, late := errors.AsType[*wait.TimeoutError](err); late {
		s.Paths = append(s.Paths, started.with(Broken, cmp.Or(t.kubeletError(ctx, name), fmt.Sprintf("it does not run after %s", t.Limit))))
		s.Causes = t.failingAgents(ctx)
		return nil
	}
	s.Paths, s.Pods = append(s.Paths, started.with(Works, "")), []Target{{Node: t.Node, Pod: name}}
	return err
}

const workerCannot = "only a control plane can try this: hactl check"

// watchRetry is how often a kubelet tries to watch a directory of manifests that does not exist. It
// finds the files from before the watch only at its next listing, up to 20 s later (kubernetes v1.37,
// pkg/kubelet/config/file_linux.go).
const watchRetry = time.Second

// writeManifest returns a function to call while the pod does not run. That writes the file again if
// the kubelet may have missed it.
func (t *Task) writeManifest(ctx context.Context, dir string) (remind func(context.Context) error, _ error) {
	listing, missing := t.Host.Stat(ctx, dir)
	for _, name := range listing.Names {
		id, ours := strings.CutPrefix(strings.TrimSuffix(name, ".yaml"), namePrefix)
		if process, _, _ := strings.Cut(id, "-"); ours && t.hasEnded(ctx, process) {
			_ = t.Host.Remove(ctx, path.Join(dir, name)) // the write below reports what is wrong with the directory
		}
	}
	pod := &corev1.Pod{
		TypeMeta:   metav1.TypeMeta{APIVersion: "v1", Kind: "Pod"},
		ObjectMeta: t.Setup.meta(t.Setup.ID), Spec: pauseSpec(cmp.Or(t.Image, t.ClusterImage)),
	}
	data, err := yaml.Marshal(pod)
	if err != nil {
		return nil, err
	}
	// If hactl is killed, systemd removes the file; without systemd, the next check does.
	_, _ = t.Host.Exec(ctx, "systemd-run", "--quiet", "--collect", "--unit", t.Setup.ID, "--timer-property", "AccuracySec=1s",
		fmt.Sprintf("--on-active=%.0f", t.lifetime(1).Seconds()), "rm", "-f", t.manifest(ctx))
	var written time.Time
	write := func(ctx context.Context) error {
		written = time.Now()
		return t.Host.WriteFile(ctx, t.manifest(ctx), data, 0o600)
	}
	return func(ctx context.Context) error {
		if missing == nil || time.Since(written) < watchRetry {
			return nil
		}
		return write(ctx)
	}, write(ctx)
}

func removeStatic(ctx context.Context, t *Task) error {
	if err := t.Host.Remove(ctx, t.manifest(ctx)); err != nil {
		return err
	}
	_, _ = t.Host.Exec(ctx, "systemctl", "stop", t.Setup.ID+".timer") // otherwise it finds nothing to remove
	return nil
}

// kubeletError returns the kubelet's last complaint about a pod. A kubelet may not read events.
func (t *Task) kubeletError(ctx context.Context, pod string) string {
	log, _ := t.Host.Probe(ctx, "journalctl", "--unit", "kubelet", "--lines", "300", "--output", "cat", "--no-pager")
	for _, line := range slices.Backward(strings.Split(string(log), "\n")) {
		if _, why, found := strings.Cut(line, ` err="`); found && strings.Contains(line, pod) {
			return textfile.Foreign(lastCause(strings.ReplaceAll(why, `\`, "")))
		}
	}
	return ""
}

// probeAlone starts again if the peers have changed meanwhile, as DNS pods do while nodes join.
func probeAlone(ctx context.Context, t *Task) error {
	own := slices.Clip(t.Setup.Pods)
	peers, known := t.dnsPods(ctx)
	for {
		t.Setup.NoDNS = ""
		if known && len(peers) == 0 {
			t.Setup.NoDNS = "no pod of cluster DNS is ready, on any node"
		}
		t.Setup.Pods = append(own, slices.DeleteFunc(slices.Clone(peers), func(p Target) bool { return p.Node == t.Node })...)
		if err := probe(ctx, t); err != nil {
			return err
		}
		if len(t.Setup.Pods) == len(own) {
			t.Seen.Paths = append(t.Seen.Paths, Path{Kind: PodToPod, From: t.Node}.with(Unchecked, workerCannot))
		}
		if !slices.ContainsFunc(t.Seen.Paths, func(p Path) bool { return p.State == Broken }) {
			return nil
		}
		before := peers
		if peers, known = t.dnsPods(ctx); !known || slices.EqualFunc(before, peers, func(a, b Target) bool { return a.Pod == b.Pod }) {
			t.Seen.Causes = append(t.Seen.Causes, t.failingAgents(ctx)...)
			return nil
		}
	}
}

// dnsPods reads the Endpoints of cluster DNS, the only pods of other nodes that a kubelet may learn of.
func (t *Task) dnsPods(ctx context.Context) (pods []Target, known bool) {
	var endpoints struct {
		Subsets []struct {
			Addresses []struct {
				IP, NodeName string
				TargetRef    corev1.ObjectReference
			}
		}
	}
	data, err := t.API.Raw(ctx, "/api/v1/namespaces/kube-system/endpoints/"+dnsName)
	if err != nil || json.Unmarshal(data, &endpoints) != nil {
		return nil, false
	}
	for _, subset := range endpoints.Subsets {
		for _, a := range subset.Addresses[:min(len(subset.Addresses), neighbors)] {
			pods = append(pods, Target{Node: a.NodeName, Pod: a.TargetRef.Name, Addresses: parseAddresses(a.IP)})
		}
	}
	return pods, true
}

// podsOf lists the pods of one node, which its kubelet may do too.
func podsOf(ctx context.Context, api kube.API, node string) ([]corev1.Pod, error) {
	var list corev1.PodList
	data, err := api.Raw(ctx, "/api/v1/pods?"+url.Values{"fieldSelector": {"spec.nodeName=" + node}}.Encode())
	if err == nil {
		err = json.Unmarshal(data, &list)
	}
	return list.Items, err
}

// failingAgents returns the pods of the network on this node that do not work.
func (t *Task) failingAgents(ctx context.Context) (causes []Cause) {
	pods, _ := podsOf(ctx, t.API, t.Node) // causes are only hints
	for _, p := range pods {
		if isNetworkAgent(p.Namespace, p.Labels, p.Spec) && !ready(p) {
			causes = append(causes, agentCause(p).asSymptom())
		}
	}
	return causes
}
