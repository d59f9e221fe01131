package roster_test

import (
	"regexp"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/controlplane/roster"
	"github.com/hactl/hactl/internal/testing/fuzztest"
)

var (
	hostShape = regexp.MustCompile(`^[0-9A-Za-z.:-]+$`)
	urlShape  = regexp.MustCompile(`^https://(\[[0-9A-Fa-f.:]+\]|[0-9A-Za-z.-]+)(:[0-9]*)?$`)
	// initialShape is what etcd reads, and what may be in a unit file.
	initialShape = regexp.MustCompile(`^[0-9A-Za-z.:-]+=https://[^\s,"'$\\%;]+(,[0-9A-Za-z.:-]+=https://[^\s,"'$\\%;]+)*$`)
)

// FuzzMember: what members, nodes and pods say of themselves is left out, or has
// only letters that mean nothing to systemd, a shell, HAProxy or a terminal.
func FuzzMember(f *testing.F) {
	for _, text := range []string{
		"cp-1", "CP-1", "10.0.0.11", "fd00::1", "fe80::1%lo", "a\nExecStartPre=/bin/sh -c id", "a,b=https://192.0.2.1:2380",
		"https://10.0.0.11:2380", "https://[fd00::1]:2380", "http://10.0.0.11:2380", "https://[fe80::1%25lo]:2380", "https://a@b:1/c?d#e", "https://a:1,https://b:2",
	} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		fuzztest.Within(t, func() {
			if roster.IsHost(text) && !hostShape.MatchString(text) {
				t.Errorf("%q is taken for a host", text)
			}
			members := []etcd.Member{{ID: 1, Name: text, PeerURLs: []string{"https://10.0.0.1:2380"}}, {ID: 2, Name: "b", PeerURLs: []string{text}}}
			for i := range members {
				one := members[i : i+1]
				if roster.CheckMembers(one) != nil {
					continue
				}
				if initial := etcd.Joining(one, "https://10.0.0.2:2380", "c").Cluster; !initialShape.MatchString(initial) {
					t.Errorf("the initial cluster is %q", initial)
				}
			}
			p := corev1.Pod{}
			p.Labels = map[string]string{"component": roster.APIServer}
			p.Annotations = map[string]string{roster.APIServerAddress: text, roster.ClientURLs: text}
			urls := roster.EtcdURLs([]corev1.Pod{p})
			if s := roster.ServerURL(&p); s != "" {
				urls = append(urls, s)
			}
			for _, u := range urls {
				if !urlShape.MatchString(u) {
					t.Errorf("%q is dialled", u)
				}
			}
			n := corev1.Node{Status: corev1.NodeStatus{Addresses: []corev1.NodeAddress{{Type: corev1.NodeInternalIP, Address: text}}}}
			for _, a := range roster.Addresses(&n) {
				if !hostShape.MatchString(a) {
					t.Errorf("%q is taken for an address", a)
				}
			}
		})
	})
}
