package renewal

import (
	"crypto/x509"
	"testing"

	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/internal/port/host/hosttest"
)

func TestKeysOfOneAlgorithmAreMadeTogether(t *testing.T) {
	old, err := certs.NewKey(certs.ECDSAP384)
	if err != nil {
		t.Fatal(err)
	}
	item := func(name string) *plan {
		return &plan{Item: Item{Name: name, File: "/" + name + ".crt", Key: "/" + name + ".key"}}
	}
	first, second, skipped, kubelet := item("first"), item("second"), item("skipped"), item("kubelet")
	skipped.skip = "not due"
	kubelet.Itself = true
	kubelet.old.pair.Cert = &x509.Certificate{PublicKey: old.Public()}
	task := &Task{Host: hosttest.NewMemory(), Algorithm: certs.ECDSAP256, plans: []*plan{first, skipped, kubelet, second}}

	if err := task.makeKeys(t.Context(), first); err != nil {
		t.Fatal(err)
	}
	if first.key == nil || second.key == nil || certs.SamePublicKey(first.key.Public(), second.key.Public()) {
		t.Error("two items do not each have a key of their own")
	}
	if skipped.key != nil || kubelet.key != nil {
		t.Error("an item has a key that it cannot use")
	}
	if err := task.makeKeys(t.Context(), kubelet); err != nil || certs.AlgorithmOf(kubelet.key.Public()) != certs.ECDSAP384 {
		t.Errorf("the kubelet does not keep its algorithm: %v", err)
	}
}
