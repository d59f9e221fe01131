//go:build linux && e2e

package e2e

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/e2e/nodes"
)

// TestComponents runs components with odd configurations: those that hactl takes must
// run, and those that it refuses must end as its message says.
func TestComponents(t *testing.T) {
	t.Parallel()
	lab := start(t, nodes.Options{Name: "components", ControlPlanes: 1})
	c := &componentLab{lab: lab, cp: lab.Node("cp-1")}
	if !t.Run("OddButGood", c.oddButGood) {
		return
	}
	// From here on, the controller manager signs with ca.crt.
	must(t, c.cp, "sh", "-c", "cp /root/ca.crt /etc/kubernetes/pki/ca.crt; cat /root/ca.crt /root/old.crt > /etc/kubernetes/pki/two.crt")
	for _, r := range refused {
		t.Run(r.name, func(t *testing.T) { c.refuses(t, r) })
	}
	for _, m := range brokenManifests {
		t.Run(m.name, func(t *testing.T) { c.breaks(t, m) })
	}
	t.Run("DataDirectory", c.dataDirectory)
}

type componentLab struct {
	lab *nodes.Lab
	cp  *nodes.Node
}

// oddFile is the configuration that runs. Kubernetes v1.36 and newer accepts a service
// range of /11.
const oddFile = `# one comment
--- # and one behind the separator
{"apiVersion": "kubelet.config.k8s.io/v1beta1", "kind": "KubeletConfiguration", "clusterDNS": ["10.96.0.53"], "evictionSoft": {"pid.available": "1%%"}, "evictionSoftGracePeriod": {"pid.available": "1m"}}
---
apiVersion: kubeadm.k8s.io/v1beta3
kind: InitConfiguration
nodeRegistration:
  criSocket: /run/containerd/containerd.sock
  kubeletExtraArgs: {max-pods: "42"}
patches: {directory: /root/patches}
---
apiVersion: kubeadm.k8s.io/v1beta4
kind: ClusterConfiguration
kubernetesVersion: %s
controlPlaneEndpoint: API.lab
networking: {podSubnet: 10.244.0.0/23, serviceSubnet: 10.96.0.0/11}
apiServer:
  certSANs: [10.0.0.256, "*.example.com"]
  extraArgs:
  - {name: audit_log_maxage, value: "3"}
  - {name: v, value: "2"}
  - {name: v, value: "3"}
  - {name: secure-port, value: "6443"}
  extraVolumes: [{name: nowhere, hostPath: /srv/not/there, mountPath: /mnt/nowhere}]
controllerManager:
  extraArgs:
  - {name: cluster-cidr, value: 10.244.0.0/22}
  - {name: cluster-signing-cert-file, value: /etc/kubernetes/pki/ca-signing.crt}
scheduler:
  extraArgs: [{name: feature-gates, value: "kube:AllAlpha=false,kube:ContextualLogging=true"}]
---
apiVersion: kubeproxy.config.k8s.io/v1alpha1
kind: KubeProxyConfiguration
clusterCIDR: 10.0.0.0/8
`

