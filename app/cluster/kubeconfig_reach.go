package cluster

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"time"

	clientcmdapi "k8s.io/client-go/tools/clientcmd/api"

	"github.com/hactl/hactl/app/cluster/fleet"
	"github.com/hactl/hactl/app/cluster/plan/view"
	"github.com/hactl/hactl/app/cluster/remote/ssh"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/shell"
	"github.com/hactl/hactl/phases/health"
)

// tunnelEnd is where an SSH tunnel to the endpoint listens. A cluster on the operator's machine may have port 6443.
const tunnelEnd = "127.0.0.1:16443"

// AskEndpoint asks an endpoint from the operator's machine, without credentials.
func AskEndpoint(ctx context.Context, url string, ca []byte) health.APIServer {
	resolve := func(ctx context.Context, name string) ([]netip.Addr, error) {
		return net.DefaultResolver.LookupNetIP(ctx, "ip", name)
	}
	return (&health.Task{Now: time.Now, Resolve: resolve, Timeout: 6 * time.Second}).ReachEndpoint(ctx, url, ca)
}

// kubectlTarget is the cluster that kubectl will use.
type kubectlTarget struct {
	*clientcmdapi.Cluster
	// name is that of its entry, and flags choose the kubeconfig.
	name  string
	flags []string
	// isDetour says that the user has pointed it at another address than the endpoint.
	isDetour bool
}

// isDirect reports whether kubectl connects to the server of the entry as hactl would.
func (t kubectlTarget) isDirect() bool {
	server, err := url.Parse(t.Server)
	if err != nil || t.ProxyURL != "" || t.isDetour {
		return false
	}
	proxy, err := http.ProxyFromEnvironment(&http.Request{URL: server})
	return err == nil && proxy == nil
}

// warnOfEndpoint says what keeps kubectl on the operator's machine from the API. Via is a control plane that works.
func (in Input) warnOfEndpoint(ctx context.Context, via *fleet.Host, t kubectlTarget) {
	endpoint := view.ServerOf(t.Server)
	if in.AskEndpoint == nil || endpoint.Host == "" || !t.isDirect() {
		return
	}
	found := in.AskEndpoint(ctx, t.Server, t.CertificateAuthorityData)
	var lines []string
	switch dead := found.DeadRecords(); {
	case len(dead) > 0:
		lines = []string{"some addresses of the endpoint fail from your machine, so kubectl may wait or fail",
			"if they are gone for good, " + found.DeleteRecords(dead)}
	case found.State == health.OK, found.State == health.NotReady:
		return
	case found.State == health.OutOfDate:
		lines = []string{"by your machine's clock, the certificate of " + endpoint.String() + " is not valid, so kubectl will refuse it",
			"check that clock, and then: hactl cluster status"}
	default:
		lines = in.unreachedEndpoint(ctx, via, t, found.State)
	}
	if ctx.Err() == nil {
		in.Warn(strings.Join(lines, "\n  "))
	}
}

// unreachedEndpoint offers a way around only if the endpoint works for a control plane.
func (in Input) unreachedEndpoint(ctx context.Context, via *fleet.Host, t kubectlTarget, state health.Reach) []string {
	endpoint := view.ServerOf(t.Server)
	what := fmt.Sprintf("your machine cannot reach the endpoint %s (%s), so kubectl will not work yet", endpoint, state)
	ask := []string{"kubectl", "get", "--raw", "/readyz", "--kubeconfig", config.KubernetesDir + "/admin.conf", "--request-timeout", "5s"}
	if _, err := via.Query(ctx, fleet.Call{Argv: ask}); err != nil {
		return []string{what, via.Name + " gets no good answer there either; see what is wrong: hactl cluster status"}
	}
	login := ssh.Options{User: in.Spec.SSH.User, ConfigFile: in.Spec.SSH.ConfigFile}.LoginFlags(via.Destination)
	tunnel := slices.Concat([]string{"ssh"}, login, []string{"-N", "-L", tunnelEnd + ":" + endpoint.String(), via.Destination})
	point := slices.Concat([]string{"kubectl"}, t.flags,
		[]string{"config", "set-cluster", t.name, "--server", "https://" + tunnelEnd, "--tls-server-name", endpoint.Host})
	return []string{
		what,
		via.Name + " reaches it, so a NAT, a firewall or a missing VPN is probably in the way. To go through SSH:",
		"1. in another terminal, keep this running: " + shell.Quote(tunnel...),
		"2. point kubectl at it: " + shell.Quote(point...),
		"if a public address leads to the endpoint, skip step 1, and give that address as --server",
	}
}
