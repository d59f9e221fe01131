// Package rollout is the phase family of changes of the cluster's configuration: which
// settings a running cluster can change, and which nodes still have the earlier ones.
package rollout

import (
	"bytes"
	"cmp"
	"errors"
	"path"
	"reflect"
	"slices"
	"strings"

	kubelet "k8s.io/kubelet/config/v1beta1"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/kubeadm"
	"github.com/hactl/hactl/internal/controlplane/atrest"
	"github.com/hactl/hactl/internal/controlplane/failover"
	"github.com/hactl/hactl/internal/controlplane/profile"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/lb/vrrp"
	"github.com/hactl/hactl/internal/node/nodefiles"
)

// Merge returns the configuration of a cluster with what a file says of it. Kinds are the
// kinds of documents in the file; what the others hold stays. So does what the file leaves
// at its default and no running cluster can change, because init may have got it as a flag.
func Merge(cluster, given *config.Cluster, kinds []string) *config.Cluster {
	c := *cluster
	if slices.Contains(kinds, kubeadm.KindCluster) {
		c = *given
		c.Kubelet, c.KubeletGiven, c.KubeProxy, c.KubeProxyGiven = cluster.Kubelet, cluster.KubeletGiven, cluster.KubeProxy, cluster.KubeProxyGiven
		c.HighAvailability, c.KubeletKeys = cluster.HighAvailability, cluster.KubeletKeys
		keepFixed(&c, cluster)
	}
	if slices.Contains(kinds, kubeadm.KindKubelet) {
		c.Kubelet, c.KubeletKeys = *given.Kubelet.DeepCopy(), given.KubeletKeys
		underive(&c.Kubelet, given)
		c.Default()
		c.KubeletGiven = c.KubeletGiven || !reflect.DeepEqual(c.Kubelet, cluster.Kubelet) || c.KubeletKeys != cluster.KubeletKeys
	}
	if slices.Contains(kinds, kubeadm.KindKubeProxy) {
		c.KubeProxy, c.KubeProxyGiven = given.KubeProxy, true
	}
	if slices.Contains(kinds, kubeadm.KindOwn) {
		c.HighAvailability = given.HighAvailability
		c.LoadBalancer = vrrp.Complete(given.LoadBalancer, cluster.LoadBalancer)
		c.NodeIdentity, c.Datastore = cmp.Or(given.NodeIdentity, cluster.NodeIdentity), cmp.Or(given.Datastore, cluster.Datastore)
		c.Profile = cmp.Or(given.Profile, cluster.Profile)
		c.SecretsEncryption = cmp.Or(given.SecretsEncryption, cluster.SecretsEncryption)
		c.PreviousPorts = c.PortsKeptFrom(cluster, config.DefaultBindPort)
		if given.PreviousPorts != "" { // a list with only the endpoint's port drops all others
			c.PreviousPorts = given.PreviousPorts.Without(cmp.Or(c.ControlPlaneEndpoint.Port, config.DefaultBindPort))
		}
	}
	if WidensPods(cluster, &c) && c.KubeProxy.ClusterCIDR == config.Join(cluster.Networking.PodSubnets) {
		c.KubeProxy.ClusterCIDR = config.Join(c.Networking.PodSubnets)
	}
	profile.Follow(cluster, &c)
	failover.Follow(cluster, &c)
	return &c
}

