package restart

import (
	"context"
	"fmt"
	"net/url"
	"strings"
	"time"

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

// stopLeader ends a component that works on one node at a time, and gives its Lease to another node if it has it.
func (r *Restarter) stopLeader(ctx context.Context, cl *cluster, component string) (*stopped, error) {
	api, held, certain := cl.any(), "", false
	if api != nil {
		held, certain = r.leads(ctx, api, component)
	}
	s, err := r.stop(ctx, cl, component)
	if err != nil {
		return nil, err
	}
	s.led = held != ""
	if s.led && certain { // otherwise the Lease ends by itself
		r.handOver(ctx, api, component, held)
	}
	return s, nil
}

const (
	// handOverLimit bounds the release of a Lease, which ends by itself after 15 s.
	handOverLimit = wait.Prompt
	// workLimit is how long the next leader may take until it renews its Lease, which it
	// does every 2 s. Until then it is busy with its start, and so is the cluster.
	workLimit = 10 * time.Second
)

// handOver releases the Lease of a component if the process that has ended still
// holds it, as client-go does with ReleaseOnCancel (client-go v0.37,
// tools/leaderelection).
func (r *Restarter) handOver(ctx context.Context, api kube.API, component, held string) {
	_ = wait.For(ctx, handOverLimit, wait.Condition{
		What: "another " + component + " may take over",
		Check: func(ctx context.Context) (bool, string, error) {
			l := leaseOf(ctx, api, component)
			if l == nil {
				return false, "the API does not answer", nil
			}
			if holderOf(l) != held {
				return true, "", nil
			}
			release(l, r.now())
			err := api.Update(ctx, l)
			return err == nil, fmt.Sprint(err), nil
		},
	})
}

// awaitNextLeader gives the next leader of a component time for its start.
func awaitNextLeader(ctx context.Context, api kube.API, component string) {
	_ = wait.For(ctx, workLimit, wait.Condition{
		What: "the next leader of " + component + " works",
		Check: func(ctx context.Context) (bool, string, error) {
			l := leaseOf(ctx, api, component)
			return l != nil && holderOf(l) != "" && l.Spec.AcquireTime.Before(l.Spec.RenewTime), "", nil
		},
	})
}
