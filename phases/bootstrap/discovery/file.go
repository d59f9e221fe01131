package discovery

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"path"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/client-go/tools/clientcmd"
	clientcmdapi "k8s.io/client-go/tools/clientcmd/api"

	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/bootstrap/clusterinfo"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/workflow"
)

// byFile believes a kubeconfig, as the user does, and makes sure that the
// server that it names belongs to the CA that it names. The credentials are
// those of the file, or the TLS bootstrap token where one is given (kubeadm
// v1.37, discovery/discovery.go and discovery/file).
func (t *Task) byFile(ctx context.Context) (*Found, error) {
	conf, err := t.readKubeconfig(ctx)
	if err != nil {
		return nil, err
	}
	name := redacted(t.Discovery.File.Kubeconfig)
	cluster := clusterinfo.Cluster(conf)
	if err := usable(name, cluster); err != nil {
		return nil, err
	}
	if cluster.CertificateAuthorityData, err = t.embed(ctx, cluster.CertificateAuthorityData, &cluster.CertificateAuthority); err != nil {
		return nil, err
	}
	if conf, err = t.credentials(ctx, conf, cluster); err != nil {
		return nil, err
	}
	p := place{url: strings.TrimSuffix(cluster.Server, "/"), proxy: cluster.ProxyURL}
	if p.tls, err = t.trust(name, cluster); err != nil {
		return nil, err
	}
	a, err := t.until(ctx, p, func(a *answer, err error) *verdict {
		// The server has proved who it is; cluster-info would only add to it.
		if err == nil || apierrors.IsForbidden(err) || apierrors.IsUnauthorized(err) || apierrors.IsNotFound(err) {
			return nil
		}
		return explain(p.url, a, err)
	})
	if err != nil {
		return nil, err
	}
	if err := refresh(ctx, name, cluster, a); err != nil {
		return nil, err
	}
	return &Found{
		Server: cluster.Server, Endpoint: cluster.Server, CA: cluster.CertificateAuthorityData,
		Token: tokenOf(conf), Kubeconfig: conf, Skew: a.skew,
	}, nil
}

// refresh takes from cluster-info what the kubeconfig does not say.
func refresh(ctx context.Context, name string, cluster *clientcmdapi.Cluster, a *answer) error {
	info, _, err := clusterinfo.Parse(a.kubeconfig())
	switch {
	case err == nil && len(cluster.CertificateAuthorityData) == 0:
		cluster.CertificateAuthorityData = info.CertificateAuthorityData
	case err == nil && info.Server != cluster.Server:
		workflow.Warn(ctx, fmt.Sprintf("the cluster says that it is at %s; this node uses %s, as %s says", info.Server, cluster.Server, name))
	case err != nil && len(cluster.CertificateAuthorityData) == 0:
		return unsafe(name+" names no certificate authority, and the cluster does not publish its own", err,
			"put it into the file: certificate-authority-data")
	}
	return nil
}

// readKubeconfig reads the file or the URL. What the decoder says of a bad one
// is left out: it may quote secrets.
func (t *Task) readKubeconfig(ctx context.Context) (*clientcmdapi.Config, error) {
	name := t.Discovery.File.Kubeconfig
	var data []byte
	var err error
	if isURL(name) {
		data, err = t.download(ctx, name)
	} else {
		data, err = t.Files.ReadFile(ctx, name)
	}
	if err != nil {
		return nil, faults.CodeFailed.Fault("the kubeconfig to find the cluster by cannot be read: "+redacted(name),
			cause(err),
			"check the path or the https URL that --discovery-file names")
	}
	return parseKubeconfig(name, textfile.Decode(data))
}

func parseKubeconfig(name string, data []byte) (*clientcmdapi.Config, error) {
	if len(bytes.TrimSpace(data)) == 0 {
		return nil, badFile(redacted(name), "is empty")
	}
	conf, err := clientcmd.Load(data)
	if err != nil {
		return nil, badFile(redacted(name), "is not a kubeconfig")
	}
	return conf, nil
}

func (t *Task) download(ctx context.Context, address string) ([]byte, error) {
	resp, body, err := t.get(ctx, place{tls: &tls.Config{RootCAs: t.Roots}}, address)
	if err != nil {
		return nil, err
	}
	if resp.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("the server answers %s", resp.Status)
	}
	return body, nil
}

func isURL(name string) bool { return strings.HasPrefix(strings.ToLower(name), "https://") }

// redacted is the name without a password that may be in a URL.
func redacted(name string) string {
	if u, err := url.Parse(name); err == nil && u.User != nil {
		return u.Redacted()
	}
	return name
}

func badFile(name, what string) *faults.Fault {
	return faults.CodeUsage.Fault("the kubeconfig "+name+" "+what, nil,
		"use the content of the cluster's own: kubectl get configmap cluster-info -n kube-public -o jsonpath={.data.kubeconfig} (on a control-plane node)")
}

