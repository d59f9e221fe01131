package bootstrap

import (
	"context"
	"net/netip"

	"k8s.io/client-go/rest"
	clientcmdapi "k8s.io/client-go/tools/clientcmd/api"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/release"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/port/wait"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/bootstrap/discovery"
	"github.com/hactl/hactl/phases/bootstrap/publish"
)

// exampleToken is the one with which a dry run of kubeadm join needs no cluster
// (kubeadm v1.37, util/apiclient/dryrun.go).
const exampleToken = "abcdef.abcdef0123456789"

// needsExample reports whether this is such a dry run, and nothing listens at
// the endpoint. Real clusters use that token, too.
func (j *joiner) needsExample(ctx context.Context) bool {
	c := j.in.Config
	t := c.Discovery.Token
	if j.Program != "kubeadm" || !c.DryRun || t == nil || t.Token != exampleToken {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, wait.Connect)
	defer cancel()
	conn, err := j.DialTCP(ctx, "tcp", t.Endpoint.String())
	if err == nil {
		_ = conn.Close()
	}
	return err != nil
}

// useExample makes discovery find a cluster in memory that has the default configuration.
func (j *joiner) useExample(ctx context.Context) error {
	server := "https://" + j.in.Config.Discovery.Token.Endpoint.String()
	workflow.Warn(ctx, "nothing answers at "+server+", so this dry run shows a join to an example cluster")
	files, err := j.exampleCerts(ctx)
	if err != nil {
		return err
	}
	ca, err := files.ReadFile(ctx, config.DefaultCertsDir+"/ca.crt")
	if err != nil {
		return err
	}
	found := &discovery.Found{Server: server, Endpoint: server, CA: ca, Token: exampleToken}
	const name = exampleName
	found.Kubeconfig = &clientcmdapi.Config{
		CurrentContext: name,
		Contexts:       map[string]*clientcmdapi.Context{name: {Cluster: name, AuthInfo: name}},
		Clusters:       map[string]*clientcmdapi.Cluster{name: {Server: server, CertificateAuthorityData: found.CA}},
		AuthInfos:      map[string]*clientcmdapi.AuthInfo{name: {Token: exampleToken}},
	}
	api, c := kube.NewMemory(), config.NewInit()
	j.Discovery = func(context.Context, *discovery.Task) (*discovery.Found, error) { return found, nil }
	j.Dial = func(func(context.Context) (*rest.Config, error)) kube.API { return api }
	j.DialAPI = func(host.Files, string, []string) kube.API { return api }

	c.Cluster.Version = release.Default().Version
	c.Cluster.ControlPlaneEndpoint = j.in.Config.Discovery.Token.Endpoint
	c.Default()
	c.Resolve(config.Facts{Hostname: name, Address: netip.MustParseAddr(exampleAddress)})
	upload := []workflow.Phase[publish.Task]{publish.ConfigPhase()}
	task := &publish.Task{API: api, Cluster: &c.Cluster, Limit: c.Timeouts.KubernetesAPI}
	if plane := j.in.Config.ControlPlane; plane != nil {
		task.Host, task.Now, task.Upload, task.Key = files, j.Now, true, plane.CertificateKey
		upload = append(upload, publish.CertsPhase())
		if err := j.examplePlane(api); err != nil {
			return err
		}
	}
	return workflow.Run(ctx, upload, task, workflow.Options{Now: j.Now})
}
