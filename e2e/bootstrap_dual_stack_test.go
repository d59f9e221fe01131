//go:build linux && e2e

package e2e

import (
	"encoding/json"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/e2e/nodes"
)

// dualPods and dualServices are the ranges of the Kubernetes documentation's example of
// a dual-stack cluster. The IPv6 service range lies inside the pod range.
const (
	dualPods     = "10.244.0.0/16,2001:db8:42:0::/56"
	dualServices = "10.96.0.0/16,2001:db8:42:1::/112"

	dualToken = "dual00.k3v9x2m7q5w8z1r4"
	dualKey   = "00112233445566778899aabbccddeeff00112233445566778899aabbccddeeff"
)

// TestDualStack creates clusters whose nodes have addresses of both families, with
// hactl and joined by kubeadm, and the other way round. Both read the same files.
func TestDualStack(t *testing.T) {
	t.Parallel()
	lab := start(t, nodes.Options{Name: "dualstack", ControlPlanes: 2, Workers: 1, LoadBalancers: 1})
	own := func(n *nodes.Node, args ...string) { mustHactl(t, n, args...) }
	other := func(n *nodes.Node, args ...string) { runKubeadm(t, lab, n, args...) }
	t.Run("MadeByHactl", func(t *testing.T) { dualStack(t, lab, own, other) })
	for _, n := range lab.Nodes() {
		if n.Role() != nodes.LoadBalancer {
			wipe(t, lab, n)
		}
	}
	t.Run("MadeByKubeadm", func(t *testing.T) { dualStack(t, lab, other, own) })
}

// dualStack creates a cluster with one tool and joins nodes with another one.
func dualStack(t *testing.T, lab *nodes.Lab, create, join func(n *nodes.Node, args ...string)) {
	if err := lab.PodNetwork(t.Context(), dualPods); err != nil {
		t.Fatal(err)
	}
	cp := lab.Node("cp-1")
	const file = "/root/kubeadm.yaml"
	write := func(n *nodes.Node, text string) {
		if err := n.WriteFile(t.Context(), file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write(cp, "apiVersion: kubeadm.k8s.io/v1beta4\nkind: InitConfiguration\nbootstrapTokens: [{token: "+dualToken+"}]\ncertificateKey: "+dualKey+"\n"+
		endpointOf(cp, "")+registration(cp)+
		"---\napiVersion: kubeadm.k8s.io/v1beta4\nkind: ClusterConfiguration\nkubernetesVersion: "+lab.Versions().Kubernetes+
		"\ncontrolPlaneEndpoint: "+lab.Endpoint()+"\nnetworking:\n  podSubnet: "+dualPods+"\n  serviceSubnet: "+dualServices+"\n")
	create(cp, "init", "--config", file, "--upload-certs")

	hash := must(t, cp, "sh", "-c", "openssl x509 -pubkey -noout -in /etc/kubernetes/pki/ca.crt | openssl pkey -pubin -outform der | sha256sum | cut -d' ' -f1")
	for _, name := range []string{"cp-2", "worker-1"} {
		n, plane := lab.Node(name), ""
		if n.Role() == nodes.ControlPlane {
			plane = "controlPlane:\n  certificateKey: " + dualKey + "\n" + endpointOf(n, "  ")
		}
		write(n, "apiVersion: kubeadm.k8s.io/v1beta4\nkind: JoinConfiguration\ndiscovery:\n  bootstrapToken:\n    apiServerEndpoint: "+lab.Endpoint()+
			"\n    token: "+dualToken+"\n    caCertHashes: [sha256:"+hash+"]\n"+plane+registration(n))
		join(n, "join", "--config", file)
	}
	kubectl(t, cp, "wait", "--for=condition=Ready", "nodes", "--all", "--timeout=120s")
	healthyMembers(t, cp, "cp-1", "cp-2")
	answersOfBothFamilies(t, cp)
}

func endpointOf(n *nodes.Node, indent string) string {
	return indent + "localAPIEndpoint:\n" + indent + "  advertiseAddress: " + n.Address().String() + "\n"
}

// registration gives the kubelet the node's addresses: without a cloud provider, it
// finds only one by itself.
func registration(n *nodes.Node) string {
	return fmt.Sprintf("nodeRegistration:\n  kubeletExtraArgs:\n  - name: node-ip\n    value: %s,%s\n", n.Address(), n.Address6())
}

// answersOfBothFamilies runs a pod on each node and asks from each of them all pods and
// their Service, at the addresses of both families.
func answersOfBothFamilies(t *testing.T, cp *nodes.Node) {
	t.Helper()
	const objects = `
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: dual}
spec:
  selector: {matchLabels: {app: dual}}
  template:
    metadata: {labels: {app: dual}}
    spec:
      tolerations: [{operator: Exists}]
      containers: [{name: echo, image: "hactl.lab/echo:1"}]
---
apiVersion: v1
kind: Service
metadata: {name: dual}
spec:
  ipFamilyPolicy: RequireDualStack
  selector: {app: dual}
  ports: [{port: 80, targetPort: 8080}]
`
	if err := cp.WriteFile(t.Context(), "/root/dual.yaml", []byte(objects), 0o644); err != nil {
		t.Fatal(err)
	}
	kubectl(t, cp, "apply", "-f", "/root/dual.yaml")
	kubectl(t, cp, "rollout", "status", "daemonset/dual", "--timeout=90s")
	var pods struct {
		Items []struct {
			Metadata struct{ Name string }
			Status   struct{ PodIPs []struct{ IP netip.Addr } }
		}
	}
	var service struct {
		Spec struct{ ClusterIPs []netip.Addr }
	}
	for args, into := range map[string]any{"pods -l app=dual": &pods, "service dual": &service} {
		if err := json.Unmarshal([]byte(kubectl(t, cp, append(strings.Fields("get -o json"), strings.Fields(args)...)...)), into); err != nil {
			t.Fatal(err)
		}
	}
	if len(pods.Items) != 3 {
		t.Fatalf("%d pods, want one on each of the 3 nodes", len(pods.Items))
	}
	urls := map[string]string{} // the pod that must answer, "" for any
	add := func(name string, ip netip.Addr, port string) {
		urls["http://"+net.JoinHostPort(ip.String(), port)+"/"] = name
	}
	families := func(list []netip.Addr) {
		if len(list) != 2 || !slices.ContainsFunc(list, netip.Addr.Is4) || !slices.ContainsFunc(list, netip.Addr.Is6) {
			t.Fatalf("the addresses %s are not one of each family", list)
		}
	}
	families(service.Spec.ClusterIPs)
	for _, ip := range service.Spec.ClusterIPs {
		add("", ip, "80")
	}
	for _, p := range pods.Items {
		var list []netip.Addr
		for _, ip := range p.Status.PodIPs {
			list = append(list, ip.IP)
			add(p.Metadata.Name, ip.IP, "8080")
		}
		families(list)
	}
	for _, p := range pods.Items {
		for url, want := range urls {
			// kube-proxy on that node may need a moment for the Service.
			eventually(t, 30*time.Second, fmt.Sprintf("the answer of %q to %s at %s", want, p.Metadata.Name, url), func() (bool, string) {
				o := run(t, cp, "env", admin, "kubectl", "exec", p.Metadata.Name, "--", "/echo", "get", url)
				got := strings.TrimSpace(o.stdout)
				return o.code == 0 && (got == want || want == "" && strings.HasPrefix(got, "dual-")), got + o.stderr
			})
		}
	}
}
