package roster_test

import (
	"slices"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/controlplane/roster"
	"github.com/hactl/hactl/internal/port/kube/kubetest"
)

// TestMembers: only pods on control-plane nodes count, and of these only
// https URLs of a DNS name or an address without a zone.
func TestMembers(t *testing.T) {
	const cp1, cp2 = "https://10.0.0.11:2379", "https://10.0.0.12:2379"
	type pods map[string]string // URLs by node
	for _, c := range []struct {
		title   string
		pods    pods
		without string
		want    []string
	}{
		{"all", pods{"cp-1": cp1, "cp-2": cp2}, "", []string{cp1, cp2}},
		{"a worker's", pods{"cp-1": cp1, "worker": "https://192.0.2.66:2379"}, "", []string{cp1}},
		{"a node that is not there", pods{"cp-1": cp1, "gone": "https://192.0.2.66:2379"}, "", []string{cp1}},
		{"one left out", pods{"cp-1": cp1, "cp-2": cp2}, "cp-1", []string{cp2}},
		{"the only one", pods{"cp-1": cp1}, "cp-1", []string{cp1}},
		{"plain text", pods{"cp-1": cp1, "cp-2": "http://10.0.0.12:2379"}, "", []string{cp1}},
		{"a zone", pods{"cp-1": cp1, "cp-2": "https://[fe80::1%25lo]:2379"}, "", []string{cp1}},
		{"no name", pods{"cp-1": cp1, "cp-2": "https://a_b$(id):2379"}, "", []string{cp1}},
		{"no pods: the nodes", nil, "cp-1", []string{cp2}},
		{"a worker's only: the nodes", pods{"worker": "https://192.0.2.66:2379"}, "", []string{cp1, cp2}},
	} {
		t.Run(c.title, func(t *testing.T) {
			api := kubetest.NewMemory()
			for name, address := range map[string]string{
				"cp-1": "10.0.0.11", "cp-2": "10.0.0.12", "worker": "192.0.2.66", "cp-zone": "fe80::1%lo", "cp-bad": "10.0.0.13:1,https://192.0.2.66",
			} {
				n := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: name}}
				if name != "worker" {
					n.Labels = map[string]string{config.ControlPlaneRole: ""}
				}
				n.Status.Addresses = []corev1.NodeAddress{{Type: corev1.NodeInternalIP, Address: address}}
				if err := api.Set(n); err != nil {
					t.Fatal(err)
				}
			}
			for node, urls := range c.pods {
				err := api.Set(&corev1.Pod{
					ObjectMeta: metav1.ObjectMeta{
						Namespace: "kube-system", Name: "etcd-" + node, Labels: map[string]string{"component": "etcd", "tier": "control-plane"},
						Annotations: map[string]string{roster.ClientURLs: urls},
					},
					Spec: corev1.PodSpec{NodeName: node},
				})
				if err != nil {
					t.Fatal(err)
				}
			}
			got, err := roster.Members(t.Context(), api, c.without)
			slices.Sort(got)
			if err != nil || !slices.Equal(got, c.want) {
				t.Errorf("got %v, %v; want %v", got, err, c.want)
			}
		})
	}
}

// TestCheckMembers: what a member says of itself ends up in flags of etcd and
// in commands that people copy.
func TestCheckMembers(t *testing.T) {
	for _, c := range []struct {
		title, name, peer string
		want              bool
	}{
		{"a node", "cp-1.example.com", "https://10.0.0.11:2380", true},
		{"upper case", "CP-1", "https://[fd00::11]:2380", true},
		{"has not started", "", "https://10.0.0.11:2380", true},
		{"a flag", "--force", "https://10.0.0.11:2380", false},
		{"a second member", "cp-1=https://192.0.2.66:2380,cp-2", "https://10.0.0.11:2380", false},
		{"a line break", "cp-1\n", "https://10.0.0.11:2380", false},
		{"a zone", "cp-1", "https://[fe80::1%25lo]:2380", false},
		{"plain text", "cp-1", "http://10.0.0.11:2380", false},
		{"a path", "cp-1", "https://10.0.0.11:2380/,evil=https://192.0.2.66:2380", false},
	} {
		err := roster.CheckMembers([]etcd.Member{{ID: 1, Name: c.name, PeerURLs: []string{c.peer}}})
		if (err == nil) != c.want {
			t.Errorf("%s: %v", c.title, err)
		}
	}
}

// TestAddresses: what a kubelet or a pod says of itself ends up in URLs and on
// terminals.
func TestAddresses(t *testing.T) {
	n := &corev1.Node{}
	for _, a := range []string{"10.0.0.11", "::ffff:10.0.0.12", "fe80::1%lo", "\x1b[2J", "node.example.com"} {
		n.Status.Addresses = append(n.Status.Addresses, corev1.NodeAddress{Type: corev1.NodeInternalIP, Address: a})
	}
	n.Status.Addresses = append(n.Status.Addresses, corev1.NodeAddress{Type: corev1.NodeHostName, Address: "other"})
	if got, want := roster.Addresses(n), []string{"10.0.0.11", "10.0.0.12", "node.example.com"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	for published, want := range map[string]string{
		"10.0.0.11:6443":   "https://10.0.0.11:6443",
		"[fd00::11]:6443":  "https://[fd00::11]:6443",
		"":                 "",
		"10.0.0.11:6443/x": "",
		"[fe80::1%lo]:1":   "",
		"a b:6443":         "",
	} {
		p := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{
			Labels: map[string]string{"component": "kube-apiserver"}, Annotations: map[string]string{roster.APIServerAddress: published},
		}}
		if got := roster.ServerURL(p); got != want {
			t.Errorf("%q: got %q, want %q", published, got, want)
		}
	}
}
