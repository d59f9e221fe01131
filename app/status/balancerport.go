package status

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/report"
	"github.com/hactl/hactl/phases/bootstrap/publish"
	"github.com/hactl/hactl/phases/health"
)

// balancerPortCheck names the pods on control planes that want a port of the load balancer there.
func (x *session) balancerPortCheck() check {
	var advice []string
	return check{
		readNodes: func(ctx context.Context, api kube.API, nodes []health.Node) (findings []faults.Finding) {
			findings, advice = portRivals(ctx, api, nodes, x.limit)
			return findings
		},
		report: func(_ context.Context, s *health.Status) { s.Advice = s.Advice.And(advice...) },
	}
}

// portRivals returns advice for pods in the hosts' network, which only fail themselves, and findings for pods with a
// hostPort, which get the API's connections. It leaves out what it cannot read.
func portRivals(ctx context.Context, api kube.API, nodes []health.Node, limit time.Duration) (findings []faults.Finding, advice []string) {
	c, err := publish.FetchCluster(ctx, api)
	if err != nil || publish.FetchOwn(ctx, api, limit, c) != nil || c.LoadBalancer == nil {
		return nil, nil
	}
	pods := controlPlanePods(ctx, api, nodes)
	current := c.ControlPlaneEndpoint.Port
	for _, port := range c.OtherPorts(current).With(current).Ports() {
		fix := "change the pod's port, or the port of controlPlaneEndpoint"
		if port != current && port != c.NextPort {
			fix = "the endpoint has left that port; when no client uses it any more, free it with --forget-old"
		}
		listening, diverting := wanting(pods, port, c.LoadBalancer)
		if len(listening) > 0 {
			advice = append(advice, fmt.Sprintf("these pods want port %d, which the load balancer of their control plane has: %s; %s",
				port, textfile.Foreign(report.Names(listening, report.Most)), fix))
		}
		if len(diverting) > 0 {
			findings = append(findings, faults.Finding{
				Code: faults.PortDiverted,
				What: fmt.Sprintf("these pods have the load balancer's port %d as a hostPort: %s",
					port, textfile.Foreign(report.Names(diverting, report.Most))),
				Why: "they get the API's connections while their control plane holds the virtual address",
				Fix: faults.Words(fix),
			})
		}
	}
	return findings, advice
}

// controlPlanePods returns the pods that have not ended on the control planes, by NAMESPACE/NAME.
func controlPlanePods(ctx context.Context, api kube.API, nodes []health.Node) map[string]corev1.Pod {
	pods := map[string]corev1.Pod{}
	for _, n := range nodes {
		if !n.ControlPlane() {
			continue
		}
		// With this version, the API server answers from its cache, which has an index of the nodes.
		data, err := api.Raw(ctx, "/api/v1/pods?resourceVersion=0&fieldSelector="+url.QueryEscape("spec.nodeName="+n.Name))
		var list corev1.PodList
		if err != nil || json.Unmarshal(data, &list) != nil {
			continue
		}
		for _, p := range list.Items {
			if p.Status.Phase != corev1.PodSucceeded && p.Status.Phase != corev1.PodFailed {
				pods[p.Namespace+"/"+p.Name] = p
			}
		}
	}
	return pods
}

// wanting returns the pods that declare a TCP port of their host: those that listen there themselves, and those
// to which the host forwards the port of the virtual address.
func wanting(pods map[string]corev1.Pod, port uint16, lb *config.LoadBalancer) (listening, diverting []string) {
	for _, name := range slices.Sorted(maps.Keys(pods)) {
		spec := pods[name].Spec
		isRival := func(p corev1.ContainerPort) bool {
			isTCP := p.Protocol == "" || p.Protocol == corev1.ProtocolTCP
			if spec.HostNetwork {
				return isTCP && p.ContainerPort == int32(port)
			}
			coversAddress := slices.Contains([]string{"", "0.0.0.0", "::", lb.VirtualIP.String()}, p.HostIP)
			return isTCP && p.HostPort == int32(port) && coversAddress
		}
		hasRival := func(c corev1.Container) bool { return slices.ContainsFunc(c.Ports, isRival) }
		switch {
		case !slices.ContainsFunc(slices.Concat(spec.InitContainers, spec.Containers), hasRival):
		case spec.HostNetwork:
			listening = append(listening, name)
		default:
			diverting = append(diverting, name)
		}
	}
	return listening, diverting
}
