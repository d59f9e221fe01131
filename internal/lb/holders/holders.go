// Package holders finds the kube-vips of a cluster, and the one that holds the address. It changes nothing.
//
// A pod counts only in kube-system, where tenants create none, and on a Node with the control-plane label,
// which a kubelet cannot give to itself.
package holders

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/utils/ptr"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/lb/kubevip"
	"github.com/hactl/hactl/internal/nodeinfo"
)

// PodsPath is where List asks for pods. Only a raw request can select those of one node.
const PodsPath = "/api/v1/namespaces/kube-system/pods"

// API is the part of a kube.API that this package reads.
type API interface {
	List(ctx context.Context, list runtime.Object, namespace, selector string) error
	Raw(ctx context.Context, path string) ([]byte, error)
}

// KubeVIP is the kube-vip of one control plane, with what is needed to act on it.
type KubeVIP struct {
	nodeinfo.KubeVIP
	Lease kubevip.Lease
	// Pod has the name and the namespace by which the container runtime knows it.
	Pod *corev1.Pod
}

// List returns the kube-vips that the API shows, by the names of their Nodes. The state of one whose
// host is down is stale.
func List(ctx context.Context, api API, now time.Time) ([]KubeVIP, error) {
	nodes := &corev1.NodeList{}
	if err := api.List(ctx, nodes, "", config.ControlPlaneRole); err != nil {
		return nil, fmt.Errorf("list the control planes: %w", err)
	}
	found := make([][]KubeVIP, len(nodes.Items))
	errs := make([]error, len(nodes.Items))
	var group sync.WaitGroup
	for i, n := range nodes.Items {
		group.Go(func() { found[i], errs[i] = onNode(ctx, api, n.Name, now) })
	}
	group.Wait()
	list := slices.Concat(found...)
	slices.SortStableFunc(list, func(a, b KubeVIP) int { return cmp.Compare(a.Node, b.Node) })
	if err := errors.Join(errs...); err != nil {
		return nil, fmt.Errorf("list the pods of the control planes: %w", err)
	}
	return list, markHolders(ctx, api, list)
}

func onNode(ctx context.Context, api API, node string, now time.Time) (list []KubeVIP, err error) {
	query := url.Values{
		"fieldSelector": {"spec.nodeName=" + node},
		"labelSelector": {"component notin (etcd,kube-apiserver,kube-controller-manager,kube-scheduler),k8s-app notin (kube-proxy,kube-dns)"},
	}
	data, err := api.Raw(ctx, PodsPath+"?"+query.Encode())
	if apierrors.IsNotFound(err) {
		return nil, nil
	}
	var pods corev1.PodList
	if err == nil {
		err = json.Unmarshal(data, &pods)
	}
	for _, pod := range pods.Items {
		instance := kubevip.Find(&pod)
		if instance == nil || pod.Spec.NodeName != node {
			continue
		}
		k := describe(instance, &pod)
		k.Node = node
		k.SetState(instance.State(&pod, now))
		list = append(list, k)
	}
	return list, err
}

func describe(instance *kubevip.Instance, pod *corev1.Pod) KubeVIP {
	k := KubeVIP{Lease: instance.Lease, Pod: pod}
	k.Container = textfile.Foreign(instance.Container)
	k.Addresses = slices.DeleteFunc(instance.Addresses, func(a string) bool { return !isHost(a) })
	k.HandoverSeconds = int(math.Ceil(instance.Lease.Handover().Seconds()))
	if owner := metav1.GetControllerOf(pod); owner != nil && owner.Kind == "DaemonSet" {
		k.DaemonSet = textfile.Foreign(owner.Name)
	}
	return k
}

func isHost(name string) bool {
	if a, err := netip.ParseAddr(name); err == nil {
		return a.Zone() == ""
	}
	return len(validation.IsDNS1123Subdomain(name)) == 0
}

// SetState records what the pod or its containers show.
func (k *KubeVIP) SetState(s kubevip.State) {
	k.State = string(s)
	k.Works = s.Works()
}

func markHolders(ctx context.Context, api API, list []KubeVIP) error {
	holders := map[kubevip.Lease]string{}
	for i := range list {
		k := &list[i]
		if k.Lease.Name == "" {
			k.Holds = k.Works
			continue
		}
		holder, known := holders[k.Lease]
		if !known {
			var err error
			if holder, err = Holder(ctx, api, k.Lease); err != nil && !apierrors.IsNotFound(err) {
				return err
			}
			holders[k.Lease] = holder
		}
		k.Holds = k.Works && Names(holder, k.Node)
	}
	return nil
}

// Holder returns the name in a Lease, which is "" if the Lease was released. That name comes from outside.
// The error satisfies apierrors.IsNotFound if the Lease does not exist.
func Holder(ctx context.Context, api API, lease kubevip.Lease) (string, error) {
	leases := &coordinationv1.LeaseList{}
	if err := api.List(ctx, leases, lease.Namespace, ""); err != nil {
		return "", fmt.Errorf("read the Lease of %s: %w", kubevip.Name, err)
	}
	for _, l := range leases.Items {
		if l.Name == lease.Name {
			return ptr.Deref(l.Spec.HolderIdentity, ""), nil
		}
	}
	return "", fmt.Errorf("read the Lease of %s: %w", kubevip.Name, apierrors.NewNotFound(coordinationv1.Resource("leases"), lease.Name))
}

// Names reports whether the holder of a Lease is this host. Either name may lack the domain of the other.
func Names(holder, host string) bool {
	holder = strings.ToLower(holder) + "."
	host = strings.ToLower(host) + "."
	return holder != "." && (strings.HasPrefix(holder, host) || strings.HasPrefix(host, holder))
}
