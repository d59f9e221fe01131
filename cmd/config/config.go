// Package config has the commands hactl config.
package config

import (
	"fmt"
	"net/netip"

	"github.com/spf13/cobra"

	"github.com/hactl/hactl/app/upgrade"
	"github.com/hactl/hactl/cmd/cli"
	"github.com/hactl/hactl/cmd/render"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/kubeadm"
	"github.com/hactl/hactl/config/release"
)

// New returns the commands about configuration files.
func New(h *cli.Program) *cobra.Command {
	c := cli.Group("config", "Manage configuration files",
		newPrint(h), newValidate(h), newMigrate(h), newImages(h), newView(h))
	cli.Describe(c.PersistentFlags(), cli.Vars{"kubeconfig of config": new(string)})
	return c
}

func newPrint(h *cli.Program) *cobra.Command {
	return cli.Group("print", "Print the default or the cluster's configuration",
		printDefaults(h, "init", func(components []string) ([]byte, error) { return initDefaults(h, components) }),
		printDefaults(h, "join", func([]string) ([]byte, error) { return kubeadm.EncodeJoin(joinDefaults(h)) }),
		printDefaults(h, "reset", func([]string) ([]byte, error) {
			r := &config.Reset{CRISocket: placeholderSocket}
			r.Default()
			return kubeadm.EncodeReset(r)
		}),
		printDefaults(h, "upgrade", func([]string) ([]byte, error) {
			u := config.NewUpgrade()
			u.Default()
			return kubeadm.EncodeUpgrade(u)
		}),
		newPrintCluster(h),
	)
}

func printDefaults(h *cli.Program, name string, encode func(components []string) ([]byte, error)) *cobra.Command {
	var components []string
	c := &cobra.Command{
		Use:     name + "-defaults",
		Short:   "Print the default configuration of hactl " + name,
		Long:    "Print the default configuration of hactl " + name + ". Addresses, names and tokens in it are\nplaceholders.\n",
		Example: "  hactl config print " + name + "-defaults > " + name + ".yaml",
		RunE: h.Runs(func(*cobra.Command, []string, render.Renderer) (render.Result, error) {
			data, err := encode(components)
			return cli.Single{"config": string(data)}, err
		}),
	}
	if name == "init" || name == "join" {
		cli.Describe(c.Flags(), cli.Vars{"component-configs": &components})
	}
	return c
}

// placeholderSocket is the same as kubeadm prints.
const placeholderSocket = "unix:///var/run/containerd/containerd.sock"

// initDefaults has no token, so that init makes a secret one.
func initDefaults(h *cli.Program, components []string) ([]byte, error) {
	c := config.NewInit()
	c.Tokens = []config.Token{{TTL: config.DefaultTokenTTL}}
	if h.Kubeadm {
		c.Tokens[0].Value = config.KubeadmExampleToken
	}
	c.Cluster.Version = release.Default().Version
	c.Local.Address = netip.MustParseAddr("1.2.3.4")
	c.Default()
	c.Resolve(config.Facts{Hostname: "node", CRISocket: placeholderSocket})
	c.Node.Taints = nil
	for _, name := range components {
		switch name {
		case kubeadm.KindKubelet:
			c.Cluster.KubeletGiven = true
		case kubeadm.KindKubeProxy:
			c.Cluster.KubeProxyGiven = true
		default:
			return nil, cli.Usage(fmt.Sprintf("%q is not a component configuration", name), "use "+kubeadm.KindKubelet+", "+kubeadm.KindKubeProxy)
		}
	}
	return kubeadm.EncodeInit(c)
}

func joinDefaults(h *cli.Program) *config.JoinNode {
	j := config.NewJoin()
	j.Discovery.Token = &config.TokenDiscovery{
		Token: config.PlaceholderToken, UnsafeSkipCAVerification: true,
		Endpoint: config.HostPort{Host: "kube-apiserver", Port: config.DefaultBindPort},
	}
	if h.Kubeadm {
		j.Discovery.Token.Token = config.KubeadmExampleToken
	}
	j.Default()
	j.Resolve(config.Facts{Hostname: "node", CRISocket: placeholderSocket})
	j.Node.Taints = nil
	return j
}

func newPrintCluster(h *cli.Program) *cobra.Command {
	var kubeconfig string
	c := &cobra.Command{
		Use:     "cluster",
		Short:   "Print the configuration of the running cluster",
		Long:    "Print the configuration of the running cluster, as a file for hactl apply.\n",
		Example: "  hactl config print cluster > kubeadm.yaml",
		RunE: h.Runs(func(c *cobra.Command, _ []string, _ render.Renderer) (render.Result, error) {
			data, err := upgrade.ClusterConfig(c.Context(), h.App, cli.Absolute(kubeconfig))
			return cli.Single{"config": string(data)}, err
		}),
	}
	cli.Describe(c.Flags(), cli.Vars{"kubeconfig of upgrade": &kubeconfig})
	return c
}
