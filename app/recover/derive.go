package recover

import (
	"context"
	"net/netip"
	"path"
	"strings"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/kubeadm"
	"github.com/hactl/hactl/internal/bootstrap/clusterinfo"
	"github.com/hactl/hactl/internal/controlplane/roster"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/phases/bootstrap/publish"
	"github.com/hactl/hactl/phases/controlplane"
	"github.com/hactl/hactl/templates/staticpod"
)

// deriveConfig gives a saved cluster that has lost ConfigMap kubeadm-config one that fits
// its manifests. Further flags and names are then kept as manual changes.
func (s *savedCluster) deriveConfig(ctx context.Context) error {
	cm := &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Namespace: metav1.NamespaceSystem, Name: "kubeadm-config"}}
	why := "the snapshot has no ConfigMap kubeadm-config"
	if err := s.api.Get(ctx, cm); !apierrors.IsNotFound(err) {
		if _, unreadable := publish.FetchCluster(ctx, s.api); err != nil || unreadable == nil || !s.newer {
			return err
		}
		why = "ConfigMap kubeadm-config in the snapshot is too new for this hactl"
	}
	server, err := staticpod.Read(ctx, s.node, config.ManifestsDir, roster.APIServer)
	if err != nil {
		return err
	}
	flag := func(component, name string) (value string) {
		if pod, err := staticpod.Read(ctx, s.node, config.ManifestsDir, component); err == nil {
			value, _ = staticpod.Flag(pod, name)
		}
		return value
	}
	image := staticpod.Main(server).Image
	c := &config.Cluster{
		Version: roster.Tag(image), ImageRepository: path.Dir(image),
		Name:                 flag(controlplane.ControllerManager, "cluster-name"),
		CertificatesDir:      path.Dir(flag(roster.APIServer, "client-ca-file")),
		ControlPlaneEndpoint: s.publishedEndpoint(ctx),
		Networking: config.Networking{
			ServiceSubnets: subnets(flag(roster.APIServer, "service-cluster-ip-range")),
			PodSubnets:     subnets(flag(controlplane.ControllerManager, "cluster-cidr")),
		},
	}
	_, c.Networking.DNSDomain, _ = strings.Cut(flag(roster.APIServer, "service-account-issuer"), "//kubernetes.default.svc.")
	c.Default()
	data, err := kubeadm.EncodeCluster(c)
	if err != nil {
		return err
	}
	s.warnf("%s, so the configuration is derived from its manifests; check it afterwards: hactl config print cluster", why)
	cm.Data = map[string]string{"ClusterConfiguration": string(data)}
	completed := kube.NewOverlay(s.api)
	s.api = completed
	return completed.Set(cm)
}

// publishedEndpoint returns the endpoint in cluster-info, zero if that is only the address of the
// single control plane.
func (s *savedCluster) publishedEndpoint(ctx context.Context) config.HostPort {
	cm := &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Namespace: metav1.NamespacePublic, Name: "cluster-info"}}
	_ = s.api.Get(ctx, cm) // Parse refuses an empty one
	cluster, _, err := clusterinfo.Parse(cm.Data["kubeconfig"])
	if err != nil {
		s.warnf("the snapshot does not name the endpoint of its cluster; if it had one: --control-plane-endpoint")
		return config.HostPort{}
	}
	endpoint, err := config.ParseHostPort(strings.TrimPrefix(cluster.Server, "https://"))
	if err != nil || len(s.planes) == 1 && endpoint.Host == s.address.String() {
		return config.HostPort{}
	}
	return endpoint
}

func subnets(list string) (found []netip.Prefix) {
	for text := range strings.SplitSeq(list, ",") {
		if p, err := netip.ParsePrefix(text); err == nil {
			found = append(found, p)
		}
	}
	return found
}
