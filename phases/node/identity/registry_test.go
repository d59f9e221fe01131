package identity

import (
	"testing"

	"github.com/hactl/hactl/internal/port/kube/kubetest"
)

// Once an approver works, a Node's annotation neither gives a name away nor takes it.
func TestAnnotationProvesNothing(t *testing.T) {
	owner, other := newKey(t), newKey(t)
	cluster := kubetest.NewMemory()
	ask := func(node string, by *Key) string {
		r := request(t, "a", node, by)
		check(t, cluster.Set(r))
		check(t, approver(cluster).look(t.Context()))
		defer func() { check(t, cluster.Delete(t.Context(), r)) }()
		return answers(t, cluster)
	}
	check(t, cluster.Set(nodeWith("before", fingerprint(owner.public())), nodeWith("kubeadm", "")))
	if got := ask("after", owner) + ask("bare", nil); got != "AA" {
		t.Fatalf("new names: %s", got)
	}
	check(t, cluster.Set(nodeWith("after", ""), nodeWith("bare", "")))
	for node, want := range map[string]string{"before": "DA", "after": "DA", "kubeadm": "DD", "bare": "DD"} {
		check(t, cluster.Put(t.Context(), nodeWith(node, fingerprint(other.public()))))
		if got := ask(node, other) + ask(node, owner); got != want {
			t.Errorf("%s: the other machine and the owner get %s, want %s", node, got, want)
		}
	}
	check(t, cluster.Set(nodeWith("after", ""))) // with another UID
	if got := ask("after", owner); got != "D" {
		t.Errorf("the machine of a deleted Node gets %s for its successor", got)
	}
}
