package status

import (
	"context"
	"errors"
	"path"
	"strings"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/phases"
	"github.com/hactl/hactl/phases/addons"
	"github.com/hactl/hactl/phases/health"
	"github.com/hactl/hactl/phases/port/host"
	"github.com/hactl/hactl/phases/port/kube"
	"github.com/hactl/hactl/phases/shared/membership"
	"github.com/hactl/hactl/phases/shared/nodefiles"
	"github.com/hactl/hactl/phases/shared/staticpods"
	"github.com/hactl/hactl/templates/staticpod"
)

// addTraps adds what does no harm on this control plane today, but will at its next change.
func addTraps(ctx context.Context, files host.Files, s *health.Status) {
	var fault *phases.Fault
	if errors.As(nodefiles.CheckManifests(ctx, files, staticpods.Components()...), &fault) {
		s.Healthy, s.Findings = false, append(s.Findings, finding(fault))
	}
	pod, err := staticpod.Read(ctx, files, config.ManifestsDir, membership.PodName)
	if err != nil {
		return
	}
	used := membership.PodFlags(pod)("data-dir")
	named, _ := staticpod.Flag(pod, "data-dir")
	for _, dir := range []string{named, config.DefaultEtcdDir} {
		info, _ := files.Stat(ctx, dir)
		if used != "" && path.Clean(dir) != used && !info.Link && nodefiles.Any(ctx, files, nodefiles.WAL(dir)) {
			s.Advice = append(s.Advice, "etcd uses "+used+", and "+dir+" holds etcd data, too. "+
				"Check which one etcd.local.dataDir names before kubeadm upgrades this node.")
			return
		}
	}
}

// deadWebhooks returns a finding if an admission webhook that does not answer blocks new pods.
func deadWebhooks(ctx context.Context, api kube.API) []phases.Finding {
	err := addons.CheckAdmission(ctx, api, addons.KubeProxy, addons.CoreDNS)
	// k8s.io/apiserver v0.37, pkg/util/webhook/error.go
	if err == nil || !strings.Contains(err.Error(), "failed calling webhook") {
		return nil
	}
	return []phases.Finding{finding(err)}
}

func finding(err error) phases.Finding {
	x := app.Explain(err)
	// The text of status has no place for Why.
	return phases.Finding{What: strings.TrimSuffix(x.What+": "+phases.Foreign(x.Why), ": "), Fix: x.Fix}
}
