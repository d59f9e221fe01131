package status

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/phases/health"
)

// withPod is a cluster in which cp-1 has one pod.
type withPod struct {
	kube.API
	pod corev1.Pod
}

func (w withPod) Raw(_ context.Context, path string) ([]byte, error) {
	if !strings.HasSuffix(path, "cp-1") {
		return []byte("{}"), nil
	}
	return json.Marshal(corev1.PodList{Items: []corev1.Pod{w.pod}})
}

func TestPodWantsBalancerPort(t *testing.T) {
	const ownBalancer = "previousPorts: '8443'\nloadBalancer: {virtualIP: 10.0.0.100}"
	type port = corev1.ContainerPort
	for name, c := range map[string]struct {
		settings        string
		hostNetwork     bool
		port            port
		finding, advice string
	}{
		"HostNetwork":  {settings: ownBalancer, hostNetwork: true, port: port{ContainerPort: 16443}, advice: "web/ingress; change the pod's port"},
		"PreviousPort": {settings: ownBalancer, hostNetwork: true, port: port{ContainerPort: 8443}, advice: "--forget-old"},
		"HostPort":     {settings: ownBalancer, port: port{ContainerPort: 443, HostPort: 16443}, finding: "web/ingress"},
		"OtherAddress": {settings: ownBalancer, port: port{HostPort: 16443, HostIP: "192.0.2.1"}},
		"OwnNetwork":   {settings: ownBalancer, port: port{ContainerPort: 16443}},
		"UDP":          {settings: ownBalancer, hostNetwork: true, port: port{ContainerPort: 16443, Protocol: corev1.ProtocolUDP}},
		"NoBalancer":   {hostNetwork: true, port: port{ContainerPort: 16443}},
	} {
		api := kube.NewMemory()
		for _, cm := range [][3]string{
			{"kubeadm-config", "ClusterConfiguration", "apiVersion: kubeadm.k8s.io/v1beta4\ncontrolPlaneEndpoint: 10.0.0.100:16443"},
			{"hactl-config", "HighAvailability", "apiVersion: hactl.io/v1alpha1\n" + c.settings},
		} {
			meta := metav1.ObjectMeta{Namespace: metav1.NamespaceSystem, Name: cm[0]}
			if err := api.Set(&corev1.ConfigMap{ObjectMeta: meta, Data: map[string]string{cm[1]: "kind: " + cm[1] + "\n" + cm[2]}}); err != nil {
				t.Fatal(err)
			}
		}
		pod := corev1.Pod{
			ObjectMeta: metav1.ObjectMeta{Namespace: "web", Name: "ingress"},
			Spec:       corev1.PodSpec{HostNetwork: c.hostNetwork, Containers: []corev1.Container{{Ports: []port{c.port}}}},
		}
		nodes := []health.Node{{Name: "cp-1", Roles: []string{"control-plane"}}}
		findings, advice := portRivals(t.Context(), withPod{api, pod}, nodes, time.Second)
		if (len(findings) == 0) != (c.finding == "") || !strings.Contains(fmt.Sprint(findings), c.finding) {
			t.Errorf("%s: the findings are %v", name, findings)
		}
		if (len(advice) == 0) != (c.advice == "") || !strings.Contains(fmt.Sprint(advice), c.advice) {
			t.Errorf("%s: the advice is %v", name, advice)
		}
	}
}
