//go:build linux && e2e && soak

package e2e

import (
	"context"
	"crypto/tls"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/hactl/hactl/e2e/build"
	"github.com/hactl/hactl/e2e/nodes"
)

// sharedFile has the lab's operator as its pod network. The manifest needs that operator's webhook.
const sharedFile = `apiVersion: kubeadm.k8s.io/v1beta4
kind: ClusterConfiguration
kubernetesVersion: VERSION
controlPlaneEndpoint: 10.0.0.11:6443
networking: {podSubnet: 10.244.0.0/16}
---
apiVersion: hactl.io/v1alpha1
kind: Hosts
podNetwork: network
ports: [4789/udp, 5473/tcp]
manifests: [{path: shop, namespace: shop, handOver: false}]
charts:
- {name: network, namespace: lab-network, chart: lab-network-1.0.0.tgz, manifests: [settings.yaml], timeout: 3m, values: {network: {mtu: 1450}}}
- {name: demo, namespace: demo, chart: demo-1.0.0.tgz, values: {password: first-passw0rd}}
hosts:
- {name: cp-1, address: 10.0.0.11, role: control-plane}
- {name: worker-1, address: 10.0.0.21}
`

const (
	shopManifest = `apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  replicas: 1
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec: {terminationGracePeriodSeconds: 0, containers: [{name: echo, image: "` + build.EchoImage + `"}]}
`
	// kindManifest has an object before its kind, and one of a kind that has no namespace.
	kindManifest = `{apiVersion: cilium.io/v2, kind: CiliumClusterwideNetworkPolicy, metadata: {name: shop}, spec: {endpointSelector: {matchLabels: {app: web}}}}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: ciliumclusterwidenetworkpolicies.cilium.io}
spec:
  group: cilium.io
  scope: Cluster
  names: {kind: CiliumClusterwideNetworkPolicy, plural: ciliumclusterwidenetworkpolicies}
  versions: [{name: v2, served: true, storage: true, schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}}]
`
	settingsManifest = `{apiVersion: v1, kind: ConfigMap, metadata: {name: settings, labels: {lab.hactl.io/settings: network}}}`

	// onlyHealth is the sample of kubernetes.io/docs/reference/access-authn-authz/authentication.
	onlyHealth = `apiVersion: apiserver.config.k8s.io/v1
kind: AuthenticationConfiguration
anonymous: {enabled: true, conditions: [{path: /livez}, {path: /readyz}, {path: /healthz}]}
`
)

// TestOtherHands manages a cluster that it shares with an operator, with helm and with kubectl. Each
// subtest after Create can run without the others.
func TestOtherHands(t *testing.T) {
	f := startShared(t)
	t.Run("ForeignNetwork", f.refusesForeignNetwork)
	t.Run("Ports", f.triesFurtherPorts)
	prerequisite(t, "Create", func(t *testing.T) { f.change(t, "apply") })
	t.Run("RouteMTU", f.checksRouteMTU)
	t.Run("HiddenNetwork", f.namesHidingFile)
	t.Run("Scaled", f.overridesScale)
	t.Run("Takeover", f.takesOverRelease)
	t.Run("SlowChart", f.keepsSlowUpgrade)
	t.Run("OperatorsField", f.editsNetwork)
	t.Run("BrokenNetwork", f.rollsNetworkBack)
	t.Run("Settings", f.keepsOthersSettings)
	t.Run("Joins", f.joinsWithoutAnonymousAccess)
	t.Run("DeadWorker", f.postponesForDeadWorker)
	t.Run("CloudProvider", f.installsProviderFirst)
	t.Run("NothingToDo", f.growsAndRests)
	t.Run("Reset", func(t *testing.T) {
		f.change(t, "reset", "the pod network leaves /etc/cni/net.d/10-lab-network.conflist on cp-1")
	})
}

