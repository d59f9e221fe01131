package cmd

import (
	"github.com/spf13/cobra"

	"github.com/hactl/hactl/cmd/cli"
	"github.com/hactl/hactl/cmd/cluster"
)

// newCluster returns hactl cluster. Its help has a whole file, because a user of the
// binary may not have the manual.
func newCluster(h *cli.Program) *cobra.Command {
	c := cluster.New(h)
	c.Long = cli.Text(`
		Manage a whole cluster from one file, over SSH. To add, replace or upgrade nodes,
		edit the file and run hactl cluster apply again. The file is the one that --config
		names, or else HACTL_CLUSTER_FILE, or else cluster.yaml in this directory.

		The file has kubeadm's documents and one Hosts document. Here, three control planes
		share the free address 10.0.0.100:

		  apiVersion: kubeadm.k8s.io/v1beta4
		  kind: ClusterConfiguration
		  kubernetesVersion: v1.37.4
		  controlPlaneEndpoint: 10.0.0.100:16443
		  ---
		  apiVersion: hactl.io/v1alpha1
		  kind: HighAvailability
		  secretsEncryption: true
		  loadBalancer: {virtualIP: 10.0.0.100/24}
		  ---
		  apiVersion: hactl.io/v1alpha1
		  kind: Hosts
		  podNetwork: flannel
		  openFirewall: true
		  hosts:
		  - {name: cp-1, address: 10.0.0.11, role: control-plane}
		  - {name: cp-2, address: 10.0.0.12, role: control-plane}
		  - {name: cp-3, address: 10.0.0.13, role: control-plane}
		  - {name: worker-1, address: 10.0.0.21}
	`)
	c.Example = cli.Examples(`
		hactl cluster new 10.0.0.11 10.0.0.12 10.0.0.13 --virtual-ip 10.0.0.100/24 >cluster.yaml
		hactl cluster plan
		hactl cluster apply
		hactl cluster kubeconfig >admin.conf
	`)
	return c
}
