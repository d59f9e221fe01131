package repair

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/controlplane/roster"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/port/wait"
	"github.com/hactl/hactl/phases/certs/kubeconfig"
	"github.com/hactl/hactl/phases/repair"
	"github.com/hactl/hactl/phases/upgrade/rollout"
	"github.com/hactl/hactl/templates/staticpod"
)

const usualPort = 6443

// serverOf returns the URL in a kubeconfig, "" if it cannot be read.
func (s *session) serverOf(ctx context.Context, file string) string {
	if conf, err := nodefiles.ReadKubeconfig(ctx, s.m.Host, file); err == nil && conf.Usable() == nil {
		return conf.Cluster.Server
	}
	return ""
}

func (s *session) ownServer(ctx context.Context) string { return s.local(ctx).URL() }

// local returns the address of this control plane's API server, from any file that still has it.
func (s *session) local(ctx context.Context) config.Endpoint {
	if pod := repair.ReadPod(ctx, s.m.Host, roster.APIServer); pod != nil {
		address, _ := staticpod.Flag(pod, "advertise-address")
		port, _ := staticpod.Flag(pod, "secure-port")
		if at, err := netip.ParseAddrPort(net.JoinHostPort(address, port)); err == nil {
			return config.Endpoint{Address: at.Addr(), Port: at.Port()}
		}
	}
	prefixes, _ := s.m.Addresses()
	isOwn := func(a netip.Addr) bool {
		return a.IsGlobalUnicast() && slices.ContainsFunc(prefixes, func(p netip.Prefix) bool { return p.Addr() == a })
	}
	// Older versions of kubeadm give these files the endpoint, which may be a virtual address of this machine.
	endpoint := s.serverOf(ctx, nodefiles.Conf("admin.conf"))
	for _, name := range []string{"scheduler.conf", "controller-manager.conf", "kubelet.conf"} {
		server := s.serverOf(ctx, nodefiles.Conf(name))
		at, err := netip.ParseAddrPort(strings.TrimPrefix(server, "https://"))
		if err == nil && isOwn(at.Addr()) && (server != endpoint || name == "scheduler.conf") {
			return config.Endpoint{Address: at.Addr(), Port: at.Port()}
		}
	}
	local := config.Endpoint{Port: usualPort}
	if s.in.Config != nil {
		local.Address, local.Port = s.in.Config.Local.Address, cmp.Or(s.in.Config.Local.Port, usualPort)
	}
	if peer, err := netip.ParseAddr(etcd.HostOf(repair.EtcdFlags(ctx, s.m.Host)("initial-advertise-peer-urls"))); err == nil {
		local.Address = peer
	}
	if !isOwn(local.Address) {
		local.Address, _ = s.m.Address()
	}
	return local
}

// ownAPI is connect for callers that do without the API; it returns nil if none answers.
func (s *session) ownAPI(ctx context.Context) kube.API {
	api, _ := s.connect(ctx)
	return api
}

// connect returns the API of this node's cluster through the first server that is ready: as an
// administrator on a control plane, and otherwise as the kubelet.
func (s *session) connect(ctx context.Context) (kube.API, error) {
	if s.api != nil && kube.Probe(ctx, s.api, wait.Prompt).State == kube.Ready {
		return s.api, nil
	}
	servers, port := []string{""}, strconv.Itoa(usualPort)
	if s.task.Role == nodeinfo.ControlPlane {
		servers, port = []string{s.ownServer(ctx), ""}, strconv.Itoa(int(s.local(ctx).Port))
	}
	for _, peer := range s.in.Peers {
		servers = append(servers, "https://"+net.JoinHostPort(peer, port))
	}
	var first error
	for _, server := range servers {
		api, err := s.dial(ctx, server)
		if err == nil && isEmpty(ctx, api) {
			err = errors.New("it serves a new, empty cluster")
		}
		if err == nil {
			s.api = api
			return api, nil
		}
		first = cmp.Or(first, err)
	}
	return nil, faults.CodeFailed.Fault("no API server is ready", fmt.Errorf("%w: %w", repair.ErrBlocked, first),
		"see what is wrong, on a control plane: hactl status")
}

// dial connects to one server; "" is the one in the kubeconfig.
func (s *session) dial(ctx context.Context, server string) (kube.API, error) {
	if s.task.Role != nodeinfo.ControlPlane {
		api := s.m.DialAPI(s.m.Host, server, []string{s.task.Kubelet.Kubeconfig})
		return api, kube.Probe(ctx, api, wait.Prompt).Err
	}
	api := s.m.DialAPI(s.m.Host, server, []string{nodefiles.Conf("admin.conf")})
	if err := kube.Probe(ctx, api, wait.Prompt).Err; err != nil {
		return nil, err
	}
	if err := api.Get(ctx, configMap(rollout.ClusterConfigMap)); apierrors.IsForbidden(err) {
		return s.elevated(ctx, server)
	}
	return api, nil
}

// elevated connects as a user whose rights need no binding. Without super-admin.conf, it issues a
// certificate that stays in memory.
func (s *session) elevated(ctx context.Context, server string) (kube.API, error) {
	file := nodefiles.Conf("super-admin.conf")
	server = cmp.Or(server, s.serverOf(ctx, nodefiles.Conf("admin.conf")))
	if api := s.m.DialAPI(s.m.Host, server, []string{file}); nodefiles.Any(ctx, s.m.Host, file) && kube.Probe(ctx, api, wait.Prompt).Answered {
		return api, nil
	}
	files := host.NewOverlay(s.m.Host)
	task := &kubeconfig.Task{
		Host: files, Dir: config.KubernetesDir, CertDir: s.task.CertDir, ClusterName: "repair", Endpoint: server,
		Algorithm: certs.ECDSAP256, Validity: time.Hour, Now: s.m.Now,
	}
	if err := errors.Join(files.Remove(ctx, file), run(ctx, s, kubeconfig.Phase(), task, "kubeconfig/super-admin")); err != nil {
		return nil, fmt.Errorf("admin.conf has lost its rights, and no other credentials can be issued here: %w", err)
	}
	return s.m.DialAPI(files, server, []string{file}), nil
}

func configMap(name string) *corev1.ConfigMap {
	return &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Namespace: metav1.NamespaceSystem, Name: name}}
}

func isMissing(ctx context.Context, api kube.API, object kube.Object) bool {
	return apierrors.IsNotFound(api.Get(ctx, object.DeepCopyObject().(kube.Object)))
}

// isEmpty reports whether a cluster has nothing of what init creates. To fill it would hide that its
// data is lost.
func isEmpty(ctx context.Context, api kube.API) bool {
	return !slices.ContainsFunc([]kube.Object{
		configMap(rollout.ClusterConfigMap), configMap(rollout.KubeletConfigMap),
		&corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Namespace: metav1.NamespacePublic, Name: "cluster-info"}},
		&rbacv1.ClusterRole{ObjectMeta: metav1.ObjectMeta{Name: "kubeadm:get-nodes"}},
	}, func(object kube.Object) bool { return !isMissing(ctx, api, object) })
}

func (s *session) servesEmptyCluster(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, wait.Connect)
	defer cancel()
	api, err := s.dial(ctx, s.ownServer(ctx))
	return err == nil && isEmpty(ctx, api)
}