func startShared(t *testing.T) *fleetLab {
	dir, helm := packCharts(t)
	f := startFleet(t, nodes.Options{Name: "share", ControlPlanes: 3, Workers: 2}, "single")
	installCrictl(t, f.Lab)
	f.file = strings.Replace(sharedFile, "VERSION", f.Versions().Kubernetes, 1)
	fatalIf(t, f.Install(t.Context(), dir+"/operator", "/opt/lab-operator", 0o755))
	fatalIf(t, f.Node("cp-1").CopyTo(t.Context(), helm, helmOnNodes, 0o755))
	fatalIf(t, f.Node("cp-1").CopyTo(t.Context(), dir+"/demo-2.0.0.tgz", "/root/demo-2.0.0.tgz", 0o600))
	for _, archive := range []string{"lab-network-1.0.0.tgz", "demo-1.0.0.tgz", "demo-2.0.0.tgz"} {
		fatalIf(t, f.laptop.CopyTo(t.Context(), dir+"/"+archive, "/root/"+archive, 0o600))
	}
	f.put(t, "shop/web.yaml", shopManifest)
	f.put(t, "shop/kinds.yml", kindManifest)
	f.put(t, "settings.yaml", settingsManifest)
	f.put(t, "authentication.yaml", onlyHealth)
	return f
}

// leaveForeignFile gives the worker another network's file until the test ends, and returns its path.
func (f *fleetLab) leaveForeignFile(t *testing.T) string {
	const file, content = "/etc/cni/net.d/10-a.conflist", `{"cniVersion": "1.0.0", "name": "a", "plugins": [{"type": "missing"}]}`
	worker := f.Node("worker-1")
	fatalIf(t, worker.WriteFile(t.Context(), file, []byte(content), 0o600))
	t.Cleanup(func() {
		if _, err := worker.Run(context.Background(), "rm", file); err != nil {
			t.Error(err)
		}
	})
	return file
}

func (f *fleetLab) namesHidingFile(t *testing.T) {
	f.cluster(t, "check --timeout 10s", 1, "no pod starts on worker-1", "its runtime uses "+f.leaveForeignFile(t))
}

func (f *fleetLab) refusesForeignNetwork(t *testing.T) {
	f.cluster(t, "apply --yes", 5, "worker-1", f.leaveForeignFile(t))
	must(t, f.Node("cp-1"), "test", "!", "-e", "/usr/local/bin/hactl")
}

func (f *fleetLab) triesFurtherPorts(t *testing.T) {
	must(t, f.Node("worker-1"), "sh", "-ec", "iptables -A INPUT -p udp --dport 4789 -j DROP; iptables -A INPUT -p tcp --dport 5473 -j REJECT")
	defer must(t, f.Node("worker-1"), "iptables", "-F", "INPUT")
	f.cluster(t, "apply --yes", 3, "4789/udp from cp-1 to worker-1", "5473/tcp from cp-1 to worker-1")
}

// checksRouteMTU first shows that the network has Cilium's trait, and ends with a policy of Cilium's kind.
func (f *fleetLab) checksRouteMTU(t *testing.T) {
	cp, worker := f.Node("cp-1"), f.Node("worker-1")
	prints(t, worker, `nsenter -n -t $(pgrep -nx echo) sh -c 'ip link show eth0 | grep -o "mtu [0-9]*"
		ip route show default | grep -o "mtu [0-9]*"; iptables -t raw -S PREROUTING | tail -1'`, "mtu 1500 mtu 1450 -A PREROUTING -f -j DROP")
	f.cluster(t, "check", 0, "The cluster works")

	must(t, worker, "iptables", "-t", "raw", "-A", "PREROUTING", "-s", podCIDR, "-p", "icmp", "-m", "length", "--length", "1400:65535", "-j", "DROP")
	defer must(t, worker, "iptables", "-t", "raw", "-F", "PREROUTING")
	f.cluster(t, "check --timeout 10s", 1, "full-size packets are lost", "not those of 1450 bytes")

	const selects = `kubectl patch ciliumclusterwidenetworkpolicy shop --type merge -p '{"spec": {"endpointSelector": {"matchLabels": {"app": %s}}}}' -o name`
	prints(t, cp, fmt.Sprintf(selects, "null"), "ciliumclusterwidenetworkpolicy.cilium.io/shop")
	f.cluster(t, "check --timeout 10s", 1, "CiliumClusterwideNetworkPolicy shop applies to the test pods")
	prints(t, cp, fmt.Sprintf(selects, `"web"`), "ciliumclusterwidenetworkpolicy.cilium.io/shop")
}

