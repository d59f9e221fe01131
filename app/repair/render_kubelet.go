package repair

import (
	"cmp"
	"context"
	"errors"
	"net/netip"
	"path"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/clientcmd"
	"k8s.io/client-go/tools/clientcmd/api"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/machine/units"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/phases/lb/localbalancer"
)

// kubeletKubeconfig writes the file as the kubelet does after its bootstrap: it only names the certificate.
func (r *renderer) kubeletKubeconfig(ctx context.Context) error {
	ca, err := r.m.Host.ReadFile(ctx, path.Join(r.task.CertDir, "ca.crt"))
	if err != nil {
		return err
	}
	server := cmp.Or(r.serverOf(ctx, r.task.Kubelet.Kubeconfig), r.agentServer(ctx))
	if r.task.Role == nodeinfo.ControlPlane {
		server = cmp.Or(server, r.ownServer(ctx))
	}
	if server = cmp.Or(server, r.workerEndpoint(ctx)); server == "" {
		return unknownConfig(errors.New("no file of this node has the endpoint"))
	}
	conf, certificate := api.NewConfig(), r.task.Kubelet.ClientCert()
	conf.Clusters["default-cluster"] = &api.Cluster{Server: server, CertificateAuthorityData: ca}
	conf.AuthInfos["default-auth"] = &api.AuthInfo{ClientCertificate: certificate, ClientKey: certificate}
	conf.Contexts["default-context"] = &api.Context{Cluster: "default-cluster", AuthInfo: "default-auth", Namespace: "default"}
	conf.CurrentContext = "default-context"
	if server == r.agentServer(ctx) {
		conf.Clusters["default-cluster"].TLSServerName = config.ServerName
	}
	data, err := clientcmd.Write(*conf)
	if err != nil {
		return err
	}
	return r.dry.Files.WriteFile(ctx, r.task.Kubelet.Kubeconfig, data, 0o600)
}

// agentServer returns the URL of this node's local balancer, "" without one.
func (r *renderer) agentServer(ctx context.Context) string {
	unit, _ := r.m.Host.ReadFile(ctx, units.Dir+localbalancer.Unit)
	if port, _ := localbalancer.Settings(unit); port != 0 {
		return "https://" + localbalancer.Address(port)
	}
	return ""
}

// systemPods returns the UIDs of this node's pods in kube-system. The kubelet names their directories of
// logs NAMESPACE_NAME_UID; all names in a pod's own directory are the choice of its author.
func (r *renderer) systemPods(ctx context.Context) (uids []string) {
	logs, _ := r.m.Host.Stat(ctx, "/var/log/pods")
	for _, name := range logs.Names {
		if parts := strings.Split(name, "_"); len(parts) == 3 && parts[0] == metav1.NamespaceSystem {
			uids = append(uids, parts[2])
		}
	}
	return uids
}

// workerEndpoint returns the URL of the control plane for a node that cannot ask the API, or "". The
// kubelet has left a copy of kube-proxy's kubeconfig on the disk.
func (r *renderer) workerEndpoint(ctx context.Context) string {
	pods := path.Join(r.task.Kubelet.RootDir, "pods")
	for _, uid := range r.systemPods(ctx) {
		if !nodefiles.Any(ctx, r.m.Host, path.Join(pods, uid, "containers/kube-proxy")) {
			continue
		}
		server := r.serverOf(ctx, path.Join(pods, uid, "volumes/kubernetes.io~configmap/kube-proxy/kubeconfig.conf"))
		if at, _ := netip.ParseAddrPort(strings.TrimPrefix(server, "https://")); server != "" && !at.Addr().IsLoopback() {
			return server
		}
	}
	if c, _ := r.fallback(ctx); c != nil && !c.ControlPlaneEndpoint.IsZero() {
		endpoint := c.ControlPlaneEndpoint
		endpoint.Port = cmp.Or(endpoint.Port, usualPort)
		return "https://" + endpoint.String()
	}
	if len(r.in.Peers) > 0 {
		return "https://" + config.HostPort{Host: r.in.Peers[0], Port: usualPort}.String()
	}
	return ""
}

// agentUnit writes the unit of a worker's local balancer, for the port that its kubelet uses.
func (r *renderer) agentUnit(ctx context.Context) error {
	used, err := netip.ParseAddrPort(strings.TrimPrefix(r.serverOf(ctx, r.task.Kubelet.Kubeconfig), "https://"))
	endpoint := r.workerEndpoint(ctx)
	if c, unknown := r.config(ctx); unknown == nil && !c.Cluster.ControlPlaneEndpoint.IsZero() {
		endpoint = c.Endpoint().String()
	}
	if err != nil || !used.Addr().IsLoopback() || endpoint == "" || r.task.Role != nodeinfo.Worker {
		return faults.CodeFailed.Fault("its settings are not known", nil, "move the unit away, and set it up again: hactl lb agent install")
	}
	task := localbalancer.Task{Port: used.Port(), Executable: r.m.Executable}
	data, err := task.RestoredUnit(strings.TrimPrefix(endpoint, "https://"))
	if err != nil {
		return err
	}
	return r.dry.Files.WriteFile(ctx, units.Dir+localbalancer.Unit, data, 0o644)
}
