package restart

import (
	"context"
	"net/url"
	"strings"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/node/staticpods"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/port/wait"
	"github.com/hactl/hactl/templates/staticpod"
)

// leads returns the identity with which this node's component may hold its Lease, "" if it does
// not. The identity has only the host name, which other machines may share, so certain says that
// the component itself has confirmed it.
func (r *Restarter) leads(ctx context.Context, api kube.API, component string) (identity string, certain bool) {
	l := leaseOf(ctx, api, component)
	if l == nil || !strings.HasPrefix(holderOf(l), r.Hostname+"_") {
		return "", true
	}
	if r.Metrics == nil {
		return holderOf(l), true
	}
	// See k8s.io/component-base v0.37, metrics/prometheus/clientgo/leaderelection.
	gauge := "\nleader_election_master_status{name=\"" + component + "\"} "
	metrics := r.metricsOf(ctx, component)
	if strings.Contains(metrics, gauge+"0\n") {
		return "", true
	}
	return holderOf(l), strings.Contains(metrics, gauge+"1\n")
}

func (r *Restarter) mayLead(ctx context.Context, api kube.API, component string) bool {
	identity, _ := r.leads(ctx, api, component)
	return identity != ""
}

// metricsOf returns those of a component of this node, "" if it gives none.
func (r *Restarter) metricsOf(ctx context.Context, component string) string {
	pod, err := staticpod.Read(ctx, r.Host, config.ManifestsDir, component)
	if err != nil {
		return ""
	}
	health, err := url.Parse(staticpods.HealthURL(pod))
	if err != nil || health.Host == "" {
		return ""
	}
	ctx, cancel := context.WithTimeout(ctx, wait.Prompt)
	defer cancel()
	text, err := r.Metrics(ctx, health.Host)
	if err != nil {
		return ""
	}
	return string(text)
}
