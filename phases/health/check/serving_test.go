package check

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	certificatesv1 "k8s.io/api/certificates/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/port/kube/kubetest"
)

const alert = "remote error: tls: internal error"

// alerting is a cluster whose kubelets have no serving certificate.
type alerting struct{ kube.API }

func (alerting) Raw(context.Context, string) ([]byte, error) {
	return nil, apierrors.NewServiceUnavailable("error trying to reach service: " + alert)
}

func clusterWith(t *testing.T, object kube.Object) kube.API {
	api := kubetest.NewMemory()
	if err := api.Create(t.Context(), object); err != nil {
		t.Fatal(err)
	}
	return api
}

func TestAlertIsNoClosedPort(t *testing.T) {
	api := alerting{clusterWith(t, &certificatesv1.CertificateSigningRequest{
		ObjectMeta: metav1.ObjectMeta{Name: "csr-1"},
		Spec: certificatesv1.CertificateSigningRequestSpec{
			Username: "system:node:a", SignerName: certificatesv1.KubeletServingSignerName,
		},
	})}
	for node, want := range map[string]string{"a": "kubectl certificate approve csr-1", "b": kubeletLog} {
		s := Setup{Nodes: []string{"cp", node}}
		s.Paths = []Path{{Kind: Kubelet, From: "cp", To: node, State: Broken, Detail: alert}}
		s.Causes = certificateCauses(t.Context(), api, s.Paths)
		inStatus := UnreachableKubelets(t.Context(), api, []string{node}, time.Minute)
		for _, f := range []faults.Finding{inStatus[0], Judge(s, nil).Problems[0].Finding} {
			if f.Fix[len(f.Fix)-1].Command != want || strings.Contains(fmt.Sprint(f.Fix.Texts()), "10250") {
				t.Errorf("%s: %q", node, f.Fix.Texts())
			}
		}
	}
}

func TestNoPodLogOfASilentKubelet(t *testing.T) {
	api := clusterWith(t, &corev1.Pod{
		ObjectMeta: metav1.ObjectMeta{Namespace: metav1.NamespaceSystem, Name: "dns", Labels: map[string]string{"k8s-app": dnsName}},
		Spec:       corev1.PodSpec{NodeName: "a"},
	})
	off := corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "a"}}
	off.Status.Conditions = []corev1.NodeCondition{{Type: corev1.NodeReady, Status: corev1.ConditionUnknown}}
	s := &starter{Task: &Task{API: api}, cluster: &survey{nodes: []corev1.Node{off}}}
	got := s.dnsCauses(t.Context())[0].Fix[0]
	if got.Command != kubeletLog || got.Host != "a" {
		t.Errorf("got %+v", got)
	}
}

func TestNodeAimsOnlyAtItself(t *testing.T) {
	forged := Cause{}.with(faults.RunOn("cp-1", "", "hactl reset").GivingUp("cp-1")).reportedBy("a")
	got := fixesOf([]Cause{forged, {Node: "cp-1", Fix: say("another")}})
	if !slices.Equal(got, []faults.Action{faults.RunOn("a", "a", "hactl reset")}) {
		t.Errorf("got %+v", got)
	}
}
