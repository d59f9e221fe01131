package status

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/eviction"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/report"
	"github.com/hactl/hactl/phases/health"
)

const nodePressure faults.Symptom = "node-pressure"

// mostMeasured is how many kubelets one status asks for their file systems.
const mostMeasured = 20

// pressures has the command that shows what causes each condition under which a kubelet evicts pods.
var pressures = map[corev1.NodeConditionType]faults.Action{
	corev1.NodeDiskPressure:   faults.Here.Look("see which file system lacks space or inodes", "df --output=target,pcent,ipcent"),
	corev1.NodeMemoryPressure: faults.Here.Look("see what uses the memory", "ps -eo rss,comm --sort=-rss | head"),
	corev1.NodePIDPressure:    faults.Here.Look("see what has the most threads", "ps -eo nlwp,comm --sort=-nlwp | head"),
}

func (x *session) pressureCheck() check {
	var advice []faults.Action
	return check{
		readNodes: func(ctx context.Context, api kube.API, _ []health.Node) (findings []faults.Finding) {
			findings, advice = pressure(ctx, api, x.m.Now(), x.limit)
			return findings
		},
		report: func(_ context.Context, s *health.Status) { s.Advise(advice...) },
	}
}

// pressure returns a finding for each condition under which a kubelet evicts pods, and advice for the file systems
// that are about to cause one. It takes at most the limit, and leaves out what it cannot read.
func pressure(ctx context.Context, api kube.API, now time.Time, limit time.Duration) (findings []faults.Finding, advice []faults.Action) {
	var nodes corev1.NodeList
	if api.List(ctx, &nodes, "", "") != nil {
		return nil, nil
	}
	shortages := measure(ctx, api, toMeasure(nodes.Items, now), limit)
	for _, n := range nodes.Items {
		for _, c := range n.Status.Conditions {
			if isPressure(c) {
				findings = append(findings, pressureFinding(n.Name, c.Type, shortages[n.Name]))
			}
		}
		if has(n, corev1.NodeDiskPressure) {
			continue
		}
		for _, s := range shortages[n.Name] {
			advice = append(advice, faults.RunOn(n.Name, n.Name+": "+s.String()+"; to see what uses them, there", s.Command()))
		}
	}
	if len(findings) > report.Most {
		var rest []string
		for _, f := range findings[report.Most:] {
			rest = append(rest, f.Node)
		}
		rest = slices.Compact(rest)
		findings = append(findings[:report.Most], faults.Finding{
			Code: nodePressure, Affected: rest, What: "these nodes are under pressure, too: " + report.Names(rest, report.Most),
		}.With(faults.AnyControlPlane.Look("see their conditions", "kubectl describe nodes")))
	}
	return findings, advice
}

func isPressure(c corev1.NodeCondition) bool {
	_, evicts := pressures[c.Type]
	return evicts && c.Status == corev1.ConditionTrue
}

func has(n corev1.Node, condition corev1.NodeConditionType) bool {
	return slices.ContainsFunc(n.Status.Conditions, func(c corev1.NodeCondition) bool {
		return c.Type == condition && c.Status == corev1.ConditionTrue
	})
}

func pressureFinding(node string, condition corev1.NodeConditionType, shortages []eviction.Shortage) faults.Finding {
	f := faults.Finding{Code: nodePressure, Node: node, What: fmt.Sprintf("%s has %s, so its kubelet evicts pods and admits no new ones", node, condition)}
	if condition != corev1.NodeDiskPressure || len(shortages) == 0 {
		look := pressures[condition]
		return f.With(faults.LookOn(node, "on "+node+", "+look.Text, look.Command),
			faults.Say("if the shortage is over, wait: the kubelet keeps the condition for five minutes by default"))
	}
	var reasons []string
	for _, s := range shortages {
		reasons = append(reasons, s.String())
		f = f.With(faults.RunOn(node, "delete or move what is not needed; to see what uses them, on "+node, s.Command()))
	}
	f.Why = strings.Join(reasons, "\n")
	return f
}

// toMeasure returns the names of ready nodes, those with DiskPressure first. In a large cluster, the
// others take turns as time passes.
func toMeasure(nodes []corev1.Node, now time.Time) []string {
	var pressed, others []string
	for _, n := range nodes {
		switch {
		case !has(n, corev1.NodeReady):
		case has(n, corev1.NodeDiskPressure):
			pressed = append(pressed, n.Name)
		default:
			others = append(others, n.Name)
		}
	}
	first := int(now.Unix() % int64(max(len(others), 1)))
	names := slices.Concat(pressed, others[first:], others[:first])
	return names[:min(len(names), mostMeasured)]
}

// measure asks the running kubelets, because only they know which files and flags they have loaded.
func measure(ctx context.Context, api kube.API, nodes []string, limit time.Duration) map[string][]eviction.Shortage {
	ctx, cancel := context.WithTimeout(ctx, limit/2)
	defer cancel()
	var mu sync.Mutex
	var asking sync.WaitGroup
	shortages := map[string][]eviction.Shortage{}
	for _, node := range nodes {
		asking.Go(func() {
			thresholds, err := askKubelet[eviction.Configz](ctx, api, node, "configz")
			if err != nil {
				return
			}
			usage, err := askKubelet[eviction.Summary](ctx, api, node, "stats/summary")
			if err != nil {
				return
			}
			mu.Lock()
			defer mu.Unlock()
			shortages[node] = eviction.Shortages(thresholds, usage)
		})
	}
	asking.Wait()
	return shortages
}

func askKubelet[T eviction.Configz | eviction.Summary](ctx context.Context, api kube.API, node, path string) (answer T, err error) {
	data, err := api.Raw(ctx, "/api/v1/nodes/"+node+"/proxy/"+path)
	if err == nil {
		err = json.Unmarshal(data, &answer)
	}
	return answer, err
}
