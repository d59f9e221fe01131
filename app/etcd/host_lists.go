package etcd

import (
	"bytes"
	"context"
	"slices"

	clientv3 "go.etcd.io/etcd/client/v3"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/controlplane/roster"
	"github.com/hactl/hactl/internal/etcd/etcdlist"
	"github.com/hactl/hactl/internal/port/wait"
	"github.com/hactl/hactl/internal/report"
)

// mostServers bounds the pods that are read from etcd.
const mostServers = 100

// serverLists says what a change of members means for the API servers.
type serverLists struct {
	// unread says that no API server was found: there may be none yet, or their data has another prefix or is encrypted.
	unread   bool
	outdated []string
}

// compareLists reads the API servers' pods from etcd itself, because an etcd host has no access to the API.
// Members may still include those that are removed.
func (h *Hoster) compareLists(ctx context.Context, members, removed []etcd.Member) *serverLists {
	members = slices.DeleteFunc(slices.Clone(members), func(m etcd.Member) bool {
		return slices.ContainsFunc(removed, func(gone etcd.Member) bool { return gone.ID == m.ID })
	})
	var urls []string
	for _, m := range members {
		if !m.Learner {
			urls = append(urls, m.ClientURLs...)
		}
	}
	if h.DialDatastore == nil || len(urls) == 0 {
		return &serverLists{unread: true}
	}
	ctx, cancel := context.WithTimeout(ctx, wait.Prompt)
	defer cancel()
	store, hangUp, err := h.DialDatastore(ctx, h.Host, app.StackedCredentials(h.In.CertDir), urls)
	if err != nil {
		return &serverLists{unread: true}
	}
	defer func() { _ = hangUp() }() // nothing was written
	lists := storedLists(ctx, store.Keys())
	return &serverLists{unread: len(lists) == 0, outdated: lists.Outdated(members, removed)}
}

// storedLists returns the lists in the mirror pods of the API servers, none if they cannot be read.
func storedLists(ctx context.Context, keys clientv3.KV) etcdlist.Lists {
	lists := etcdlist.Lists{}
	pods, err := keys.Get(ctx, "/registry/pods/kube-system/"+roster.APIServer+"-", clientv3.WithPrefix(), clientv3.WithLimit(mostServers))
	if err != nil {
		return nil
	}
	for _, stored := range pods.Kvs {
		var pod corev1.Pod
		if pod.Unmarshal(storedObject(stored.Value)) != nil || pod.Labels["component"] != roster.APIServer || len(pod.Spec.Containers) == 0 {
			continue
		}
		if isControlPlane(ctx, keys, pod.Spec.NodeName) { // any kubelet can publish such a pod
			lists[pod.Spec.NodeName] = app.EtcdOfServer(&pod).Endpoints
		}
	}
	return lists
}

func isControlPlane(ctx context.Context, keys clientv3.KV, name string) bool {
	stored, err := keys.Get(ctx, "/registry/minions/"+name)
	if err != nil || len(stored.Kvs) == 0 {
		return false
	}
	var node corev1.Node
	if node.Unmarshal(storedObject(stored.Kvs[0].Value)) != nil {
		return false
	}
	_, labeled := node.Labels[config.ControlPlaneRole]
	return labeled
}

// storedObject unwraps a value in Kubernetes' protobuf encoding. It returns nil for any other.
func storedObject(value []byte) []byte {
	var envelope runtime.Unknown
	if data, found := bytes.CutPrefix(value, []byte("k8s\x00")); !found || envelope.Unmarshal(data) != nil {
		return nil
	}
	return envelope.Raw
}

// print writes nothing for nil, which means that nothing was compared.
func (l *serverLists) print(p *report.Printer) {
	if l == nil {
		return
	}
	for _, sentence := range l.outdated {
		p.Line("After this change, %s.", sentence)
	}
	if len(l.outdated) > 0 {
		p.Line("%s", etcdlist.Fix)
	} else if l.unread {
		p.Line("If API servers use this etcd already, they do not learn of this change: update their etcd.external.endpoints.")
	}
}
