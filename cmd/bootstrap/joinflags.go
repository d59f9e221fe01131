package bootstrap

import (
	"cmp"
	"errors"
	"os"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"github.com/hactl/hactl/app/bootstrap"
	"github.com/hactl/hactl/cmd/cli"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/kubeadm"
)

// joinFlags are the flags of join, named as in kubeadm. Those that need no
// parsing are fields of the configuration.
type joinFlags struct {
	flags                                    config.JoinNode // what the flags say of the configuration
	discovery                                config.TokenDiscovery
	config, advertiseAddress                 string
	bindPort                                 int
	controlPlane, withNodeID, skipCheck      bool
	certificateKey, token, tlsBootstrapToken config.Secret
	certificateKeyFile, tokenFile            string
	sharedSecretFile                         string
	discoveryFile                            string
	allowDirs                                []string
	virtual                                  cli.VirtualFlags
	sources                                  cli.SourceFlags

	docs *kubeadm.Documents // what --config holds; nil without it
}

func (f *joinFlags) register(s *pflag.FlagSet) {
	j := &f.flags
	cli.Describe(s, cli.Vars{
		"allow-dir of join": &f.allowDirs, "config": &f.config, "apiserver-advertise-address": &f.advertiseAddress, "apiserver-bind-port": &f.bindPort,
		"certificate-key of join": &f.certificateKey, "certificate-key-file": &f.certificateKeyFile,
		"control-plane": &f.controlPlane, "cri-socket": &j.Node.CRISocket, "discovery-file": &f.discoveryFile,
		"discovery-token": &f.discovery.Token, "discovery-token-ca-cert-hash": &f.discovery.CACertHashes,
		"discovery-token-unsafe-skip-ca-verification": &f.discovery.UnsafeSkipCAVerification, "dry-run": &j.DryRun,
		"ignore-preflight-errors": &j.Node.IgnorePreflight, "node-name": &j.Node.Name, "patches": &j.PatchesDir,
		"skip-phases": &j.SkipPhases, "tls-bootstrap-token": &f.tlsBootstrapToken, "token of join": &f.token,
		"shared-secret-file": &f.sharedSecretFile, "token-file": &f.tokenFile, "renew-certs": &j.RenewCertificates, "api-balancer": &j.APIBalancer, "with-node-id": &f.withNodeID,
	})
	cli.Describe(s, cli.Vars{"skip-check": &f.skipCheck})
	f.virtual.Register(s)
	f.sources.RegisterOptional(s)
}

// input makes the use case's input from the configuration file or the flags.
func (f *joinFlags) input(flags *pflag.FlagSet, endpoint string, h *cli.Program) (in bootstrap.JoinInput, err error) {
	in = bootstrap.JoinInput{Environ: os.Environ(), Skip: f.flags.SkipPhases, WithNodeID: f.withNodeID, Check: !f.skipCheck && !h.Kubeadm}
	for _, dir := range f.allowDirs {
		in.AllowDirs = append(in.AllowDirs, cli.Absolute(dir))
	}
	if err := h.SecretFlag(flags, "certificate-key-file", &f.certificateKey); err != nil {
		return in, err
	}
	if err := h.SecretFlag(flags, "token-file", &f.token); err != nil {
		return in, err
	}
	if f.config != "" {
		err = f.fromFile(&in, flags, endpoint, h)
	} else {
		in.Config, err = f.fromFlags(endpoint)
	}
	if err != nil {
		return in, err
	}
	if f.certificateKeyFile != "" && in.Config.ControlPlane != nil {
		in.Config.ControlPlane.CertificateKey = f.certificateKey
	}
	if err := joinSecret(h, flags, &in); err != nil {
		return in, err
	}
	if err := f.sources.RefuseIdleRoutes(flags); err != nil {
		return in, err
	}
	if in.Prepare, err = f.sources.ReadOptional(flags, h); err != nil {
		return in, err
	}
	in.Config.PatchesDir = cli.Absolute(in.Config.PatchesDir)
	if d := in.Config.Discovery.File; d != nil && !strings.Contains(d.Kubeconfig, "://") {
		d.Kubeconfig = cli.Absolute(d.Kubeconfig)
	}
	return in, nil
}

