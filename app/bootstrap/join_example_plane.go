package bootstrap

import (
	"context"
	"net/netip"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/certs/pki"
	"github.com/hactl/hactl/phases/machine/preflight"
)

// The control plane of the example cluster, at an address for documentation (RFC 5737).
const (
	exampleName    = "example"
	exampleAddress = "192.0.2.1"
)

// exampleCerts creates the certificates of the example cluster in memory.
func (j *joiner) exampleCerts(ctx context.Context) (host.Files, error) {
	t := &pki.Task{
		Host: host.NewMemory(), Dir: config.DefaultCertsDir, Algorithm: certs.ECDSAP256, Now: j.Now,
		NodeName: exampleName, AdvertiseAddress: netip.MustParseAddr(exampleAddress), ServiceDomain: "cluster.local",
	}
	return t.Host, workflow.Run(ctx, []workflow.Phase[pki.Task]{pki.Phase()}, t, workflow.Options{Now: j.Now})
}

// examplePlane gives the example cluster a control plane, which is never dialed.
func (j *joiner) examplePlane(api *kube.Overlay) error {
	j.DialEtcd = func(context.Context, host.Files, string, []string) (etcd.Cluster, func() error, error) {
		return exampleEtcd{}, func() error { return nil }, nil
	}
	checks := j.Checks
	j.Checks = func(t *preflight.Task) {
		checks(t)
		t.Peers = func(context.Context) ([]preflight.Peer, error) { return nil, nil }
	}
	n := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: exampleName, Labels: map[string]string{config.ControlPlaneRole: ""}}}
	n.Status.Addresses = []corev1.NodeAddress{{Type: corev1.NodeInternalIP, Address: exampleAddress}}
	return api.Set(n)
}

// exampleEtcd is one healthy member. It has only the methods that an etcd.Overlay calls on its base.
type exampleEtcd struct{ etcd.Cluster }

func (exampleEtcd) Members(context.Context) ([]etcd.Member, error) {
	return []etcd.Member{{
		ID: 1, Name: exampleName,
		PeerURLs: []string{etcd.PeerURL(exampleAddress)}, ClientURLs: []string{etcd.ClientURL(exampleAddress)},
	}}, nil
}

func (e exampleEtcd) Health(ctx context.Context) (etcd.Report, error) {
	members, err := e.Members(ctx)
	return etcd.Report{ClusterID: 1, Members: []etcd.MemberHealth{{Member: members[0], Leader: true}}}, err
}

func (exampleEtcd) Serves(context.Context, string) error { return nil }
