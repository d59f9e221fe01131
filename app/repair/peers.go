package repair

import (
	"cmp"
	"context"
	"errors"
	"path"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/controlplane/roster"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/port/wait"
	"github.com/hactl/hactl/phases/repair"
	"github.com/hactl/hactl/templates/staticpod"
)

// peerFlags is repair.Remedies.PeerFlags. A flag that names its own host ends after its name.
func (s *session) peerFlags(ctx context.Context, component string) (common []string) {
	if s.task.Role != nodeinfo.ControlPlane {
		return nil
	}
	api, err := s.connect(ctx)
	if err != nil {
		return nil
	}
	pods, _ := roster.Pods(ctx, api, component) // without them, only this machine counts
	pods = slices.DeleteFunc(pods, func(p corev1.Pod) bool { return p.Spec.NodeName == s.task.Name || len(p.Spec.Containers) == 0 })
	for i := range pods {
		c := staticpod.Main(&pods[i])
		flags := slices.Concat(c.Command, c.Args)
		peerURL, _ := staticpod.Flag(&pods[i], "initial-advertise-peer-urls")
		address, _ := staticpod.Flag(&pods[i], "advertise-address")
		own := []string{pods[i].Spec.NodeName, pods[i].Status.HostIP, address, etcd.HostOf(peerURL)}
		for j, flag := range flags {
			name, value, _ := strings.Cut(flag, "=")
			if slices.ContainsFunc(own, func(word string) bool { return word != "" && strings.Contains(value, word) }) {
				flags[j] = name + "="
			}
		}
		if i == 0 {
			common = slices.Clone(flags)
		}
		common = slices.DeleteFunc(common, func(flag string) bool { return !slices.Contains(flags, flag) })
	}
	return common
}

// othersHoldTheData refuses members that have nothing of what init creates. A founder without its data
// begins a new cluster under the old ID, so that ID proves nothing.
func (s *session) othersHoldTheData(ctx context.Context, endpoints []string) error {
	prefix := "/registry"
	server := repair.ReadPod(ctx, s.m.Host, roster.APIServer)
	if server != nil {
		given, _ := staticpod.Flag(server, "etcd-prefix")
		prefix = path.Join("/", cmp.Or(given, prefix))
	}
	flags := repair.EtcdFlags(ctx, s.m.Host)
	own := etcd.HostOf(flags("initial-advertise-peer-urls"))
	endpoints = slices.Concat(endpoints, flags.ClientURLs())
	slices.Sort(endpoints)
	for _, url := range slices.Compact(endpoints) {
		isOwn := etcd.HostOf(url) == own || etcd.HostOf(url) == "127.0.0.1"
		if !isOwn && s.isNewEtcd(ctx, url, prefix) {
			return faults.CodeUnsafe.Fault("the member at "+url+" serves a new, empty cluster", errors.New("it has started without its data"))
		}
	}
	return nil
}

// isNewEtcd is false for a member that does not answer, which the replacement itself takes into account.
func (s *session) isNewEtcd(ctx context.Context, url, prefix string) bool {
	if s.m.DialStore == nil {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, wait.Busy)
	defer cancel()
	c := app.StackedCredentials(s.task.CertDir)
	access := &config.ExternalEtcd{Endpoints: []string{url}, CAFile: c.CA, CertFile: c.Cert, KeyFile: c.Key}
	store, hangUp, err := s.m.DialStore(ctx, s.m.Host, access)
	if err != nil {
		return false
	}
	defer func() { _ = hangUp() }()
	lacks := func(key string) bool {
		n, err := store.Count(ctx, key)
		return err == nil && n == 0
	}
	// An etcd host does not know the prefix, unless an API server has written below the usual one.
	if s.task.Role == nodeinfo.EtcdHost && lacks(prefix+"/") {
		return lacks("/")
	}
	return lacks(prefix+"/configmaps/kube-system/kubeadm-config") && lacks(prefix+"/configmaps/kube-public/cluster-info") &&
		lacks(prefix+"/clusterroles/kubeadm:get-nodes")
}