// keepFixed takes from the cluster what c leaves at its default and cannot change.
func keepFixed(c, cluster *config.Cluster) {
	var usual config.Cluster
	usual.Default()
	if c.VersionIsLabel() {
		c.Version = cluster.Version
	}
	if c.Etcd.External == nil && cluster.Etcd.External != nil && reflect.DeepEqual(c.Etcd.Local, usual.Etcd.Local) {
		c.Etcd = cluster.Etcd
	}
	if c.Etcd.Local != nil && cluster.Etcd.Local != nil && c.Etcd.Local.DataDir == usual.Etcd.Local.DataDir {
		local := *c.Etcd.Local
		local.DataDir, c.Etcd.Local = cluster.Etcd.Local.DataDir, &local
	}
	if l := c.Etcd.Local; cluster.Emulated() != "" && l != nil && l.ImageTag == "" && cluster.Etcd.Local != nil {
		l.ImageTag = cluster.Etcd.Local.ImageTag // of the version before, until the upgrade is finished
	}
	keepArgs(&c.APIServer, cluster.APIServer)
	keepArgs(&c.ControllerManager, cluster.ControllerManager)
	keepArgs(&c.Scheduler, cluster.Scheduler)
	keep(&c.Name, cluster.Name, usual.Name)
	keep(&c.ControlPlaneEndpoint, cluster.ControlPlaneEndpoint, usual.ControlPlaneEndpoint)
	keep(&c.Networking.ServiceSubnets, cluster.Networking.ServiceSubnets, usual.Networking.ServiceSubnets)
	keep(&c.Networking.PodSubnets, cluster.Networking.PodSubnets, usual.Networking.PodSubnets)
	keep(&c.Networking.DNSDomain, cluster.Networking.DNSDomain, usual.Networking.DNSDomain)
	keep(&c.CertificatesDir, cluster.CertificatesDir, usual.CertificatesDir)
	keep(&c.CAValidity, cluster.CAValidity, usual.CAValidity)
	atrest.Set(c, atrest.ModeOf(cluster))
}

// keepArgs keeps the arguments that init and upgrade add to those of the user.
func keepArgs(c *config.Component, now config.Component) {
	for _, name := range []string{"profiling", config.EmulatedVersion} {
		_, given := config.LastArg(c.ExtraArgs, name)
		if a, has := config.LastArg(now.ExtraArgs, name); has && !given {
			c.ExtraArgs = append(slices.Clip(c.ExtraArgs), a)
		}
	}
}

// underive clears the settings of a kubelet that follow from those of the cluster in its
// file: that may leave out what the running cluster has.
func underive(k *kubelet.KubeletConfiguration, given *config.Cluster) {
	if slices.Equal(k.ClusterDNS, []string{given.DNSAddress().String()}) {
		k.ClusterDNS = nil
	}
	if k.ClusterDomain == given.Networking.DNSDomain {
		k.ClusterDomain = ""
	}
	if x := &k.Authentication.X509; x.ClientCAFile == path.Join(given.CertificatesDir, "ca.crt") {
		x.ClientCAFile = ""
	}
}

func keep[T any](value *T, now, usual T) {
	if reflect.DeepEqual(*value, usual) {
		*value = now
	}
}

// Change is a setting that another configuration has with another value. From and To are
// "" where it is not set; a value that may be secret is a fingerprint.
type Change struct {
	Setting string `json:"setting"`
	From    string `json:"from,omitempty"`
	To      string `json:"to,omitempty"`
}

// Compare returns the settings that differ, by name.
func Compare(from, to *config.Cluster) ([]Change, error) {
	if reflect.DeepEqual(completed(from), completed(to)) { // each plan asks, and encoding is slow
		return nil, nil
	}
	var records [2]nodefiles.Record
	for i, c := range []*config.Cluster{from, to} {
		var err error
		if records[i].Config, err = settings(c); err != nil {
			return nil, err
		}
	}
	var list []Change
	for _, d := range nodefiles.Differ(&records[0], &records[1]) {
		if value := cmp.Or(d.Given, d.Recorded); strings.HasSuffix(d.Path, "["+value+"].name") {
			continue // the path of the value has the name, too
		}
		list = append(list, Change{strings.TrimPrefix(d.Path, "clusterConfiguration."), d.Recorded, d.Given})
	}
	return list, nil
}

// settings returns the settings of a configuration with their values.
func settings(c *config.Cluster) (map[string]string, error) {
	docs, err := encode(completed(c))
	if err != nil {
		return nil, err
	}
	return nodefiles.Flatten(docs)
}

// completed returns a copy of a configuration with all defaults, in which each document counts as given.
func completed(c *config.Cluster) *config.Cluster {
	complete := config.Init{Cluster: *c}
	complete.Resolve(config.Facts{Address: c.FirstServiceAddress()}) // of the right IP family
	complete.Cluster.KubeletGiven = true
	complete.Cluster.KubeProxyGiven = true
	return &complete.Cluster
}

