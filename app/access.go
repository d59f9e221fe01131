package app

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/node/staticpods"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/port/wait"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/addons"
	"github.com/hactl/hactl/phases/bootstrap/publish"
	"github.com/hactl/hactl/phases/controlplane"
	"github.com/hactl/hactl/templates/staticpod"
)

// Access says how to reach a running cluster.
type Access struct {
	// Kubeconfigs are an administrator's files: the first that exists counts.
	Kubeconfigs []string
	// DryRun changes nothing in the cluster.
	DryRun bool
}

// OpenAPI opens the API of a running cluster and checks that it answers. Server,
// if not empty, takes the place of the one in the kubeconfig.
func (m *Machine) OpenAPI(ctx context.Context, server string, a Access) error {
	m.API = m.DialAPI(m.Host, server, a.Kubeconfigs)
	err := answers(ctx, m.API)
	m.overlayAPI()
	return a.Explain(err)
}

// AwaitAPI is OpenAPI for a command that can do nothing else. While no API server answers, it
// waits and tells notify: a load balancer that reloads has none for some seconds.
func (m *Machine) AwaitAPI(ctx context.Context, a Access, notify func(workflow.Event)) error {
	var last error
	err := wait.For(workflow.Reporting(ctx, "connect", notify, m.Now), wait.Outage, wait.Condition{
		What: "an API server answers", Remote: true,
		Check: func(ctx context.Context) (bool, string, error) {
			m.API = m.DialNear(ctx, a.Kubeconfigs)
			err := answers(ctx, m.API)
			if !passing(err) {
				return err == nil, "", err
			}
			if ctx.Err() == nil || last == nil { // the limit says less than the error before it
				last = err
			}
			return false, err.Error(), nil
		},
	})
	m.overlayAPI()
	var timeout *wait.TimeoutError
	if errors.As(err, &timeout) {
		return faults.CodeTimeout.Fault(fmt.Sprintf("no API server has answered for %s", wait.Outage), last, a.Silent()...)
	}
	return a.Explain(err)
}

// DialNear returns this node's own API server if that is ready and the first existing kubeconfig
// is for its cluster, and otherwise the server in that file. A load balancer may take minutes to admit
// a control plane, and some cannot lead it back to itself.
func (m *Machine) DialNear(ctx context.Context, kubeconfigs []string) kube.API {
	own := staticpods.ServerURL(ctx, m.Host)
	if own != "" && m.serverIn(ctx, kubeconfigs) == m.serverIn(ctx, AdminKubeconfigs) {
		api := m.DialAPI(m.Host, own, kubeconfigs)
		if kube.Probe(ctx, api, wait.Prompt).State == kube.Ready {
			return api
		}
	}
	return m.DialAPI(m.Host, "", kubeconfigs)
}

func (m *Machine) serverIn(ctx context.Context, kubeconfigs []string) string {
	c, err := kube.FromKubeconfig(m.Host, "", kubeconfigs...)(ctx)
	if err != nil {
		return ""
	}
	return c.Host
}

// overlayAPI keeps the changes of a dry run in memory.
func (m *Machine) overlayAPI() {
	if m.Files != nil {
		m.Objects = kube.NewOverlay(m.API)
		m.API = m.Objects
	}
}

// answers returns nil if an API server answers and accepts the credentials. Whether it is
// ready is shown by the first request.
func answers(ctx context.Context, api kube.API) error {
	r := kube.Probe(ctx, api, wait.Busy)
	if r.Answered && !noServer(r.Err) {
		return nil
	}
	return r.Err
}

// Readiness returns a function that asks an API server whether it is ready. A busy one is, too.
func Readiness(api kube.API) func(context.Context) error {
	return func(ctx context.Context) error { return kube.Probe(ctx, api, wait.Busy).Err }
}

// noServer reports whether a load balancer answers that has no API server to forward to, or
// an API server that takes no more requests.
func noServer(err error) bool {
	var status apierrors.APIStatus
	return errors.As(err, &status) && slices.Contains([]int32{
		http.StatusTooManyRequests, http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout,
	}, status.Status().Code)
}