// odd prepares the machine: an own CA in a bundle with the one that it replaces,
// a serving certificate with another common name, and patches in odd files.
const odd = `set -e
mkdir -p /etc/kubernetes/pki /root/patches
cd /root
newkey() { openssl genpkey -algorithm EC -pkeyopt ec_paramgen_curve:P-256 -out $1 2>/dev/null; }
newkey ca.key; newkey old.key; newkey api.key
openssl req -x509 -key ca.key -subj /O=mine/CN=own-ca -days 900 -out ca.crt -addext keyUsage=critical,keyCertSign,cRLSign,digitalSignature
openssl req -x509 -key old.key -subj /O=mine/CN=old-ca -days 900 -out old.crt -addext keyUsage=critical,keyCertSign,cRLSign,digitalSignature
cat ca.crt old.crt > /etc/kubernetes/pki/ca.crt; cp ca.key /etc/kubernetes/pki/; cp ca.crt /etc/kubernetes/pki/ca-signing.crt
openssl req -new -key api.key -subj '/O=web team/CN=the API of site 7' -out api.csr
printf 'extendedKeyUsage=serverAuth\nkeyUsage=critical,digitalSignature\nsubjectAltName=DNS:kubernetes,DNS:kubernetes.default,DNS:kubernetes.default.svc,DNS:kubernetes.default.svc.cluster.local,DNS:cp-1,DNS:api.lab,DNS:10.0.0.256,DNS:*.example.com,IP:10.96.0.1,IP:%s\n' > api.ext
openssl x509 -req -in api.csr -CA ca.crt -CAkey ca.key -days 300 -extfile api.ext -out /etc/kubernetes/pki/apiserver.crt 2>/dev/null
cp api.key /etc/kubernetes/pki/apiserver.key; chmod 600 /etc/kubernetes/pki/*.key
printf -- '- {op: add, path: /spec/containers/-, value: {name: beside, image: "%s"}}\n' > /root/patches/kube-scheduler1+json.yaml
printf '# nothing\n--- # the patch\nmetadata: {annotations: {example.com/odd: "yes"}}\n' > /root/patches/etcd+strategic.yaml
`

// oddButGood creates a cluster from files with a dozen oddities that Kubernetes takes,
// and checks that each of them is in effect.
func (c *componentLab) oddButGood(t *testing.T) {
	pause := must(t, c.cp, "sh", "-c", `ctr -n k8s.io images ls -q | grep -m1 /pause:`)
	must(t, c.cp, "sh", "-c", fmt.Sprintf(odd, c.cp.Address(), pause))
	c.write(t, fmt.Sprintf(oddFile, c.lab.Versions().Kubernetes))
	o := mustHactl(t, c.cp, "init", "--config", configFile)
	t.Logf("\n%s%s", o.stdout, o.stderr)
	if err := c.lab.PodNetwork(t.Context(), podCIDR); err != nil {
		t.Fatal(err)
	}
	kubectl(t, c.cp, "wait", "--for=condition=Ready", "node/cp-1", "--timeout=60s")
	kubectl(t, c.cp, "rollout", "status", "daemonset/kube-proxy", "-n", "kube-system", "--timeout=60s")
	kubectl(t, c.cp, "wait", "--for=condition=Ready", "pods", "-l", "tier=control-plane", "-n", "kube-system", "--timeout=60s")
	arguments := func(component string) string {
		return `tr '\0' ' ' < /proc/$(pgrep -o -f "^` + component + ` ")/cmdline`
	}
	const served = "echo | openssl s_client -connect 127.0.0.1:6443 2>/dev/null | openssl x509 -noout -subject -ext subjectAltName"
	for _, odd := range []struct{ what, script, want string }{
		{"an endpoint in upper case", "kubectl --kubeconfig /etc/kubernetes/admin.conf config view", "https://api.lab:6443"},
		{"a socket without a scheme", "kubectl --kubeconfig /etc/kubernetes/admin.conf get --raw /livez", "ok"},
		{"a v1beta3 document beside one of v1beta4", "kubectl --kubeconfig /etc/kubernetes/admin.conf get node cp-1 -o jsonpath={.status.capacity.pods}", "42"},
		{"a service range of /11", arguments("kube-apiserver"), "--service-cluster-ip-range=10.96.0.0/11"},
		{"a pod range with room for two nodes", "kubectl --kubeconfig /etc/kubernetes/admin.conf get node cp-1 -o jsonpath={.spec.podCIDR}", "10.244.0.0/24"},
		{"four numbers as a SAN", served, "DNS:10.0.0.256"},
		{"another common name", served, "the API of site 7"},
		{"a CA bundle with two certificates", "openssl s_client -CAfile /etc/kubernetes/pki/ca.crt -verify_return_error -connect 127.0.0.1:6443 </dev/null 2>&1", "Verify return code: 0"},
		{"an argument with underscores", arguments("kube-apiserver"), "--audit_log_maxage=3"},
		{"an argument that repeats a field", arguments("kube-apiserver"), "--secure-port=6443"},
		{"an argument given twice", arguments("kube-apiserver"), "--v=3"},
		{"an argument that contradicts a field", arguments("kube-controller-manager"), "--cluster-cidr=10.244.0.0/22"},
		{"a gate of one component", arguments("kube-scheduler"), "kube:ContextualLogging=true"},
		{"a directory that is not there", "test -d /srv/not/there && echo made", "made"},
		{"a second container", "kubectl --kubeconfig /etc/kubernetes/admin.conf get pod -n kube-system kube-scheduler-cp-1 -o jsonpath='{.status.containerStatuses[*].ready}'", "true true"},
		{"a patch behind a comment", "kubectl --kubeconfig /etc/kubernetes/admin.conf get pod -n kube-system etcd-cp-1 -o jsonpath='{.metadata.annotations}'", "example.com/odd"},
		{"a KubeletConfiguration in JSON", "cat /var/lib/kubelet/config.yaml", "10.96.0.53"},
		{"another clusterCIDR", "kubectl --kubeconfig /etc/kubernetes/admin.conf get cm kube-proxy -n kube-system -o yaml", "clusterCIDR: 10.0.0.0/8"},
	} {
		if o := run(t, c.cp, "sh", "-c", odd.script); !strings.Contains(o.stdout, odd.want) {
			t.Errorf("%s: no %q in %q (exit code %d, %s)", odd.what, odd.want, o.stdout, o.code, o.stderr)
		}
	}
}