func (f *fleetLab) overridesScale(t *testing.T) {
	const state = `kubectl get deployments -A -l own -o jsonpath='{range .items[*]}{.metadata.name} {.spec.replicas} {.spec.minReadySeconds} {end}'`
	cp := f.Node("cp-1")
	for namespace, name := range map[string]string{"demo": "demo", "shop": "web"} {
		kubectl(t, cp, "-n", namespace, "scale", "deployment", name, "--replicas=2")
		kubectl(t, cp, "-n", namespace, "label", "deployment", name, "own=kept")
	}
	f.cluster(t, "apply", 0, "Nothing to do.")
	prints(t, cp, state, "demo 2 web 2")

	f.edit(t, "{password:", "{minReadySeconds: 1, password:")
	f.put(t, "shop/web.yaml", shopManifest+"  minReadySeconds: 1\n")
	f.with(t, "handOver: false", "handOver: true", "minReadySeconds: 1, ", "").cluster(t, "apply", 0, "Nothing to do.")
	f.change(t, "apply --skip-check",
		"overrides: kubectl scale has set spec.replicas of Deployment demo/demo", "overrides: kubectl scale has set spec.replicas of Deployment shop/web")
	prints(t, cp, state, "demo 1 1 web 1 1")
}

// takesOverRelease takes one that was applied on the client's side, as helm 3 does. The server's side
// would reject its repeated variable.
func (f *fleetLab) takesOverRelease(t *testing.T) {
	const values = helmOnNodes + " get values theirs --namespace theirs --output json"
	cp := f.Node("cp-1")
	must(t, cp, "env", admin, helmOnNodes, "install", "theirs", "/root/demo-2.0.0.tgz", "--namespace", "theirs", "--create-namespace",
		"--server-side=false", "--set", "password=their-passw0rd,replicas=0,twice=true")
	listed := f.with(t, "\nhosts:\n", "\n- {name: theirs, namespace: theirs, chart: demo-1.0.0.tgz, wait: false, values: {password: mine, twice: true}}\nhosts:\n")
	plan := run(t, f.laptop, "sh", "-c", listed.commandLine(t, "plan")).stdout
	if t.Log(plan); !strings.Contains(plan, "demo 2.0.0, and the file has 1.0.0; these values would go: replicas") || strings.Contains(plan, "their-passw0rd") {
		t.Error("the plan must name the version and the keys, and no value")
	}
	listed.cluster(t, "apply --yes", 1, "--take-over")
	listed.cluster(t, "apply --yes --take-over", 5, "goes from 2.0.0 back to 1.0.0", "--allow-downgrade")
	f.put(t, "answers", "y\nn\n")
	listed.cluster(t, "apply <answers", 1, "This is a takeover.", "nothing was changed")
	prints(t, cp, values, `{"password":"their-passw0rd","replicas":0,"twice":true}`)
	listed.change(t, "apply --skip-check --take-over --allow-downgrade")
	prints(t, cp, values, `{"password":"mine","twice":true}`)
	*f = *listed
}

