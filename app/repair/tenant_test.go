package repair_test

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"testing/synctest"

	"k8s.io/client-go/tools/clientcmd/api"

	"github.com/hactl/hactl/app/apptest"
)

// addProxyPod leaves what the kubelet writes for a pod whose container and ConfigMap are named kube-proxy.
func (m *machine) addProxyPod(namespace, uid, server string) {
	dir := "/var/lib/kubelet/pods/" + uid
	m.File("/var/log/pods/"+namespace+"_kube-proxy-x_"+uid+"/kube-proxy/0.log", "", 0o600)
	m.File(dir+"/containers/kube-proxy/1", "", 0o600)
	m.File(dir+"/volumes/kubernetes.io~configmap/kube-proxy/kubeconfig.conf",
		apptest.KubeconfigText(m.T, apptest.KubeconfigOf(server, m.First.Read(pki+"ca.crt"), &api.AuthInfo{Token: "a"})), 0o644)
}

// For any pods of other namespaces, the kubelet gets the server of the cluster's own kube-proxy.
func TestTenantsPodsChooseNoServer(t *testing.T) {
	const conf, server = "/etc/kubernetes/kubelet.conf", "https://lb.example.com:6443"
	synctest.Test(t, func(t *testing.T) {
		m, random := joined(t, apptest.Worker()), rand.New(rand.NewPCG(1, 0))
		m.addProxyPod("kube-system", "8000", server)
		for _, namespace := range []string{"shop", "kube-system-2", "a", "kube", "z", "default"} {
			m.addProxyPod(namespace, fmt.Sprintf("%04x", random.IntN(1<<15)), "https://tenant.test:6443")
			m.addProxyPod(namespace, fmt.Sprintf("%04x", 1<<15+1+random.IntN(1<<14)), "https://tenant.test:6443")
		}
		m.Gone(conf)
		m.repair()
		if text := m.text(conf); !strings.Contains(text, server) {
			t.Errorf("the kubelet has:\n%s", text)
		}
	})
}
