package snapshot

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"sigs.k8s.io/yaml"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/controlplane/atrest"
	"github.com/hactl/hactl/internal/controlplane/roster"
	"github.com/hactl/hactl/internal/etcd/database"
	"github.com/hactl/hactl/internal/etcd/membership"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/staticpods"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/kube"
)

// Keys of an API server. One that ends with "/" or "-" stands for all that begin with it.
const (
	nodes       = registry + "minions/"
	configMaps  = registry + "configmaps/kube-system/"
	coreDNS     = registry + "deployments/kube-system/coredns"
	clusterInfo = registry + "configmaps/kube-public/cluster-info"
	pods        = registry + "pods/kube-system/"
	apiServers  = pods + roster.APIServer + "-"
	leases      = registry + "leases/"
)

// configurations are the ConfigMaps with the configuration of the cluster.
var configurations = []string{"kubeadm-config", "kubelet-config", "hactl-config", "kube-proxy"}

// Files returns the files of the saved node, at their paths.
func (c *Content) Files(ctx context.Context) (host.Files, error) {
	files := host.NewMemory()
	for name, data := range c.files {
		if file, ok := strings.CutPrefix(name, "node/"); ok {
			if err := files.WriteFile(ctx, "/"+file, data, 0o600); err != nil {
				return nil, err
			}
		}
	}
	return files, nil
}

// Cluster returns an API that has the configuration of the saved cluster, its Nodes and the
// Deployment of CoreDNS.
func (c *Content) Cluster(ctx context.Context) (kube.API, error) {
	keys := []string{nodes, coreDNS, clusterInfo, apiServers}
	for _, name := range configurations {
		keys = append(keys, configMaps+name)
	}
	values, err := database.Values(ctx, c.db, keys...)
	if err != nil {
		return nil, err
	}
	api, o := kube.NewMemory(), objects{keys: c.files.storageKeys()}
	for key, value := range values {
		value, provider := o.open(key, value)
		var err error
		if file := c.files["cluster/"+strings.TrimPrefix(key, configMaps)+".yaml"]; value == nil && file != nil {
			value, err = yaml.YAMLToJSON(file)
		}
		switch {
		case err != nil, strings.HasPrefix(key, apiServers):
		case value == nil && key == clusterInfo: // needed only without kubeadm-config
		case value == nil && provider == kms && strings.HasPrefix(key, nodes):
			err = c.addSealedNode(api, strings.TrimPrefix(key, nodes), values)
		case value == nil && provider == kms && key == coreDNS: // all that counts is that it exists
			err = api.Set(&appsv1.Deployment{ObjectMeta: metav1.ObjectMeta{Namespace: metav1.NamespaceSystem, Name: path.Base(coreDNS)}})
		case value == nil:
			return nil, faults.CodeFailed.Fault(fmt.Sprintf("the snapshot has %q only as the API server encrypted it", key),
				fmt.Errorf("it is encrypted with %q, and the snapshot does not have the key", provider),
				"use a snapshot that was saved while an API server answered: hactl etcd snapshot list",
				"to see what a snapshot can restore: hactl etcd snapshot verify FILE")
		case strings.HasPrefix(key, nodes):
			err = add(api, value, &corev1.Node{})
		case key == coreDNS:
			err = add(api, value, &appsv1.Deployment{})
		default:
			err = add(api, value, &corev1.ConfigMap{})
		}
		if err != nil {
			return nil, fmt.Errorf("read %q in the snapshot: %w", key, err)
		}
	}
	return api, nil
}

// addSealedNode adds a Node that only a KMS can decrypt. The database shows its name, and the
// members of etcd and the names of the static pods show which nodes are control planes.
func (c *Content) addSealedNode(api *kube.Overlay, name string, values map[string][]byte) error {
	n := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: name}}
	members, err := c.Members()
	if err != nil {
		return err
	}
	i := slices.IndexFunc(members, func(m etcd.Member) bool { return m.Name == name && len(m.PeerURLs) > 0 })
	if i >= 0 {
		n.Status.Addresses = []corev1.NodeAddress{{Type: corev1.NodeInternalIP, Address: etcd.HostOf(members[i].PeerURLs[0])}}
	}
	if i >= 0 || values[apiServers+name] != nil {
		n.Labels = map[string]string{config.ControlPlaneRole: ""}
	}
	return api.Set(n)
}

// KMS returns the sockets of the KMS plugins that an API server of the saved cluster needs.
func (c *Content) KMS() (sockets []string) {
	for _, name := range slices.Sorted(maps.Keys(c.files)) {
		for _, p := range providers(c.files[name]) {
			if p.name == kms && !slices.Contains(sockets, p.Endpoint) {
				sockets = append(sockets, p.Endpoint)
			}
		}
	}
	return sockets
}

// storedObject is an object that an API server encodes in Protobuf or JSON.
type storedObject interface {
	kube.Object
	Unmarshal([]byte) error
}

func decode(value []byte, obj storedObject) error {
	data, ok := bytes.CutPrefix(value, []byte("k8s\x00"))
	if !ok {
		return json.Unmarshal(value, obj)
	}
	var u runtime.Unknown
	if err := u.Unmarshal(data); err != nil {
		return err
	}
	return obj.Unmarshal(u.Raw)
}

func add(api *kube.Overlay, value []byte, obj storedObject) error {
	if err := decode(value, obj); err != nil {
		return err
	}
	return api.Set(obj)
}

// Forget deletes from the database what the control planes of the saved cluster had: the
// Nodes of those that are gone, and the leases and static pods of all, also of node, which
// replaces one of them. So a new one need not wait until leases end.
func (c *Content) Forget(node string, gone []string) error {
	keys := []string{registry + "masterleases/", leases + "kube-system/apiserver-", leases + "kube-system/" + membership.LeaseName}
	for _, component := range staticpods.Components() {
		keys = append(keys, leases+"kube-system/"+component)
		for _, n := range append(gone, node) {
			keys = append(keys, pods+component+"-"+n)
		}
	}
	for _, n := range gone {
		keys = append(keys, nodes+n, registry+"csinodes/"+n, leases+"kube-node-lease/"+n)
	}
	return database.Delete(c.db, keys...)
}

// storageKeys returns the keys of all encryption configurations.
func (a archived) storageKeys() (list []storageKey) {
	for _, name := range slices.Sorted(maps.Keys(a)) {
		if path.Base(name) != atrest.HistoryName { // no API server reads it
			list = append(list, storageKeys(a[name])...)
		}
	}
	return list
}