func (f *fleetLab) keepsSlowUpgrade(t *testing.T) {
	const state = "kubectl -n slow get deployment demo -o jsonpath={.spec.replicas}"
	first := f.with(t, "\nhosts:\n", "\n- {name: slow, namespace: slow, chart: demo-1.0.0.tgz, values: {replicas: 0, password: none}}\nhosts:\n")
	first.change(t, "apply --skip-check")
	first.with(t, "1.0.0.tgz, values: {replicas: 0,", "2.0.0.tgz, timeout: 5s, values: {replicas: 1, minReadySeconds: 120,").
		cluster(t, "apply --yes --skip-check", 1, "its new version stays")
	prints(t, f.Node("cp-1"), state, "1")
	first.change(t, "apply --skip-check")
	prints(t, f.Node("cp-1"), state, "0")
}

const agentState = `kubectl -n lab-network get daemonset lab-agent -o jsonpath='{.spec.template.spec.containers[0].image}
	{.spec.template.spec.containers[0].env[1:].value} {.status.updatedNumberScheduled} {.status.numberReady}'`

func (f *fleetLab) editsNetwork(t *testing.T) {
	f.edit(t, "mtu: 1450", "mtu: 1440")
	f.change(t, "apply", "overrides: lab-operator has set spec.pools of Network default")
	prints(t, f.Node("cp-1"), agentState, build.EchoImage+" 1440 false 2 2")
}

// rollsNetworkBack has a DaemonSet that never starts, and then one that is ready and carries nothing.
func (f *fleetLab) rollsNetworkBack(t *testing.T) {
	cp := f.Node("cp-1")
	before := run(t, cp, "env", admin, "sh", "-c", agentState).stdout
	f.with(t, "{network: {", "{network: {image: hactl.lab/none:1, ", "timeout: 3m", "timeout: 40s").
		cluster(t, "apply --yes --skip-check", 1, "the pod network is not rolled out", "its pod does not work on", "ImagePull", "the release was rolled back")
	prints(t, cp, agentState, before)
	f.with(t, "{network: {", "{network: {isolate: true, ").
		cluster(t, "apply --yes", 1, "the pod network has got worse", "the release was rolled back", "all other stages have run")
	prints(t, cp, agentState, before)
	f.cluster(t, "apply", 0, "Nothing to do.")
}

// keepsOthersSettings changes a setting beside a chart that fails.
func (f *fleetLab) keepsOthersSettings(t *testing.T) {
	const server = `kubectl -n kube-system get configmap kube-proxy -o jsonpath='{.data.kubeconfig\.conf}' | grep server:`
	cp := f.Node("cp-1")
	kubectl(t, cp, "label", "node", "cp-1", "node.kubernetes.io/exclude-from-external-load-balancers-")
	// The name cp-1 is in the certificate, and leads to the same server.
	onEach(t, f.Nodes(), "echo "+cp.Address().String()+" cp-1 >>/etc/hosts")
	must(t, cp, "env", admin, "sh", "-c", `kubectl -n kube-system get cm kube-proxy -o yaml | sed 's|server: https://[0-9.]*|server: https://cp-1|' | kubectl replace -f -`)
	f.edit(t, "podNetwork: network\n", "podNetwork: network\nfiles: [{from: authentication.yaml, to: /etc/kubernetes/auth/config.yaml, role: control-plane}]\n")
	f.edit(t, "networking:", `apiServer:
  extraArgs: [{name: authentication-config, value: /etc/kubernetes/auth/config.yaml}]
  extraVolumes: [{name: auth, hostPath: /etc/kubernetes/auth, mountPath: /etc/kubernetes/auth, readOnly: true}]
networking:`)
	f.with(t, "demo-1.0.0.tgz, values: {", "demo-1.0.0.tgz, timeout: 10s, values: {image: hactl.lab/none:1, ").
		cluster(t, "apply --yes --allow-outage", 1, "helm cannot deploy the release demo, so it was rolled back", "all other stages have run")
	f.cluster(t, "apply", 0, "Nothing to do.")
	prints(t, cp, "pgrep -fc '[a]uthentication-config='; "+server, "1 server: https://cp-1:6443")
	prints(t, cp, "kubectl get nodes -l node.kubernetes.io/exclude-from-external-load-balancers -o name", "")
}

