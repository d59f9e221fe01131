// Package kubeadm reads and writes kubeadm's configuration files: the kinds of
// kubeadm.k8s.io in versions v1beta2, v1beta3, v1beta4 and v1, the component
// configurations, and hactl's own document. It refuses unknown fields, with their
// place in the file, and returns the model of package config; wire types are
// private. It does no I/O, and writes v1beta4, except for clusters that store v1beta3.
package kubeadm

import (
	"reflect"
	"slices"

	kubeproxy "k8s.io/kube-proxy/config/v1alpha1"
	kubelet "k8s.io/kubelet/config/v1beta1"

	"github.com/hactl/hactl/config/kubeadm/wire"
)

const (
	group          = "kubeadm.k8s.io"
	kubeletGroup   = "kubelet.config.k8s.io"
	kubeProxyGroup = "kubeproxy.config.k8s.io"
	ownGroup       = "hactl.io" // kubeadm ignores documents of groups that it does not know

	// Version is the version of kubeadm's kinds that is written.
	Version = "v1beta4"

	// ownVersion is the version of hactl's own kind.
	ownVersion = "v1alpha1"

	separator = "---\n"
)

// The kinds that are read.
const (
	KindInit      = "InitConfiguration"
	KindCluster   = "ClusterConfiguration"
	KindJoin      = "JoinConfiguration"
	KindReset     = "ResetConfiguration"
	KindUpgrade   = "UpgradeConfiguration"
	KindKubelet   = "KubeletConfiguration"
	KindKubeProxy = "KubeProxyConfiguration"
	KindOwn       = "HighAvailability"
	KindHosts     = "Hosts"

	// kindStatus was stored in the cluster until v1beta2. It is not configuration.
	kindStatus = "ClusterStatus"
)

// kind is one kind of document, with its versions, newest first.
type kind struct {
	group, name string
	versions    []string
	typ         reflect.Type
}

var (
	allVersions = []string{"v1beta4", "v1beta3", "v1beta2", "v1"}
	newVersions = []string{"v1beta4", "v1"}

	kinds = []kind{
		{group, KindInit, allVersions, reflect.TypeFor[wire.InitConfiguration]()},
		{group, KindCluster, allVersions, reflect.TypeFor[wire.ClusterConfiguration]()},
		{group, KindJoin, allVersions, reflect.TypeFor[wire.JoinConfiguration]()},
		{group, KindReset, newVersions, reflect.TypeFor[wire.ResetConfiguration]()},
		{group, KindUpgrade, newVersions, reflect.TypeFor[wire.UpgradeConfiguration]()},
		{kubeletGroup, KindKubelet, []string{"v1beta1"}, reflect.TypeFor[kubelet.KubeletConfiguration]()},
		{kubeProxyGroup, KindKubeProxy, []string{"v1alpha1"}, reflect.TypeFor[kubeproxy.KubeProxyConfiguration]()},
		{ownGroup, KindOwn, []string{ownVersion}, reflect.TypeFor[highAvailability]()},
		{ownGroup, KindHosts, []string{ownVersion}, reflect.TypeFor[wire.Hosts]()},
	}
)

func kindNamed(name string) (kind, bool) {
	for _, k := range kinds {
		if k.name == name {
			return k, true
		}
	}
	return kind{}, false
}

// groups are the API groups that are read.
var groups = []string{group, kubeletGroup, kubeProxyGroup, ownGroup}

func ours(apiGroup string) bool { return slices.Contains(groups, apiGroup) }
