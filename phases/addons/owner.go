package addons

import (
	"context"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/release"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/controlplane/roster"
	"github.com/hactl/hactl/internal/port/kube"
)

// LeaveForeign disables in cluster the addons whose workload was deleted or belongs to another
// installer. It returns the reasons, by addon.
func LeaveForeign(ctx context.Context, api kube.API, cluster *config.Cluster) (map[string]string, error) {
	reasons := map[string]string{}
	for name, disabled := range map[string]*bool{CoreDNS: &cluster.DNS.Disabled, KubeProxy: &cluster.ProxyDisabled} {
		w, err := readWorkload(ctx, api, name)
		switch {
		case err != nil:
			return nil, err
		case w == nil:
			*disabled, reasons[name] = true, "the cluster does not run it"
		case installer(w) != "":
			*disabled, reasons[name] = true, "it belongs to "+textfile.Foreign(installer(w))
		}
	}
	return reasons, nil
}

// installer returns the program that has marked an object as its own, "" for none.
func installer(o metav1.Object) string {
	labels, annotations := o.GetLabels(), o.GetAnnotations()
	switch by := labels["app.kubernetes.io/managed-by"]; {
	case by != "" && by != "kubeadm" && by != "hactl":
		return by
	case metav1.GetControllerOf(o) != nil:
		return "a " + metav1.GetControllerOf(o).Kind
	case annotations["meta.helm.sh/release-name"] != "":
		return "Helm"
	case annotations["argocd.argoproj.io/tracking-id"] != "":
		return "Argo CD"
	case labels["kustomize.toolkit.fluxcd.io/name"] != "":
		return "Flux"
	case labels["addonmanager.kubernetes.io/mode"] == "Reconcile":
		return "an addon manager"
	}
	return ""
}

// KeepNewerDNS keeps the version of CoreDNS that a cluster runs if it is later than the default and the
// configuration names none.
func KeepNewerDNS(ctx context.Context, api kube.API, cluster *config.Cluster) error {
	w, err := readWorkload(ctx, api, CoreDNS)
	if err != nil || w == nil || cluster.DNS.ImageTag != "" {
		return err
	}
	for _, c := range w.template.Spec.Containers {
		if c.Name == CoreDNS && release.Older(cluster.DNSTag(), roster.Tag(c.Image)) {
			cluster.DNS.ImageTag = roster.Tag(c.Image)
		}
	}
	return nil
}