// joinsWithoutAnonymousAccess proves that only after the subtest Settings.
func (f *fleetLab) joinsWithoutAnonymousAccess(t *testing.T) {
	if strings.Contains(f.file, "authentication-config") {
		// Only the status matters, so the server is not verified.
		anonymous := http.Client{Transport: &http.Transport{DialContext: f.Dial, TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}}
		answer, err := anonymous.Get("https://" + f.Node("cp-1").Address().String() + ":6443/api/v1/namespaces/kube-public/configmaps/cluster-info")
		fatalIf(t, err)
		defer answer.Body.Close()
		if answer.StatusCode != http.StatusUnauthorized {
			t.Errorf("an anonymous request for cluster-info gets %s", answer.Status)
		}
	}
	f.addSecondWorker(t)
	f.hasNodes(t, "cp-1", "cp-1 worker-1 worker-2")
}

func (f *fleetLab) addSecondWorker(t *testing.T) {
	if !strings.Contains(f.file, "worker-2") {
		f.file += "- {name: worker-2, address: 10.0.0.22}\n"
		f.change(t, "apply")
	}
}

func (f *fleetLab) postponesForDeadWorker(t *testing.T) {
	f.addSecondWorker(t)
	cp := f.Node("cp-1")
	fatalIf(t, f.Node("worker-2").PowerOff(t.Context()))
	kubectl(t, cp, "wait", "node/worker-2", `--for=jsonpath={.spec.taints[?(@.key=="node.kubernetes.io/unreachable")].effect}`, "--timeout=2m")
	f.edit(t, "mtu: 14", "mtu: 13")
	f.edit(t, "first-passw0rd", "second-passw0rd")
	f.cluster(t, "apply --yes --skip-check", 1, "lab-network/network has to wait", "these nodes are down: worker-2", "node chart demo", "Everything else is done.")
	f.edit(t, "name: worker-2,", "name: worker-2, absent: true,")
	f.change(t, "apply --skip-check --lost worker-2", "node chart network")
	f.edit(t, "- {name: worker-2, absent: true, address: 10.0.0.22}\n", "")
	f.hasNodes(t, "cp-1", "cp-1 worker-1")
}

// installsProviderFirst plays the provider: it lifts the taint once the provider's release exists.
func (f *fleetLab) installsProviderFirst(t *testing.T) {
	const taint = "node.cloudprovider.kubernetes.io/uninitialized=true:NoSchedule"
	cp := f.Node("cp-1")
	kubectl(t, cp, "taint", "node", "worker-1", taint)
	must(t, cp, "systemd-run", "-E", admin, "sh", "-c",
		"until kubectl -n cloud get deployment demo; do sleep 1; done; sleep 5; kubectl taint node worker-1 "+taint+"-")
	f.with(t, "manifests: [{", "cloudProvider: cloud\nmanifests: [{path: shop/web.yaml, namespace: blocked}, {",
		"\nhosts:\n", "\n- {name: cloud, namespace: cloud, chart: demo-1.0.0.tgz, values: {password: none}}\nhosts:\n").
		change(t, "apply --skip-check", "wait for the cloud provider")
	prints(t, cp, "kubectl -n blocked get deployment web -o jsonpath='{.status.readyReplicas}'", "1")
}

// growsAndRests measures an apply with nothing to do, with three charts, three control planes and a worker.
func (f *fleetLab) growsAndRests(t *testing.T) {
	if !strings.Contains(f.file, "name: theirs") {
		f.edit(t, "\nhosts:\n", "\n- {name: third, namespace: third, chart: demo-1.0.0.tgz, values: {password: none}}\nhosts:\n")
	}
	f.file += "- {name: cp-2, address: 10.0.0.12, role: control-plane}\n- {name: cp-3, address: 10.0.0.13, role: control-plane}\n"
	f.change(t, "apply")
	f.nothingToDo(t)
}