// configFile is where the tests write their configuration on the node.
const configFile = "/root/kubeadm.yaml"

func (c *componentLab) write(t *testing.T, text string) {
	t.Helper()
	if err := c.cp.WriteFile(t.Context(), configFile, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

// refusal is a configuration that hactl refuses.
type refusal struct {
	name    string
	cluster string // fields of ClusterConfiguration
	further string // further documents
	says    string // hactl's message has this
	phase   string // writes the configuration and starts the component with it
	machine bool   // only a machine has what is wrong: validate does not see it
	warns   bool   // the kubelet of a machine may be of another version: a warning
	where   string // shell: prints what the component says
	sign    string // which has this
	byHand  string // shell: makes the change, if the phase refuses it as unsafe whatever is ignored
}

// The newest log of a static pod; the kubelet's is the journal since its last start.
func logOf(component string) string {
	return "cat $(ls -td /var/log/pods/kube-system_" + component + "-*/" + component + "/*.log | head -1)"
}

// accepted switches the check off.
const accepted = "---\napiVersion: kubeadm.k8s.io/v1beta4\nkind: InitConfiguration\nnodeRegistration: {ignorePreflightErrors: [Components]}\n"

const (
	kubeletLog   = "journalctl -u kubelet -o cat --since=-20s"
	kubeProxyLog = "kubectl --kubeconfig /etc/kubernetes/admin.conf logs -n kube-system -l k8s-app=kube-proxy --tail=-1"

	kubeletDocument   = "---\napiVersion: kubelet.config.k8s.io/v1beta1\nkind: KubeletConfiguration\n"
	kubeProxyDocument = "---\napiVersion: kubeproxy.config.k8s.io/v1alpha1\nkind: KubeProxyConfiguration\n"
	dual              = "networking: {podSubnet: \"10.244.0.0/16,fd00:244::/56\", serviceSubnet: \"10.96.0.0/16,fd00:96::/108\"}\n"
)

var refused = []refusal{
	{name: "AddressFamily", machine: true, cluster: "networking: {serviceSubnet: \"fd00:96::/108\"}\n",
		says: "kube-apiserver does not start, because the two must be of one family", phase: "control-plane apiserver", where: logOf("kube-apiserver"), sign: "must match public address family"},
	{name: "UnknownFlag", cluster: "apiServer: {extraArgs: [{name: insecure-port, value: \"0\"}]}\n",
		says: "unknown flag: --insecure-port", phase: "control-plane apiserver", where: logOf("kube-apiserver"), sign: "unknown flag: --insecure-port"},
	{name: "UnknownGate", cluster: "apiServer: {extraArgs: [{name: feature-gates, value: IPv6DualStack=true}]}\n",
		says: "unrecognized feature gate: IPv6DualStack", phase: "control-plane apiserver", where: logOf("kube-apiserver"), sign: "unrecognized feature gate: IPv6DualStack"},
	{name: "LockedGate", cluster: "scheduler: {extraArgs: [{name: feature-gates, value: MultiCIDRServiceAllocator=false}]}\n",
		says: "cannot set feature gate MultiCIDRServiceAllocator to false", phase: "control-plane scheduler", where: logOf("kube-scheduler"), sign: "cannot set feature gate MultiCIDRServiceAllocator to false"},
	{name: "MixedGates", cluster: "scheduler: {extraArgs: [{name: feature-gates, value: \"AllAlpha=false,kube:ContextualLogging=true\"}]}\n",
		says: "without a prefix", phase: "control-plane scheduler", where: logOf("kube-scheduler"), sign: "do not mix use"},
	{name: "MaskOfBoth", cluster: dual + "controllerManager: {extraArgs: [{name: node-cidr-mask-size, value: \"25\"}]}\n",
		says: "node-cidr-mask-size is not allowed with IPv4 and IPv6 pod subnets", phase: "control-plane controller-manager", where: logOf("kube-controller-manager"), sign: "node-cidr-mask-size"},
	{name: "MaskOfOther", cluster: "networking: {podSubnet: 10.244.0.0/16}\ncontrollerManager: {extraArgs: [{name: node-cidr-mask-size-ipv6, value: \"72\"}]}\n",
		says: "node-cidr-mask-size-ipv6 is not allowed if the only pod subnet is IPv4", phase: "control-plane controller-manager", where: logOf("kube-controller-manager"), sign: "node-cidr-mask-size-ipv6"},
	{name: "Signing", cluster: "controllerManager: {extraArgs: [{name: cluster-signing-cert-file, value: /etc/kubernetes/pki/two.crt}]}\n", phase: "control-plane controller-manager", machine: true,
		says: "kube-controller-manager only signs with a file that has one", where: logOf("kube-controller-manager"), sign: "expected 1 certificate, found 2"},
	{name: "ProxyMode", further: kubeProxyDocument + "mode: IPVS\n",
		says: "\"IPVS\" is not a mode of kube-proxy", phase: "addon kube-proxy", where: kubeProxyLog, sign: "Invalid value: \\\"IPVS\\\""},
	{name: "ProxyGate", further: kubeProxyDocument + "featureGates: {SupportIPVSProxyMode: true}\n",
		says: "unrecognized feature gate: SupportIPVSProxyMode", phase: "addon kube-proxy", where: kubeProxyLog, sign: "unrecognized feature gate: SupportIPVSProxyMode"},
	{name: "EvictionSignal", further: kubeletDocument + "evictionHard: {memory.free: 1Gi}\n",
		says: "\"memory.free\" is not an eviction signal", phase: "kubelet-start", where: kubeletLog, sign: "memory.free"},
	{name: "NoGracePeriod", further: kubeletDocument + "evictionSoft: {nodefs.available: 10%}\n",
		says: "the kubelet does not start without one", phase: "kubelet-start", where: kubeletLog, sign: "grace period"},
	{name: "KubeletGate", further: kubeletDocument + "featureGates: {DynamicKubeletConfig: true}\n", warns: true,
		says: "unrecognized feature gate: DynamicKubeletConfig", phase: "kubelet-start", where: kubeletLog, sign: "unrecognized feature gate: DynamicKubeletConfig"},
}

// refuses checks that hactl refuses a configuration, and starts the component with it
// all the same.
func (c *componentLab) refuses(t *testing.T, r refusal) {
	file := "apiVersion: kubeadm.k8s.io/v1beta4\nkind: ClusterConfiguration\nkubernetesVersion: " + c.lab.Versions().Kubernetes +
		"\ncontrolPlaneEndpoint: api.lab\n" + r.cluster + r.further
	c.write(t, file)
	o := hactl(t, c.cp, "config", "validate", "--config", configFile)
	if said := o.stdout + o.stderr; strings.Contains(said, r.says) == r.machine || (o.code == 0) != (r.warns || r.machine) {
		t.Errorf("validate: exit code %d, want %q in\n%s", o.code, r.says, said)
	}
	alone := append([]string{"init", "phase"}, strings.Fields(r.phase)...)
	if o := hactl(t, c.cp, append(alone, "--config", configFile, "--dry-run")...); !strings.Contains(o.stdout+o.stderr, r.says) || (o.code == 0) != r.warns {
		t.Errorf("the dry run of %s: exit code %d, want %q in\n%s%s", r.phase, o.code, r.says, o.stdout, o.stderr)
	}
	began := time.Now()
	c.write(t, file+accepted)
	o = hactl(t, c.cp, append(alone, "--config", configFile)...)
	switch {
	case r.byHand != "" && o.code == 5:
		must(t, c.cp, "sh", "-c", r.byHand)
	case r.byHand != "", o.code != 0 && r.phase != "kubelet-start":
		t.Fatalf("exit code %d\n%s%s", o.code, o.stdout, o.stderr)
	}
	c.restart(t, r.phase)
	c.ends(t, r.where, r.sign)
	t.Logf("%s: ended as the message says, after %.1f s", r.says, time.Since(began).Seconds())
	c.mends(t, alone)
}

// restart ends what runs with the configuration that the phase has replaced: a
// DaemonSet does not notice its ConfigMap, and a static pod may take 30 s to end.
func (c *componentLab) restart(t *testing.T, phase string) {
	t.Helper()
	program := map[string]string{
		"control-plane apiserver": "kube-apiserver", "control-plane controller-manager": "kube-controller-manager",
		"control-plane scheduler": "kube-scheduler", "etcd local": "etcd",
	}[phase]
	switch {
	case program != "":
		run(t, c.cp, "pkill", "-9", "-f", "^"+program+" ")
		if program == "etcd" { // the API server would keep the kubelet waiting for answers
			run(t, c.cp, "pkill", "-9", "-f", "^kube-apiserver ")
		}
		if program == "kube-controller-manager" { // the next one need not wait for its lease
			kubectl(t, c.cp, "delete", "lease", "-n", "kube-system", program, "--ignore-not-found")
		}
	case phase == "addon kube-proxy":
		kubectl(t, c.cp, "delete", "pod", "-n", "kube-system", "-l", "k8s-app=kube-proxy", "--wait=false", "--grace-period=1")
	}
}

// ends waits until a component has said why it ended.
func (c *componentLab) ends(t *testing.T, where, sign string) {
	t.Helper()
	eventually(t, 60*time.Second, "the component to end with "+sign, func() (bool, string) {
		o := run(t, c.cp, "sh", "-c", where)
		said := o.stdout + o.stderr
		return strings.Contains(said, sign), said[max(0, len(said)-600):]
	})
}

// mends writes the good configuration again, and waits until it is in effect.
func (c *componentLab) mends(t *testing.T, alone []string) {
	t.Helper()
	c.write(t, fmt.Sprintf(oddFile, c.lab.Versions().Kubernetes))
	mustHactl(t, c.cp, append(alone, "--config", configFile)...)
	c.restart(t, strings.Join(alone[2:], " "))
	eventually(t, 60*time.Second, "the API to answer", func() (bool, string) {
		o := run(t, c.cp, "env", admin, "kubectl", "get", "--raw", "/readyz")
		return o.code == 0, o.stderr
	})
	// Until then, a kubelet ends no replaced static pod, and the next case may kill the API server.
	eventually(t, 60*time.Second, "the kubelet to have read the API's pods", func() (bool, string) {
		o := run(t, c.cp, "env", admin, "kubectl", "get", "--raw", "/api/v1/nodes/cp-1/proxy/pods")
		return strings.Contains(o.stdout, `"kubernetes.io/config.source":"api"`), o.stderr
	})
}

// dataDirectory starts etcd with data in a directory of its container: the cluster is
// empty, and is there again with the field's directory.
func (c *componentLab) dataDirectory(t *testing.T) {
	kubectl(t, c.cp, "create", "namespace", "precious")
	count := strings.Join(etcdctlCommand("get", "/registry/namespaces/precious", "--count-only", "-w", "fields"), " ")
	if got := must(t, c.cp, "sh", "-c", count); !strings.Contains(got, `"Count" : 1`) {
		t.Fatalf("etcd does not have the namespace: %s", got)
	}
	c.refuses(t, refusal{
		cluster: "etcd: {local: {extraArgs: [{name: data-dir, value: /srv/etcd}]}}\n",
		says:    "etcd would write into its container and lose the data with it", phase: "etcd local",
		where: count, sign: `"Count" : 0`,
		byHand: "sed 's,--data-dir=.*,--data-dir=/srv/etcd,' /etc/kubernetes/manifests/etcd.yaml > /root/etcd.yaml && mv /root/etcd.yaml /etc/kubernetes/manifests/",
	})
	kubectl(t, c.cp, "get", "namespace", "precious")
}

// brokenManifests are static pods that hactl does not write, whatever is ignored.
var brokenManifests = []struct{ name, patch, says, where, sign string }{
	{"NoVolume", `[{"op": "add", "path": "/spec/containers/0/volumeMounts/-", "value": {"name": "nothing", "mountPath": "/mnt"}}]`,
		`mounts the volume "nothing", which the pod does not have`, kubeletLog, `Not found: \"nothing\"`},
	{"MountedTwice", `[{"op": "add", "path": "/spec/containers/0/volumeMounts/-", "value": {"name": "kubeconfig", "mountPath": "/etc/kubernetes/scheduler.conf"}}]`,
		"mounts two volumes at /etc/kubernetes/scheduler.conf", kubeletLog, "must be unique"},
	{"NoProgram", `[{"op": "replace", "path": "/spec/containers/0/command", "value": ["--v=4"]}]`,
		"its command begins with --v=4 instead of the program", "kubectl --kubeconfig /etc/kubernetes/admin.conf describe pod -n kube-system kube-scheduler-cp-1", `exec: "--v=4"`},
}

func (c *componentLab) breaks(t *testing.T, m struct{ name, patch, says, where, sign string }) {
	alone := []string{"init", "phase", "control-plane", "scheduler"}
	const patch = "/root/broken/kube-scheduler+json.json"
	must(t, c.cp, "mkdir", "-p", "/root/broken")
	if err := c.cp.WriteFile(t.Context(), patch, []byte(m.patch), 0o644); err != nil {
		t.Fatal(err)
	}
	const plain = "/root/plain.yaml"
	c.write(t, "apiVersion: kubeadm.k8s.io/v1beta4\nkind: ClusterConfiguration\nkubernetesVersion: "+c.lab.Versions().Kubernetes+"\ncontrolPlaneEndpoint: api.lab\n"+
		strings.ReplaceAll(accepted, "[Components]}", "[all]}\npatches: {directory: /root/broken}"))
	o := hactl(t, c.cp, append(alone, "--config", configFile)...)
	if o.code == 0 || !strings.Contains(o.stderr, m.says) {
		t.Errorf("exit code %d, want %q in\n%s%s", o.code, m.says, o.stdout, o.stderr)
	}
	const manifest = "/etc/kubernetes/manifests/kube-scheduler.yaml"
	must(t, c.cp, "sh", "-c", "kubectl patch --local -f "+manifest+" --type=json --patch-file="+patch+" -o yaml > "+plain+" && mv "+plain+" "+manifest)
	c.ends(t, m.where, m.sign)
	c.mends(t, alone)
}