func (f *joinFlags) fromFile(in *bootstrap.JoinInput, flags *pflag.FlagSet, endpoint string, h *cli.Program) error {
	unused, err := cli.RefuseWithConfig(flags, "with-node-id")
	if err != nil {
		return err
	}
	if endpoint != "" {
		return cli.Usage("the argument "+endpoint+" cannot be used together with --config, because they could contradict each other", "set discovery.bootstrapToken.apiServerEndpoint in the file, or leave --config out")
	}
	docs, err := h.Load(f.config, f.expectSecret)
	if err != nil {
		return err
	}
	if docs.Join == nil {
		return cli.Lacks(f.config, "no JoinConfiguration", "join")
	}
	f.docs, in.Config = docs, docs.Join
	if docs.Init != nil {
		in.Given = &docs.Init.Cluster
	}
	j := in.Config
	j.Node.PullSerial = docs.AsksForSerialPulls(kubeadm.KindJoin)
	j.Node.Name = cli.WithFile(flags, "node-name", f.flags.Node.Name, j.Node.Name, &unused)
	in.Warnings = slices.Concat(unused, docs.Warnings, docs.Unused(kubeadm.KindJoin))
	j.Node.IgnorePreflight = cli.IgnoredChecks(j.Node.IgnorePreflight, f.flags.Node.IgnorePreflight)
	j.DryRun = j.DryRun || f.flags.DryRun
	in.Skip = append(in.Skip, j.SkipPhases...)
	return nil
}

// fromFlags parses the flags into the model; every problem is reported.
func (f *joinFlags) fromFlags(endpoint string) (*config.JoinNode, error) {
	p, j := &cli.Parser{}, &f.flags
	j.LoadBalancer = f.virtual.Balancer(p)
	if f.controlPlane {
		j.ControlPlane = &config.JoinControlPlane{
			Local:          config.Endpoint{Address: p.Address("--apiserver-advertise-address", f.advertiseAddress), Port: p.Port("--apiserver-bind-port", f.bindPort)},
			CertificateKey: f.certificateKey,
		}
	}
	d := &j.Discovery
	d.TLSBootstrapToken = cmp.Or(f.tlsBootstrapToken, f.token)
	if f.discoveryFile != "" {
		d.File = &config.FileDiscovery{Kubeconfig: f.discoveryFile}
	}
	own := f.discovery.Token != ""
	f.discovery.Token = cmp.Or(f.discovery.Token, f.token)
	if own || d.File == nil && (f.discovery.Token != "" || endpoint != "") {
		f.discovery.Endpoint = p.HostPort("the API server's endpoint", endpoint)
		d.Token = &f.discovery
	}
	if len(p.Problems) > 0 {
		return nil, &config.InvalidError{Problems: p.Problems}
	}
	return j, nil
}

// placed sets where the problems of the configuration are, see the function
// placed.
func (f *joinFlags) placed(err error) error {
	var invalid *config.InvalidError
	if f.docs == nil && errors.As(err, &invalid) {
		for i := range invalid.Problems {
			f.inFlags(&invalid.Problems[i])
		}
	}
	return cli.Placed(err, f.docs)
}

// inFlags rewrites a problem for a configuration that comes from flags.
func (f *joinFlags) inFlags(p *config.Problem) {
	p.Path, _, _ = strings.Cut(p.Path, "[") // flags have no index
	switch p.Path {
	case "discovery":
		p.Fix = "take the endpoint, --token and --discovery-token-ca-cert-hash from what this prints on a control-plane node: hactl token create --print-join-command"
	case "discovery.bootstrapToken.caCertHashes":
		p.Fix = strings.Replace(p.Fix, "set unsafeSkipCAVerification: true", "give --discovery-token-unsafe-skip-ca-verification", 1)
	case "discovery.tlsBootstrapToken":
		if f.tlsBootstrapToken == "" {
			p.Path = "discovery.bootstrapToken.token" // --token is used for it
		}
	}
}

// joinSecret reads the shared secret for a join. One that a setting names is not used if
// the command says how to join without it.
func joinSecret(h *cli.Program, flags *pflag.FlagSet, in *bootstrap.JoinInput) error {
	const flag = "shared-secret-file"
	d := &in.Config.Discovery
	other := d.File != nil || d.TLSBootstrapToken != "" || d.Token != nil && d.Token.Token != ""
	if f := flags.Lookup(flag); other && f != nil && f.Annotations[cli.SettingSource] != nil {
		in.Warnings = append(in.Warnings, flag+" from "+f.Annotations[cli.SettingSource][0]+" is not used, because the node joins in another way")
		return nil
	}
	return h.SecretFlag(flags, flag, &in.Shared)
}

// expectSecret accepts a configuration file without a token if there is a shared secret.
func (f *joinFlags) expectSecret(docs *kubeadm.Documents) {
	if j := docs.Join; f.sharedSecretFile != "" && j != nil && j.Discovery.Token != nil && j.Discovery.Token.Token == "" {
		j.Discovery.Token.Shared = true
	}
}