// encode returns the documents of a cluster's configuration, also those that no user gave.
func encode(c *config.Cluster) ([]byte, error) {
	whole := *c
	whole.KubeProxyGiven = true
	return Documents(&whole)
}

// Documents returns the configuration of a cluster as a file that Merge takes.
func Documents(c *config.Cluster) ([]byte, error) {
	whole := *c
	whole.KubeletGiven = true
	docs, err := kubeadm.EncodeInit(&config.Init{Cluster: whole})
	_, docs, _ = bytes.Cut(docs, []byte("\n---\n")) // without InitConfiguration
	return docs, err
}

// fixed are the settings that a running cluster keeps, by the beginning of their names,
// with the reason and what to do instead.
var fixed = []struct {
	setting, why string
	fix          faults.Action
}{
	{"kubernetesVersion", "each node changes its version by an upgrade",
		faults.Here.Run("", "hactl upgrade apply VERSION").Then("or leave kubernetesVersion out")},
	{"controlPlaneEndpoint", "clients need both addresses for a while",
		faults.Here.Run("", "hactl endpoint set HOST:PORT")},
	{"networking.serviceSubnet", "Services keep their addresses",
		faults.AnyControlPlane.Run("to add a range, create a ServiceCIDR object", "kubectl explain servicecidr")},
	{"networking.podSubnet", "nodes keep the ranges that they have, and pods their addresses",
		faults.Say("with hactl's flannel, choose a range that contains the old one; " +
			"otherwise add one with the means of your network plugin, or create a new cluster")},
	{"networking.dnsDomain", "running pods and the issuer of tokens have the old name",
		faults.AnyControlPlane.Run("let CoreDNS answer for another domain, too", "kubectl -n kube-system edit configmap coredns")},
	{"clusterName", "kubeconfigs and resources of cloud providers have the old name",
		faults.Operator.Run("keep the name; contexts can be renamed", "kubectl config rename-context")},
	{"certificatesDir", "all components read their files there",
		faults.Say("keep the directory")},
	{"caCertificateValidityPeriod", "the CAs exist already",
		faults.Here.Run("replace them one by one", "hactl certs renew ca")},
	{"highAvailability.datastore", "the data would stay where it is",
		faults.Here.Run("", "hactl datastore migrate --to etcd").Then("or leave datastore as it is")},
	{"etcd.local.dataDir", "the data would stay in the old directory",
		faults.Say("mount the other disk at the old directory, on one node at a time")},
}

// BesidesEtcd returns the changes without those that a move of etcd brings.
func BesidesEtcd(changes []Change) []Change {
	return slices.DeleteFunc(slices.Clone(changes), func(c Change) bool { return strings.HasPrefix(c.Setting, "etcd.") })
}

// Refuse returns a fault that names the changes which a running cluster cannot make, nil if
// there are none. Moves says that etcd would move between the control planes and other hosts.
func Refuse(changes []Change, moves bool) error {
	var settings, reasons []string
	var fixes []faults.Action
	add := func(setting, why string, fix faults.Action) {
		settings, reasons, fixes = append(settings, setting), append(reasons, setting+": "+why), append(fixes, fix.Under(setting))
	}
	if moves {
		add("etcd", "the data would stay where it is",
			faults.Here.Run("move its members first, and pass --move-etcd", "hactl etcd move --help"))
	}
	for _, f := range fixed {
		i := slices.IndexFunc(changes, func(c Change) bool { return c.Setting == f.setting || strings.HasPrefix(c.Setting, f.setting+".") })
		if i >= 0 && !(moves && strings.HasPrefix(f.setting, "etcd.")) {
			add(f.setting, f.why, f.fix)
		}
	}
	if len(settings) == 0 {
		return nil
	}
	return faults.CodeUsage.Fault("a running cluster cannot change "+strings.Join(settings, ", "),
		errors.New(strings.Join(reasons, "\n"))).
		With(fixes...)
}
