package bootstrap

import (
	"os"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"github.com/hactl/hactl/app/bootstrap"
	"github.com/hactl/hactl/cmd/cli"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/kubeadm"
)

// initFlags are the flags of init, named as in kubeadm. Those that need no
// parsing are fields of the input and of the configuration.
type initFlags struct {
	bootstrap.InitInput

	flags                                               config.Init // what the flags say of the configuration
	config, advertiseAddress, endpoint                  string
	bindPort                                            int
	podCIDR, serviceCIDR, featureGates                  string
	certificateKeyFile                                  string
	token                                               config.Token
	apiServerArgs, controllerManagerArgs, schedulerArgs []string
	printManifest, secretsEncryption, skipCheck         bool
	etcd                                                cli.EtcdFlags
	virtual                                             cli.VirtualFlags
	sources                                             cli.SourceFlags
	datastore                                           cli.DatastoreFlags

	docs *kubeadm.Documents // what --config holds; nil without it
}

func (f *initFlags) register(s *pflag.FlagSet) {
	c := &f.flags
	cli.Describe(s, cli.Vars{
		"config": &f.config, "apiserver-advertise-address": &f.advertiseAddress, "apiserver-bind-port": &f.bindPort,
		"apiserver-cert-extra-sans": &c.Cluster.APIServerSANs, "cert-dir": &c.Cluster.CertificatesDir,
		"certificate-key": &c.CertificateKey, "certificate-key-file": &f.certificateKeyFile,
		"control-plane-endpoint": &f.endpoint, "cri-socket": &c.Node.CRISocket, "dry-run": &c.DryRun,
		"feature-gates": &f.featureGates, "ignore-preflight-errors": &c.Node.IgnorePreflight,
		"image-repository": &c.Cluster.ImageRepository, "kubeconfig": &f.Kubeconfig,
		"kubernetes-version": &c.Cluster.Version, "node-name": &c.Node.Name, "patches": &c.PatchesDir,
		"pod-network": &f.PodNetwork, "pod-network-cidr": &f.podCIDR, "service-cidr": &f.serviceCIDR,
		"service-dns-domain": &c.Cluster.Networking.DNSDomain, "skip-certificate-key-print": &f.HideKey,
		"skip-phases": &f.Skip, "skip-token-print": &f.HideToken, "token": &f.token.Value,
		"shared-secret-file": &f.Shared.File, "shared-secret-ttl": &f.Shared.TTL, "allow-weak-shared-secret": &f.Shared.AllowWeak,
		"profile":     (*string)(&c.Cluster.Profile),
		"renew-certs": &c.Cluster.RenewCertificates, "api-balancer": &c.Cluster.APIBalancer, "with-node-id": &f.WithNodeID, "token-ttl": &f.token.TTL, "upload-certs": &f.UploadCerts, cli.AllowEtcdData: &f.AllowEtcdData,
	})
	cli.Describe(s, cli.Vars{"secrets-encryption": &f.secretsEncryption, "skip-check": &f.skipCheck, "flannel-version": &f.FlannelVersion})
	cli.Describe(s, cli.Vars{
		"network-policies": &f.Policies.Wish, "postpone-network-policies": &f.PostponePolicies, "kube-router-version": &f.Policies.Version,
	})
	f.etcd.Register(s)
	f.virtual.Register(s)
	f.sources.RegisterOptional(s)
	f.datastore.Register(s)
}

// registerAlone adds the flags of init, and those that only its phases have.
func (f *initFlags) registerAlone(s *pflag.FlagSet) {
	f.register(s)
	cli.Describe(s, cli.Vars{
		"apiserver-extra-args": &f.apiServerArgs, "controller-manager-extra-args": &f.controllerManagerArgs,
		"scheduler-extra-args": &f.schedulerArgs, "kubeconfig-dir": &f.KubeconfigDir,
		"print-manifest": &f.printManifest,
	})
}

