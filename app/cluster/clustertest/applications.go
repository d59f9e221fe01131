package clustertest

import (
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/internal/node/drain"
	"github.com/hactl/hactl/internal/node/drain/draintest"
	"github.com/hactl/hactl/internal/nodeinfo"
)

// cordonAnnotation marks the cordons that hactl has set.
const cordonAnnotation = "hactl.io/cordoned"

// worldNodes shows the Nodes of a world to its applications.
type worldNodes struct{ *World }

func (w worldNodes) List() (list []draintest.Node) {
	for _, name := range slices.Sorted(maps.Keys(w.Nodes)) {
		n, m := w.Nodes[name], w.Machines[name]
		list = append(list, draintest.Node{
			Name: name, Labels: n.Labels, Annotations: n.annotations(), Taints: n.Taints, Cordoned: n.unschedulable(),
			Off: m.Off || m.Broken || m.Role == nodeinfo.None, CPU: cmp.Or(m.CPU, 4),
		})
	}
	return list
}

func (w worldNodes) Update(object *corev1.Node) { w.node(object.Name).Drained = drain.Pending(object) }

func (n *Node) unschedulable() bool { return n.Drained || n.Cordoned }

func (n *Node) annotations() map[string]string {
	all := map[string]string{}
	maps.Copy(all, n.Annotations)
	if n.Drained {
		all[cordonAnnotation] = "true"
	}
	return all
}

// withApplications runs hactl's own code for drains, while other commands go on.
func (p *process) withApplications(do func(context.Context, draintest.API, time.Duration) error) error {
	if !p.serves(p.m) {
		return refusal("the API does not answer", seeStatus)
	}
	limit := 5 * time.Minute
	if p.has("--drain-timeout") {
		limit, _ = time.ParseDuration(p.value("--drain-timeout"))
	}
	p.mu.Unlock()
	defer p.mu.Lock()
	return do(context.Background(), draintest.API{Cluster: p.Applications}, limit)
}

func (p *process) drain() error {
	firstFlag := slices.IndexFunc(p.argv, func(word string) bool { return strings.HasPrefix(word, "--") })
	if firstFlag < 0 {
		firstFlag = len(p.argv)
	}
	nodes, leaving := p.argv[3:firstFlag], p.values("--leaving")
	return p.withApplications(func(ctx context.Context, api draintest.API, limit time.Duration) error {
		if p.has("--dry-run") {
			forecast, err := drain.Forecast(ctx, api, nodes, leaving, p.consent())
			p.result = encode(forecast)
			return err
		}
		n := drain.Node{API: api, Name: nodes[0], Limit: limit, Consent: p.consent(), Remember: p.has("--remember")}
		return n.EvictBeforeRemoval(ctx, leaving)
	})
}

func (p *process) consent() drain.Consent {
	c := drain.Consent{AllowDisruption: p.has("--allow-disruption"), EvictUnmanaged: p.has("--evict-unmanaged")}
	if p.has("--except") {
		c.Exceptions = p.value("--except")
	}
	return c
}

func (p *process) awaitWorkloads() error {
	return p.withApplications(func(ctx context.Context, api draintest.API, limit time.Duration) error {
		if !p.has("-") {
			return drain.AwaitRemembered(ctx, api, limit, p.consent())
		}
		var before nodeinfo.DrainForecast
		if err := json.Unmarshal(p.stdin, &before); err != nil {
			return err
		}
		return drain.Await(ctx, api, limit, before, p.consent())
	})
}

func (w *World) awaited() (nodes []string) {
	for _, cm := range w.Applications.ConfigMaps {
		var d nodeinfo.Drain
		_ = json.Unmarshal([]byte(cm.Data["drain"]), &d) // only drains write these
		nodes = append(nodes, d.Node)
	}
	return nodes
}