// passing reports whether an API server may answer soon. An unknown name and a proxy that does
// not answer are mistakes in the settings.
func passing(err error) bool {
	return noServer(err) || kube.Unreachable(err) && unknownHost(err) == "" && !noProxy(err)
}

// unknownHost returns the host name that does not exist, "" for other errors.
func unknownHost(err error) string {
	var dns *net.DNSError
	if errors.As(err, &dns) && dns.IsNotFound {
		return dns.Name
	}
	return ""
}

// noProxy reports whether the proxy does not answer through which the API server is to be
// reached.
func noProxy(err error) bool {
	var dialled *net.OpError
	return errors.As(err, &dialled) && dialled.Op == "proxyconnect"
}

// orAdmin adds the fix that works with another user, unless the file is the administrator's.
func (a Access) orAdmin(fixes ...string) []string {
	admin := nodefiles.Conf("admin.conf")
	if slices.Contains(a.Kubeconfigs, admin) {
		return fixes
	}
	return append(fixes, "or give an administrator's kubeconfig: --kubeconfig "+admin)
}

// Silent is what to do if no API server answers.
func (a Access) Silent() []string {
	return a.orAdmin("see whether it runs, on a control-plane node: crictl ps -a --name kube-apiserver",
		"see which control planes work, on one of them: hactl status")
}

// Explain turns an error of the API into a fault with its fixes.
func (a Access) Explain(err error) error {
	var fault *faults.Fault
	var none *kube.KubeconfigError
	file := "the kubeconfig " + strings.Join(a.Kubeconfigs, " or ")
	switch {
	case err == nil, errors.As(err, &fault):
		return err
	case errors.As(err, &none):
		return faults.CodeUsage.Fault(none.Error(), nil, none.Fix()...)
	case errors.Is(err, fs.ErrPermission):
		return faults.CodeUsage.Fault("this user may not read "+file, err, "run the same command as root", "or name a kubeconfig of your own: --kubeconfig FILE")
	case apierrors.IsUnauthorized(err):
		return faults.CodeFailed.Fault("the API server does not accept the credentials of "+file, err, a.orAdmin(
			"if its certificate has expired, renew it on a control-plane node: hactl certs renew admin.conf",
			"if not, compare the clock of this machine with those of the control planes: date -u")...)
	case apierrors.IsForbidden(err):
		return faults.CodeFailed.Fault("the user of "+file+" may not do this", err, a.orAdmin(
			"if it is an administrator's, give these their rights again, on the first control-plane node: hactl init phase upload-config kubeadm --kubeconfig "+nodefiles.Conf("super-admin.conf"))...)
	case unknownHost(err) != "":
		return faults.CodeFailed.Fault("cannot resolve "+unknownHost(err)+", the name of the API server in "+file, err,
			a.orAdmin("check the name: getent hosts "+unknownHost(err))...)
	case noProxy(err):
		return faults.CodeFailed.Fault("the proxy does not answer through which this machine is to reach the API server", err,
			"take the API server out of what goes through it: add its host or address to NO_PROXY",
			"or correct HTTPS_PROXY")
	case kube.Unreachable(err), noServer(err):
		return faults.CodeFailed.Fault("the API server does not answer", err, a.Silent()...)
	}
	return a.explainCertificate(file, err)
}

// explainCertificate is Explain for a server whose certificate is refused, or that is not an API
// server.
func (a Access) explainCertificate(file string, err error) error {
	var untrusted *tls.CertificateVerificationError
	var invalid x509.CertificateInvalidError
	var name x509.HostnameError
	var request *url.Error
	switch {
	case !errors.As(err, &untrusted) && errors.As(err, &request):
		return faults.CodeFailed.Fault("no API server could be asked at the address in "+file, err, a.orAdmin(
			"check the address",
			"if a proxy answers in its place, add the host or address to NO_PROXY")...)
	case untrusted == nil:
		return err
	case errors.As(err, &invalid) && invalid.Reason == x509.Expired:
		return faults.CodeFailed.Fault("the certificate of the API server has expired or is not valid yet", err,
			"compare the clock of this machine with those of the control planes: date -u",
			"if the clocks are right, renew it on its control-plane node: hactl certs renew all")
	case errors.As(err, &name):
		return faults.CodeFailed.Fault("the certificate of the API server is not valid for the address in "+file, err, a.orAdmin(
			"use an address that the certificate names",
			"or add this one: certSANs in the ClusterConfiguration; then, on each control-plane node: hactl certs renew apiserver")...)
	}
	return faults.CodeFailed.Fault("the API server shows a certificate that "+file+" does not trust", err,
		a.orAdmin("check that the file belongs to this cluster")...)
}

