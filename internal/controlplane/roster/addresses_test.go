package roster

import (
	"slices"
	"testing"

	corev1 "k8s.io/api/core/v1"
)

func TestExternalAddressStandsIn(t *testing.T) {
	n := &corev1.Node{Status: corev1.NodeStatus{Addresses: []corev1.NodeAddress{{Type: corev1.NodeExternalIP, Address: "192.0.2.1"}}}}
	if got := Addresses(n); !slices.Equal(got, []string{"192.0.2.1"}) {
		t.Errorf("with only an external address: %s", got)
	}
	n.Status.Addresses = append(n.Status.Addresses, corev1.NodeAddress{Type: corev1.NodeInternalIP, Address: "10.0.0.1"})
	if got := Addresses(n); !slices.Equal(got, []string{"10.0.0.1"}) {
		t.Errorf("with both: %s", got)
	}
}
