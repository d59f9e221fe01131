package apptest

import (
	"context"
	"fmt"
	"net/netip"
	"net/url"
	"syscall"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/etcd/etcdtest"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/phases/health"
)

// Trio is a world in which init has run and two control planes have joined.
type Trio struct {
	*World
	Etcd *etcdtest.Memory
	dead map[string]bool // API servers, by URL
}

func ThreeNodes(t *testing.T, f func(*testing.T, *Trio)) {
	t.Helper()
	Cluster(t, func(t *testing.T, w *World) {
		c := &Trio{World: w, Etcd: etcdtest.NewMemory("cp-1", "https://10.0.0.11:2380"), dead: map[string]bool{}}
		w.File("/var/lib/kubelet/pki/kubelet-client-current.pem", NewAuthority(t, w.Now(), "system:node:cp-1").PEM, 0o600)
		w.UpdateServices()
		for n := 1; n <= 3; n++ {
			c.controlPlane(n, true)
		}
		f(t, c)
	})
}

func (c *Trio) controlPlane(n int, ready bool) {
	name, address := fmt.Sprintf("cp-%d", n), fmt.Sprintf("10.0.0.1%d", n)
	if n > 1 && ready {
		c.Etcd.Join(name, "https://"+address+":2380")
	}
	node := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: name, Labels: map[string]string{config.ControlPlaneRole: ""}}}
	node.Status.NodeInfo.KubeletVersion = "v1.37.1"
	node.Status.Addresses = []corev1.NodeAddress{{Type: corev1.NodeInternalIP, Address: address}}
	condition := corev1.NodeCondition{Type: corev1.NodeReady, Status: corev1.ConditionTrue}
	if !ready {
		condition.Status, condition.Message = corev1.ConditionUnknown, "Kubelet stopped posting node status."
	}
	node.Status.Conditions = []corev1.NodeCondition{condition}
	if err := c.API.Set(node, pod(name, "etcd", "etcd.advertise-client-urls", "https://"+address+":2379"),
		pod(name, "kube-apiserver", "kube-apiserver.advertise-address.endpoint", address+":6443")); err != nil {
		c.T.Fatal(err)
	}
}

// pod is a mirror pod of a control plane with kubeadm's annotation.
func pod(node, component, annotation, value string) *corev1.Pod {
	return &corev1.Pod{
		ObjectMeta: metav1.ObjectMeta{
			Namespace: "kube-system", Name: component + "-" + node,
			Labels:      map[string]string{"component": component, "tier": "control-plane"},
			Annotations: map[string]string{"kubeadm.kubernetes.io/" + annotation: value},
		},
		Spec: corev1.PodSpec{NodeName: node},
	}
}

// Burn makes the machine of a control plane go away.
func (c *Trio) Burn(n int) {
	if err := c.Etcd.Kill(fmt.Sprintf("cp-%d", n)); err != nil {
		c.T.Fatal(err)
	}
	c.controlPlane(n, false)
	c.dead[fmt.Sprintf("https://10.0.0.1%d:6443", n)] = true
}

func (c *Trio) Ports() app.Ports {
	p := c.World.Ports()
	p.DialEtcd = func(context.Context, host.Files, string, []string) (etcd.Cluster, func() error, error) {
		return c.Etcd, func() error { return nil }, nil
	}
	p.AskServer = func(_ context.Context, server string, _ netip.Addr, _ []byte) (health.Answer, error) {
		if c.dead[server] {
			return health.Answer{}, &url.Error{Op: "Get", URL: server, Err: syscall.EHOSTUNREACH}
		}
		return health.Answer{Status: 200, Date: c.Now().Truncate(time.Second)}, nil
	}
	return p
}