// ExplainPhase is Explain for the error of a run.
func (a Access) ExplainPhase(err error) error {
	var inPhase *faults.PhaseError
	if errors.As(err, &inPhase) {
		inPhase.Err = a.Explain(inPhase.Err)
	}
	return err
}

// AnswerLimit is how long a command waits for a cluster that probably does not exist yet.
const AnswerLimit = 2 * time.Second

// How long etcd may take for a change of membership, and the API server for
// an answer. Both work when this is asked for, so they need less than init
// gives them.
const (
	RemovalEtcdLimit = 20 * time.Second
	RemovalAPILimit  = 20 * time.Second
)

// OpenNearAPI is OpenAPI through this node's API server if that answers: the
// node to remove may be what the load balancer still forwards to.
func (m *Machine) OpenNearAPI(ctx context.Context, given string, a Access) error {
	local := staticpods.ServerURL(ctx, m.Host)
	if given != "" || local == "" {
		return m.OpenAPI(ctx, "", a)
	}
	if err := m.OpenAPI(ctx, local, a); err == nil {
		return nil
	}
	return m.OpenAPI(ctx, "", a)
}

// Fetch returns the configuration in the cluster. A worker may not read that of kube-proxy,
// and does not need it.
func (m *Machine) Fetch(ctx context.Context, own string) (*config.Cluster, error) {
	var limits config.Timeouts
	limits.Default()
	c, _, err := publish.FetchJoin(ctx, m.API, limits.KubernetesAPI)
	if err != nil {
		return nil, err
	}
	if own == "" {
		return c, nil
	}
	running := *c
	err = errors.Join(publish.FetchOwn(ctx, m.API, limits.KubernetesAPI, c), addons.Adopt(ctx, m.API, limits.KubernetesAPI, &running))
	c.KubeProxy, c.KubeProxyGiven = running.KubeProxy, running.KubeProxyGiven
	return c, err
}

// OwnServer returns the URL of this node's API server, "" on a worker.
func (m *Machine) OwnServer(ctx context.Context) (string, error) {
	if url := staticpods.ServerURL(ctx, m.Host); url != "" {
		return url, nil
	}
	for _, component := range staticpods.Components()[1:] {
		if nodefiles.Any(ctx, m.Host, staticpod.Path(config.ManifestsDir, component)) {
			_, err := staticpod.Read(ctx, m.Host, config.ManifestsDir, controlplane.APIServer)
			return "", faults.CodeFailed.Fault("this node is a control plane without a usable manifest of the API server", err,
				"put it back; kubeadm keeps earlier ones below /etc/kubernetes/tmp")
		}
	}
	return "", nil
}

// ConnectRunning opens the API of the running cluster: through this node's API server if
// that answers, else through the endpoint. A worker uses its kubelet's kubeconfig.
func (m *Machine) ConnectRunning(ctx context.Context, own, given string) {
	files, server := Kubeconfigs(given, AdminKubeconfigs), own
	if own == "" && given == "" {
		files = []string{nodefiles.Conf("kubelet.conf")}
	}
	if given != "" {
		server = ""
	}
	m.API = m.DialAPI(m.Host, server, files)
	if server != "" && kube.Probe(ctx, m.API, wait.Prompt).State != kube.Ready {
		m.API = m.DialAPI(m.Host, "", files)
	}
	if m.Files != nil {
		m.Objects = kube.NewOverlay(m.API)
		m.API = m.Objects
	}
}