// input makes the use case's input from the configuration file or the flags.
func (f *initFlags) input(flags *pflag.FlagSet, h *cli.Program) (in bootstrap.InitInput, err error) {
	in = f.InitInput
	in.Routes = strings.Join(f.sources.Routes, ",")
	in.Environ, in.Check = os.Environ(), !f.skipCheck && !h.Kubeadm
	if f.config != "" {
		in.Config, in.Warnings, err = f.fromFile(flags, h)
	} else {
		in.Config, err = f.fromFlags()
		in.SetFlags = append([]string{}, cli.Changed(flags)...)
	}
	if err != nil {
		return in, err
	}
	if err := h.SecretFlag(flags, "certificate-key-file", &in.Config.CertificateKey); err != nil {
		return in, err
	}
	if err := h.SecretFlag(flags, "shared-secret-file", &in.Shared.Value); err != nil {
		return in, err
	}
	if in.Prepare, err = f.sources.ReadOptional(flags, h); err != nil {
		return in, err
	}
	in.Config.PatchesDir = cli.Absolute(in.Config.PatchesDir)
	in.Config.DryRun = in.Config.DryRun || f.flags.DryRun
	in.Skip = append(in.Skip, in.Config.SkipPhases...)
	return in, nil
}

func (f *initFlags) fromFile(flags *pflag.FlagSet, h *cli.Program) (*config.Init, []string, error) {
	unused, err := cli.RefuseWithConfig(flags, append([]string{"with-node-id"}, cli.EtcdNames...)...)
	if err != nil {
		return nil, nil, err
	}
	docs, err := h.InitDocuments(f.config)
	if err != nil {
		return nil, nil, err
	}
	c := docs.Init
	f.docs = docs
	c.Node.PullSerial = docs.AsksForSerialPulls(kubeadm.KindInit)
	if err := f.etcd.AddTo(&c.Cluster); err != nil {
		return nil, nil, err
	}
	c.Node.Name = cli.WithFile(flags, "node-name", f.flags.Node.Name, c.Node.Name, &unused)
	c.Node.IgnorePreflight = cli.IgnoredChecks(c.Node.IgnorePreflight, f.flags.Node.IgnorePreflight)
	return c, slices.Concat(unused, docs.Warnings), nil
}

// fromFlags parses the flags into the model; every problem is reported.
func (f *initFlags) fromFlags() (*config.Init, error) {
	p, c := &cli.Parser{}, &f.flags
	c.Cluster.ControlPlaneEndpoint = p.HostPort("--control-plane-endpoint", f.endpoint)
	c.Cluster.FeatureGates = p.Gates("--feature-gates", f.featureGates)
	c.Cluster.Networking.PodSubnets = p.Prefixes("--pod-network-cidr", f.podCIDR)
	c.Cluster.Networking.ServiceSubnets = p.Prefixes("--service-cidr", f.serviceCIDR)
	c.Local.Address = p.Address("--apiserver-advertise-address", f.advertiseAddress)
	c.Local.Port = p.Port("--apiserver-bind-port", f.bindPort)
	if f.secretsEncryption {
		c.Cluster.SecretsEncryption = config.On
	}
	c.Tokens = []config.Token{f.token}
	c.Cluster.Etcd.External = f.etcd.External(p, c.Cluster.CertificatesDir)
	c.Cluster.LoadBalancer = f.virtual.Balancer(p)
	c.Cluster.Datastore = f.datastore.Chosen()
	c.Cluster.APIServer.ExtraArgs = p.Args("--apiserver-extra-args", f.apiServerArgs)
	c.Cluster.ControllerManager.ExtraArgs = p.Args("--controller-manager-extra-args", f.controllerManagerArgs)
	c.Cluster.Scheduler.ExtraArgs = p.Args("--scheduler-extra-args", f.schedulerArgs)
	if len(p.Problems) == 0 {
		return c, nil
	}
	// Problems of the other flags are reported at the same time.
	c.Default()
	for _, further := range c.Validate() {
		if flag, ok := cli.FlagOf[further.Path]; ok && !p.Has(flag) {
			p.Add(flag, further.What, further.Fix)
		}
	}
	return nil, &config.InvalidError{Problems: p.Problems}
}
