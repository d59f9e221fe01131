package restart

import (
	"cmp"
	"context"
	"fmt"

	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/phases"
	"github.com/hactl/hactl/phases/port/wait"
	"github.com/hactl/hactl/phases/shared/staticpods"
	"github.com/hactl/hactl/templates/staticpod"
)

// baseline is what worked before a Swap, and has to work after it.
type baseline struct {
	// probed are the components that passed the kubelet's probes.
	probed []string
	// cluster and applied are those of this node's etcd member; zero if it did not answer.
	cluster, applied uint64
}

func (r *Restarter) readBaseline(ctx context.Context, replaced map[string][]byte) (b baseline) {
	for _, component := range staticpods.Components() {
		if replaced[component] != nil && r.probe(ctx, component) == nil {
			b.probed = append(b.probed, component)
		}
	}
	if replaced[etcdPod] != nil {
		_ = r.member(ctx, func(_ etcd.Cluster, report etcd.Report, own etcd.MemberHealth) error {
			b.cluster, b.applied = report.ClusterID, own.Applied
			return nil
		})
	}
	return b
}

// probe asks a component as the kubelet does, without credentials. The kubelet ends one that
// fails, but only after minutes.
func (r *Restarter) probe(ctx context.Context, component string) error {
	pod, err := staticpod.Read(ctx, r.Host, config.ManifestsDir, component)
	if err != nil || sendsHeaders(pod) {
		return err
	}
	return cmp.Or(r.healthy(ctx, staticpods.HealthURL(pod)), r.healthy(ctx, staticpods.LiveURL(pod)))
}

// sendsHeaders reports whether a component's probes have headers, such as credentials. Healthy
// cannot send them.
func sendsHeaders(pod *corev1.Pod) bool {
	c := staticpod.Main(pod)
	for _, p := range []*corev1.Probe{c.StartupProbe, c.LivenessProbe} {
		if p != nil && p.HTTPGet != nil && len(p.HTTPGet.HTTPHeaders) > 0 {
			return true
		}
	}
	return false
}

// verify returns an error unless the new pods do what the previous ones did.
func (r *Restarter) verify(ctx context.Context, b baseline) error {
	for _, component := range b.probed {
		probe := func(ctx context.Context) error { return r.probe(ctx, component) }
		err := wait.For(ctx, stuckLimit, wait.Succeeds("the new "+component+" passes the kubelet's probes", probe, nil))
		if err != nil {
			return phases.CodeFailed.Fault("the kubelet would end the new "+component+", which fails its probes", err,
				"the probes send no credentials: allow anonymous requests for their paths, or change them with a patch")
		}
	}
	if b.cluster == 0 {
		return nil
	}
	compare := func(ctx context.Context) error { return r.member(ctx, b.sameData) }
	return wait.For(ctx, stuckLimit, wait.Succeeds("etcd has the data that it had before", compare, nil))
}

func (b baseline) sameData(_ etcd.Cluster, report etcd.Report, own etcd.MemberHealth) error {
	if own.Err != nil || report.ClusterID == b.cluster && own.Applied >= b.applied {
		return own.Err
	}
	return fmt.Errorf("it was cluster %x at index %d, and is cluster %x at index %d", b.cluster, b.applied, report.ClusterID, own.Applied)
}
