package check

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/port/wait"
)

// remoteProbes returns what the kubelet of a node tries, because hactl will not run there.
func (s *starter) remoteProbes(node string) (list []remoteProbe) {
	if slices.Contains(s.Probed, node) || !slices.Contains(s.Setup.Nodes, node) {
		return nil
	}
	if s.Setup.Endpoint != "" {
		list = append(list, remoteProbe{mainContainer, Endpoint, s.Setup.Endpoint})
	}
	if s.Setup.Service.IsValid() {
		list = append(list, remoteProbe{serviceContainer, NodeToService, s.Setup.Service.String()})
	}
	if s.cluster.dns.IsValid() {
		list = append(list, remoteProbe{"dns", NodeToService, s.cluster.dns.String()})
	}
	return list
}

// serviceContainer has the probe of the new Service.
const serviceContainer = "service"

// awaitRemoteProbes waits until each probe has succeeded once.
func (s *starter) awaitRemoteProbes(ctx context.Context) (paths []Path) {
	type probeOn struct{ node, container string }
	passed := map[probeOn]bool{}
	var pods map[string]corev1.Pod
	onlyService := false // all other probes have succeeded
	tried := wait.Condition{
		What: "the kubelets have tried their paths",
		Check: func(ctx context.Context) (all bool, _ string, _ error) {
			listed, err := s.testPods(ctx)
			if err != nil {
				return false, "", err
			}
			pods, all, onlyService = listed, true, true
			for _, target := range s.Setup.Pods {
				for _, p := range s.remote[target.Node] {
					key := probeOn{target.Node, p.container}
					passed[key] = passed[key] || containerOf(pods[target.Node], p.container).Ready
					all = all && passed[key]
					onlyService = onlyService && (passed[key] || p.container == serviceContainer)
				}
			}
			return all, "", nil
		},
	}
	err := wait.For(ctx, s.patience(), tried)
	_, isLate := errors.AsType[*wait.TimeoutError](err)
	if left := s.catchUp() - s.patience(); isLate && onlyService && left > 0 {
		err = wait.For(ctx, left, tried)
	}
	for _, target := range s.Setup.Pods {
		for _, p := range s.remote[target.Node] {
			path, pod := Path{Kind: p.kind, From: target.Node}, pods[target.Node]
			switch {
			case passed[probeOn{target.Node, p.container}]:
				path = path.with(Works, "")
			case containerOf(pod, p.container).State.Running == nil:
				path = path.with(Prevented, textfile.Foreign(fmt.Sprint("the kubelet has not tried it: ", err)))
			default:
				path = path.with(Broken, textfile.Foreign("the kubelet's connection to "+p.address+" fails: "+
					afterColon(lastWarning(ctx, s.API, &pod, p.container), p.address+": ")))
			}
			paths = append(paths, path)
		}
	}
	return paths
}

// tryFromServers has each API server fetch each pod's log, and connect to the pod.
func (s *starter) tryFromServers(ctx context.Context) []Path {
	servers, paths := s.reachableServers(ctx)
	var attempts []attempt
	for i, pod := range s.Setup.Pods {
		for j, server := range servers {
			if !slices.Contains(s.Setup.Nodes, pod.Node) && !slices.Contains(s.Setup.Nodes, server.node) {
				continue
			}
			toKubelet := Path{Kind: Kubelet, From: server.node, To: pod.Node}
			if s.SkipKubelets {
				paths = append(paths, toKubelet.with(Unchecked, "it was left out with --skip-kubelets"))
			} else {
				attempts = append(attempts, attempt{toKubelet, func(ctx context.Context) error {
					if err := s.readLog(ctx, server.api, pod); err != nil || i%len(servers) != j {
						return err
					}
					return s.openExec(ctx, server.api, pod) // once for each pod, as it takes a connection
				}})
			}
			attempts = append(attempts, attempt{Path{Kind: APIToPod, From: server.node, To: pod.Node}, func(ctx context.Context) error {
				return s.proxyTo(ctx, server.api, pod)
			}})
		}
	}
	return append(paths, tryAll(ctx, s.patience(), attempts)...)
}

func (s *starter) podPath(pod Target) string {
	return "/api/v1/namespaces/" + s.Setup.Namespace + "/pods/" + pod.Pod
}

func (s *starter) readLog(ctx context.Context, api kube.API, pod Target) error {
	_, err := api.Raw(ctx, s.podPath(pod)+"/log?limitBytes=1&container="+mainContainer)
	if err != nil && failsInTLS(err.Error()) { // its URL could push the cause out of the line
		return errors.New(afterColon(err.Error(), `": `))
	}
	return through(err, "pods/log")
}

func (s *starter) openExec(ctx context.Context, api kube.API, pod Target) error {
	e, can := api.(executor)
	if !can {
		return &notTried{Unchecked, "this client cannot open the stream of exec"}
	}
	err := e.OpenExec(ctx, &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Name: pod.Pod, Namespace: s.Setup.Namespace}}, mainContainer)
	if err != nil && strings.Contains(err.Error(), "denied") { // policies against exec are common
		return &notTried{Unchecked, "logs work, but exec is not allowed: " + err.Error()}
	}
	return through(err, "pods/exec")
}

// proxyTo connects as an API server does for a webhook. Nothing listens in a pause pod, so its
// refusal is the answer.
func (s *starter) proxyTo(ctx context.Context, api kube.API, pod Target) error {
	const closedPort = 9
	_, err := api.Raw(ctx, fmt.Sprintf("%s:%d/proxy/", s.podPath(pod), closedPort))
	if err == nil {
		return errors.New("something other than the pod answers, such as a proxy")
	}
	if strings.Contains(err.Error(), netip.AddrPortFrom(pod.Addresses[0], closedPort).String()+": connect: connection refused") {
		return nil
	}
	return through(err, "pods/proxy")
}

// through explains the error of a request that an API server passes on.
func through(err error, resource string) error {
	switch {
	case apierrors.IsForbidden(err) && strings.Contains(err.Error(), `resource "`+resource+`"`):
		return &notTried{Prevented, "this user has no right to " + resource}
	case errors.Is(err, context.DeadlineExceeded):
		return errors.New("no answer")
	}
	return err
}
