package kubeadm_test

import (
	"testing"

	"github.com/hactl/hactl/config/kubeadm"
)

func TestOnlyTheFileAsksForSerialPulls(t *testing.T) {
	for _, kind := range []string{kubeadm.KindInit, kubeadm.KindJoin} {
		for fields, want := range map[string]bool{"name: a": false, "imagePullSerial: false": false, "imagePullSerial: true": true} {
			file := "{apiVersion: kubeadm.k8s.io/v1beta4, kind: " + kind + ", nodeRegistration: {" + fields + "}}"
			docs, err := kubeadm.Decode("file", []byte(file))
			if err != nil {
				t.Fatal(err)
			}
			if got := docs.AsksForSerialPulls(kind); got != want {
				t.Errorf("%s: got %t", file, got)
			}
		}
	}
}
