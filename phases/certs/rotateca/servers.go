package rotateca

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/controlplane/roster"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/staticpods"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/report"
)

const (
	kubelet     = "kubelet"
	kubeletPort = 10250
	// proofLimit is how long servers that have been reported as working may fail their probes.
	proofLimit = 15 * time.Second
)

// server is an API server, a kubelet, or a port of etcd or kine.
type server struct {
	host, kind, address string
	failure             error
}

func (s server) verifies(k Key) bool {
	if s.kind == kubelet {
		return k == ClusterCA
	}
	return (s.kind == etcdPod) == (k == EtcdCA)
}

func (s server) explain() error {
	return errors.New(textfile.Foreign(fmt.Sprintf("%s of %s at %s: %v", s.kind, s.host, s.address, s.failure)))
}

// serverAt returns the server behind the first of some URLs.
func serverAt(host, kind, urls string) server {
	first, _, _ := strings.Cut(urls, ",")
	return server{host: textfile.Foreign(host), kind: kind, address: strings.TrimPrefix(first, "https://")}
}

func kubeletOf(n *corev1.Node) server {
	address := append(roster.Addresses(n), n.Name)[0]
	port := cmp.Or(n.Status.DaemonEndpoints.KubeletEndpoint.Port, kubeletPort)
	return server{host: n.Name, kind: kubelet, address: net.JoinHostPort(address, fmt.Sprint(port))}
}

// verifyHost waits until the components of this host work, and proves the stage for them.
func verifyHost(ctx context.Context, t *Task) error {
	if err := t.connect(ctx); err != nil {
		return err
	}
	list := t.ownEtcd()
	if t.Member == nil {
		n := t.node()
		if err := t.api.Get(ctx, n); err != nil {
			return fmt.Errorf("read Node %s: %w", t.Name, err)
		}
		list = append(list, kubeletOf(n))
	}
	if t.Plane != nil {
		list = append(list, serverAt(t.Name, apiServer, staticpods.ServerURL(ctx, t.Host)))
		for _, component := range []string{controller, scheduler} {
			pod := t.layout.pods[component]
			if pod == nil || staticpods.HealthURL(pod) == "" {
				continue
			}
			healthy := func(ctx context.Context) error {
				return staticpods.Ask(ctx, pod, staticpods.HealthURL(pod), t.Plane.Healthy)
			}
			if err := retry(ctx, startLimit, component+" is healthy", healthy); err != nil {
				return err
			}
		}
	}
	return t.prove(ctx, t.stage(), list, startLimit)
}

// ownEtcd includes the ports that other hosts may be unable to reach.
func (t *Task) ownEtcd() []server {
	clients := t.flag(etcdPod, "advertise-client-urls")
	switch {
	case !t.plan.has(EtcdCA), t.isWorker():
		return nil
	case t.Plane != nil && t.Plane.Members == nil:
		return []server{serverAt(t.Name, etcdPod, config.KineURL)}
	case clients == "":
		return nil
	}
	list := []server{serverAt(t.Name, etcdPod, clients)}
	restricted := t.flag(etcdPod, "peer-cert-allowed-cn")+t.flag(etcdPod, "peer-cert-allowed-hostname") != ""
	if !restricted && t.flag(etcdPod, "peer-trusted-ca-file") == t.flag(etcdPod, "trusted-ca-file") {
		list = append(list, serverAt(t.Name, etcdPod, t.flag(etcdPod, "initial-advertise-peer-urls")))
	}
	return list
}

// clusterServers returns the servers of all hosts that take part.
func (t *Task) clusterServers(ctx context.Context) (list []server, err error) {
	planes, err := t.store().Servers(ctx)
	if err != nil {
		return nil, err
	}
	for _, s := range planes {
		list = append(list, serverAt(s.Node, apiServer, s.URL))
	}
	if t.plan.has(EtcdCA) && t.Plane.Members != nil {
		members, err := t.members(ctx)
		if err != nil {
			return nil, err
		}
		for _, m := range members {
			list = append(list, serverAt(m.Title(), etcdPod, strings.Join(m.ClientURLs, ",")))
		}
	}
	nodes := &corev1.NodeList{}
	if t.plan.affectsPods() {
		err = t.api.List(ctx, nodes, "", "")
	}
	for i := range nodes.Items {
		list = append(list, kubeletOf(&nodes.Items[i]))
	}
	return list, err
}

// proveCluster proves a stage on all hosts.
func (t *Task) proveCluster(ctx context.Context, s stage) error {
	list, err := t.clusterServers(ctx)
	if err != nil {
		return err
	}
	return t.prove(ctx, s, list, proofLimit)
}

// checkCluster refuses to begin unless all hosts work, with this node's keys.
func (t *Task) checkCluster(ctx context.Context) error {
	if err := t.checkSystems(ctx); err != nil {
		return err
	}
	if t.hasEtcdHosts() {
		if other, err := t.readEtcd(ctx, mirrorKey); err != nil || len(other) > 0 {
			return faults.CodeUnsafe.Fault("the external etcd is not free for a rotation of its CA", err,
				"finish the rotation that another cluster has begun there, and allow access to the key "+mirrorKey)
		}
	}
	return t.proveCluster(ctx, "")
}

// checkSystems refuses nodes that would have to take part, and on which hactl does not run.
func (t *Task) checkSystems(ctx context.Context) error {
	if !t.plan.affectsPods() {
		return nil
	}
	nodes := &kube.NodeMetaList{}
	err := t.api.List(ctx, nodes, "", corev1.LabelOSStable+","+corev1.LabelOSStable+"!=linux")
	var names []string
	for _, n := range nodes.Items {
		names = append(names, n.Name)
	}
	if err != nil || len(names) == 0 {
		return err
	}
	return faults.CodeUnsafe.Fault("all nodes take part in a rotation of ca or sa, and these do not run Linux: "+report.Names(names, report.Most), nil,
		"drain them and delete their Nodes, and join them again afterwards", "or rotate only front-proxy-ca and etcd-ca")
}
