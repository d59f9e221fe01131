package upgrade

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/hactl/hactl/app/upgrade"
	"github.com/hactl/hactl/cmd/cli"
	"github.com/hactl/hactl/cmd/render"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/kubeadm"
)

// reconfigureFlags adds the flags of all commands that give a node the cluster's configuration.
func reconfigureFlags(s *pflag.FlagSet, in *upgrade.ReconfigureInput) {
	cli.Describe(s, cli.Vars{
		"dry-run": &in.DryRun, "allow-outage": &in.AllowOutage, "kubeconfig of upgrade": &in.Kubeconfig,
		"ignore-preflight-errors": &in.IgnorePreflight,
	})
}

// NewApply returns the command hactl apply.
func NewApply(h *cli.Program) *cobra.Command {
	var in upgrade.ApplyInput
	var file string
	c := &cobra.Command{
		Use:   "apply --config FILE",
		Short: "Change the configuration of a running cluster",
		Long: cli.Text(`
			Change the configuration of a running cluster: component flags, volumes and
			environment, certificate SANs, images, addons, the kubelets and kube-proxy. This
			control plane is updated first, with graceful restarts; a component that fails
			with the new configuration is rolled back. Then run hactl node refresh on the
			other nodes, one at a time. hactl status lists those that still need it.

			FILE holds one or more of ClusterConfiguration, KubeletConfiguration,
			KubeProxyConfiguration and HighAvailability. Each replaces the cluster's whole
			document, so start from the output of hactl config print cluster. Changes that
			a running cluster cannot make are refused, with advice.

			After an interruption, run the same command again. To change all nodes from your
			own machine, use hactl cluster apply.
		`),
		Example: cli.Examples(`
			hactl config print cluster > kubeadm.yaml
			hactl apply --config kubeadm.yaml --dry-run
			hactl apply --config kubeadm.yaml
		`),
		RunE: h.Runs(func(c *cobra.Command, _ []string, r render.Renderer) (render.Result, error) {
			data, err := h.ReadInput(file)
			if err != nil {
				return nil, err
			}
			docs, err := kubeadm.LoadShared(cli.Name(file), data)
			if err != nil {
				return nil, err
			}
			if docs.Hosts != nil && !mayBeControlPlane() {
				return nil, cli.Usage(cli.Name(file)+" describes a whole cluster, and this machine is not a control plane",
					"to apply it to all hosts: hactl cluster apply --config "+file,
					"to see what would be done: hactl cluster plan --config "+file)
			}
			if !slices.ContainsFunc(docs.Kinds, func(kind string) bool {
				return slices.Contains([]string{kubeadm.KindCluster, kubeadm.KindKubelet, kubeadm.KindKubeProxy, kubeadm.KindOwn}, kind)
			}) {
				return nil, cli.Usage(cli.Name(file)+" has no configuration of the cluster", "start from what the cluster has: hactl config print cluster")
			}
			cli.Warn(r, docs.Warnings...)
			in := in
			in.Given, in.Kinds, in.Kubeconfig = &docs.Init.Cluster, docs.Kinds, cli.Absolute(in.Kubeconfig)
			return upgrade.Apply(c.Context(), h.App, in, r.Title, r.Event)
		}),
	}
	cli.Required(c, &file, "config of apply")
	reconfigureFlags(c.Flags(), &in.ReconfigureInput)
	cli.Describe(c.Flags(), cli.Vars{"move-etcd": &in.MoveEtcd, "unsigned": &in.Unsigned})
	return c
}

// mayBeControlPlane is false only if this machine certainly has neither an API server nor
// an administrator's kubeconfig.
func mayBeControlPlane() bool {
	return slices.ContainsFunc([]string{"manifests/kube-apiserver.yaml", "admin.conf"}, func(name string) bool {
		_, err := os.Stat(filepath.Join(config.KubernetesDir, name))
		return !errors.Is(err, fs.ErrNotExist)
	})
}

// NewRefresh returns the command hactl node refresh.
func NewRefresh(h *cli.Program) *cobra.Command {
	var in upgrade.ReconfigureInput
	c := &cobra.Command{
		Use:   "refresh",
		Short: "Apply the cluster's current configuration to this node",
		Long: cli.Text(`
			Apply the cluster's current configuration to this control plane or worker, after
			hactl apply or hactl endpoint set. Manual changes are not reverted.
		`),
		Example: cli.Examples(`
			hactl node refresh
		`),
		RunE: h.Runs(func(c *cobra.Command, _ []string, r render.Renderer) (render.Result, error) {
			in := in
			in.Kubeconfig = cli.Absolute(in.Kubeconfig)
			return upgrade.Refresh(c.Context(), h.App, in, r.Title, r.Event)
		}),
	}
	reconfigureFlags(c.Flags(), &in)
	return c
}

// NewEndpoint returns the commands hactl endpoint.
func NewEndpoint(h *cli.Program) *cobra.Command {
	return cli.Group("endpoint", "Change the address at which clients reach the cluster", newEndpointSet(h))
}

func newEndpointSet(h *cli.Program) *cobra.Command {
	var in upgrade.EndpointInput
	virtual := &cli.VirtualFlags{}
	c := &cobra.Command{
		Use:   "set HOST[:PORT]",
		Short: "Set or change the control-plane endpoint of a running cluster",
		Long: cli.Text(`
			Set or change the control-plane endpoint of a running cluster. A cluster needs one
			before more control planes can join. Both the old and the new address work until
			the last step, so no client is cut off:

			1. The certificate of each control plane gets the new name, and its load
			   balancer the new port: run this command on one of them, then hactl node
			   refresh on the others.
			2. Run the same command again. New clients, this node and the addons use the new
			   address from then on.
			3. Run hactl node refresh on all other nodes. hactl status lists those that may
			   still use the old address.
			4. With --forget-old, the old name is removed from the certificates, and the
			   old port from the control planes' load balancers. Refresh the nodes again.

			The new address must lead to the API servers already, except with --virtual-ip,
			which lets the control planes hold it themselves.
		`),
		Example: cli.Examples(`
			hactl endpoint set lb.example.com:6443

			# Without load balancers: a virtual address on the control planes
			hactl endpoint set 10.0.0.100:16443 --virtual-ip 10.0.0.100/24
		`),
		Args: cli.Arguments(1, 1, "exactly one address"),
		RunE: h.Runs(func(c *cobra.Command, args []string, r render.Renderer) (render.Result, error) {
			endpoint, err := config.ParseHostPort(args[0])
			if err != nil {
				return nil, cli.Usage(err.Error(), "write the address as lb.example.com:6443")
			}
			if endpoint.Port == 0 {
				endpoint.Port = config.DefaultBindPort
			}
			p := &cli.Parser{}
			in := in
			in.Endpoint, in.LoadBalancer, in.Kubeconfig = endpoint, virtual.Balancer(p), cli.Absolute(in.Kubeconfig)
			if len(p.Problems) > 0 {
				return nil, &config.InvalidError{Problems: p.Problems}
			}
			return upgrade.SetEndpoint(c.Context(), h.App, in, r.Title, r.Event)
		}),
	}
	virtual.Register(c.Flags())
	cli.Describe(c.Flags(), cli.Vars{"forget-old": &in.ForgetOld, "unsigned": &in.Unsigned})
	reconfigureFlags(c.Flags(), &in.ReconfigureInput)
	return c
}