func usable(name string, cluster *clientcmdapi.Cluster) error {
	switch {
	case cluster == nil:
		return badFile(name, "has no current context with a cluster")
	case !strings.HasPrefix(cluster.Server, "https://"):
		return badFile(name, "names no server with an https URL")
	case cluster.InsecureSkipTLSVerify:
		return unsafe("the kubeconfig "+name+" says insecure-skip-tls-verify: anyone on the network could pass for the cluster", nil,
			"put the cluster's CA into it: certificate-authority-data",
			"or use a token and trust the network: --discovery-token-unsafe-skip-ca-verification")
	}
	return nil
}

// trust returns the TLS configuration that verifies the server.
func (t *Task) trust(name string, cluster *clientcmdapi.Cluster) (*tls.Config, error) {
	if len(cluster.CertificateAuthorityData) == 0 {
		return &tls.Config{RootCAs: t.Roots, ServerName: cluster.TLSServerName}, nil
	}
	cas, err := certs.ParseCerts(cluster.CertificateAuthorityData)
	if err != nil {
		fault := badFile(name, "has a certificate authority that cannot be read")
		fault.Why = err
		return nil, fault
	}
	return verified(cas, cluster.TLSServerName), nil
}

// credentials returns the kubeconfig that the kubelet gets, everything inside:
// it is stored elsewhere.
func (t *Task) credentials(ctx context.Context, conf *clientcmdapi.Config, cluster *clientcmdapi.Cluster) (*clientcmdapi.Config, error) {
	if t.Discovery.TLSBootstrapToken != "" {
		return withToken(cluster, t.Discovery.TLSBootstrapToken), nil
	}
	user := nodefiles.Current(conf).User
	if user == nil || !loggedIn(user) {
		return nil, faults.CodeUsage.Fault("the kubeconfig "+redacted(t.Discovery.File.Kubeconfig)+" has no credentials, and no token to join with is given", nil,
			"give a token: --tls-bootstrap-token, or tlsBootstrapToken in the discovery part of a JoinConfiguration",
			"make one on a control-plane node: hactl token create")
	}
	if err := t.program(ctx, user); err != nil {
		return nil, err
	}
	return conf, t.embedUser(ctx, user)
}

// program judges a user whose credentials a program on this node would get
// (client-go v0.37, plugin/pkg/client/auth/exec). The server of a URL must
// not choose what root runs, so only a local file may name one.
func (t *Task) program(ctx context.Context, user *clientcmdapi.AuthInfo) error {
	name := redacted(t.Discovery.File.Kubeconfig)
	switch {
	case isURL(name) && user.AuthProvider != nil:
		return notInline(name, "the auth provider "+user.AuthProvider.Name)
	case user.Exec == nil:
		return nil
	case isURL(name):
		return notInline(name, "the program "+user.Exec.Command)
	case t.DryRun:
		return &kube.ProgramError{Command: user.Exec.Command}
	}
	workflow.Warn(ctx, fmt.Sprintf("%s gets its credentials from the program %s, which runs as root on this node", name, user.Exec.Command))
	return nil
}

// notInline is a fault of a kubeconfig from a URL that refers to this node.
func notInline(name, what string) error {
	f := badFile(name, fmt.Sprintf("refers to %s, and one from a URL may not refer to programs or files of this node", what))
	f.Exit = faults.CodeUnsafe
	f.Fixes = faults.Words(
		"put the credentials into it: token, or client-certificate-data and client-key-data",
		"or download it, inspect it, and name the local file: --discovery-file FILE",
	)
	return f
}

func (t *Task) embedUser(ctx context.Context, user *clientcmdapi.AuthInfo) error {
	var errs [3]error
	user.ClientCertificateData, errs[0] = t.embed(ctx, user.ClientCertificateData, &user.ClientCertificate)
	user.ClientKeyData, errs[1] = t.embed(ctx, user.ClientKeyData, &user.ClientKey)
	if user.TokenFile != "" { // client-go prefers it to a token
		var token []byte
		token, errs[2] = t.embed(ctx, nil, &user.TokenFile)
		user.Token = strings.TrimSpace(string(token))
	}
	return errors.Join(errs[:]...)
}

// embed returns data, or the content of the file, which is named no more
// after. A file beside the kubeconfig is found as kubectl finds it.
func (t *Task) embed(ctx context.Context, data []byte, file *string) ([]byte, error) {
	name := *file
	*file = ""
	from := t.Discovery.File.Kubeconfig
	if isURL(from) && len(data) == 0 && name != "" {
		return nil, notInline(redacted(from), "the file "+name)
	}
	data, err := nodefiles.Content(ctx, t.Files, path.Dir(from), data, name)
	if err != nil {
		fault := badFile(redacted(from), "names a file that cannot be read")
		fault.Why = err
		return nil, fault
	}
	return textfile.Decode(data), nil
}

// loggedIn says whether a user has any credentials.
func loggedIn(u *clientcmdapi.AuthInfo) bool {
	certificate := len(u.ClientCertificateData) > 0 || u.ClientCertificate != ""
	key := len(u.ClientKeyData) > 0 || u.ClientKey != ""
	return u.Token != "" || u.TokenFile != "" || certificate && key || u.Exec != nil || u.AuthProvider != nil
}

func tokenOf(conf *clientcmdapi.Config) config.Secret {
	if u := nodefiles.Current(conf).User; u != nil {
		return config.Secret(u.Token)
	}
	return ""
}
