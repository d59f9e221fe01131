//go:build linux && e2e && soak

package e2e

import (
	"cmp"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/e2e/internal/budget"
	"github.com/hactl/hactl/e2e/nodes"
	podcheck "github.com/hactl/hactl/phases/health/check"
)

// breakage harms a cluster, and leaves its nodes Ready.
type breakage struct {
	name string
	// harm and mend run on the node. With onAPI, they run on a control plane.
	harm, mend string
	onAPI      bool
	// kind is the path that must be reported, and cause a part of one of its causes.
	kind  podcheck.Kind
	cause string
	// afar is the path that hactl check reports on another node, "" if it cannot see the harm.
	afar podcheck.Kind
	// everywhere says that no single node is at fault.
	everywhere bool
}

func rule(name, rule string, kind, afar podcheck.Kind) breakage {
	return breakage{name: name, harm: "iptables -I " + rule, mend: "iptables -D " + rule, kind: kind, afar: afar, cause: "iptables has the rule"}
}

var breakages = []breakage{
	rule("VXLANDropped", "INPUT -p udp --dport 8472 -j DROP", podcheck.PodToPod, podcheck.PodToPod),
	rule("KubeletPortDropped", "INPUT ! -i lo -p tcp --dport 10250 -j DROP", podcheck.Kubelet, podcheck.Kubelet),
	rule("LargePacketsDropped", "INPUT -p udp --dport 8472 -m length --length 1400:65535 -j DROP", podcheck.FullSize, podcheck.FullSize),
	rule("PodsRejected", "FORWARD -i flannel.1 -m conntrack --ctstate NEW -j REJECT", podcheck.PodToPod, podcheck.PodToPod),
	rule("DNSDropped", "FORWARD -i cni0 -p udp -m conntrack --ctorigdstport 53 --ctdir ORIGINAL -j DROP", podcheck.DNS, ""),
	rule("APIDroppedForPods", "FORWARD -i cni0 -p tcp -m conntrack --ctorigdst 10.96.0.1 --ctstate NEW -j DROP", podcheck.PodToAPI, ""),
	rule("EndpointDropped", "OUTPUT -d "+nodes.SpareAddress.String()+" -p tcp --syn -j DROP", podcheck.Endpoint, podcheck.Endpoint),
	{
		// The bridge plugin turns net.ipv4.ip_forward on again for each new pod.
		name: "NoForwarding", harm: "sysctl -w net/ipv4/conf/flannel.1/forwarding=0", mend: "sysctl -w net/ipv4/conf/flannel.1/forwarding=1",
		kind: podcheck.PodToPod, afar: podcheck.PodToPod, cause: "does not forward",
	},
	{name: "ProxyFrozen", harm: "pkill -STOP -x kube-proxy", mend: "pkill -CONT -x kube-proxy", kind: podcheck.Service, afar: podcheck.NodeToService},
	{
		name: "PluginMissing", harm: "mv /opt/cni/bin/host-local /root", mend: "mv /root/host-local /opt/cni/bin",
		kind: podcheck.PodStart, afar: podcheck.PodStart,
	},
	{
		name: "NoDNSPods", onAPI: true, everywhere: true, kind: podcheck.DNS, afar: podcheck.DNS, cause: "cluster DNS has no pods",
		harm: "kubectl -n kube-system scale deployment coredns --replicas 0; kubectl -n kube-system delete pods -l k8s-app=kube-dns --now",
		mend: "kubectl -n kube-system scale deployment coredns --replicas 2; kubectl -n kube-system rollout status deployment coredns",
	},
}

// TestCheck breaks a cluster of stacked.yaml in an order, and on nodes, that HACTL_SEED chooses.
func TestCheck(t *testing.T) {
	f := startFleet(t, nodes.Options{Name: "check", Bare: true, ControlPlanes: 3, Workers: 2}, "stacked")
	f.change(t, "apply", "pods resolve names", "hactl cluster kubeconfig")
	cp := f.Node("cp-1")
	t.Run("Healthy", func(t *testing.T) { passesRepeatedly(t, cp) })
	f.file += "- {name: worker-2, address: 10.0.0.22}\n"
	f.change(t, "apply", "try network", "check before the changes", "Checked on worker-2")
	// The policy controller would accept the traffic of pods ahead of the rules that break it.
	f.edit(t, "podNetwork: flannel", "podNetwork: flannel\nnetworkPolicies: false")
	f.change(t, "apply")
	seed, _ := strconv.ParseUint(cmp.Or(os.Getenv("HACTL_SEED"), "1"), 10, 64)
	random := rand.New(rand.NewPCG(seed, 0))
	for _, i := range random.Perm(len(breakages)) {
		victim := f.Node("worker-" + strconv.Itoa(1+random.IntN(2)))
		t.Run(breakages[i].name, func(t *testing.T) { f.findsBreakage(t, breakages[i], victim) })
	}
	t.Run("Mended", func(t *testing.T) { f.cluster(t, "check", 0, "The cluster works") })
	t.Run("Worker", func(t *testing.T) { checksOwnNode(t, f.Node("worker-1")) })
	t.Run("Refused", func(t *testing.T) { namesObstacles(t, cp) })
	t.Run("Killed", func(t *testing.T) { cleansUpAfterKill(t, cp) })
	t.Run("NodeOff", func(t *testing.T) {
		if err := f.Node("worker-2").PowerOff(t.Context()); err != nil {
			t.Fatal(err)
		}
		wantProblem(t, checkOn(t, cp, "--timeout", quickCheck), podcheck.PodStart, "worker-2")
	})
}

// quickCheck is the time that a test gives a path that it has broken.
const quickCheck = "15s"

func checkOn(t *testing.T, n *nodes.Node, args ...string) *podcheck.Result {
	t.Helper()
	return verdictOf(t, hactl(t, n, append([]string{"check", "-o", "json"}, args...)...))
}

func verdictOf(t *testing.T, o outcome) *podcheck.Result {
	t.Helper()
	r := &podcheck.Result{}
	if result(t, o.stdout, r); r.Works != (o.code == 0) {
		t.Errorf("exit code %d with %+v", o.code, r.Problems)
	}
	return r
}

// wantProblem returns the problem of a kind of path, which must blame the node, unless that is "".
func wantProblem(t *testing.T, r *podcheck.Result, kind podcheck.Kind, node string) podcheck.Problem {
	t.Helper()
	i := slices.IndexFunc(r.Problems, func(p podcheck.Problem) bool { return p.Kind == kind && p.State == podcheck.Broken })
	if i < 0 || node != "" && r.Problems[i].Nodes[0] != node {
		t.Errorf("want %s broken on %q, got %+v", kind, node, r.Problems)
		return podcheck.Problem{}
	}
	t.Logf("%s: %s; causes: %q", r.Problems[i].What, r.Problems[i].Why, r.Problems[i].Causes)
	return r.Problems[i]
}

func (f *fleetLab) findsBreakage(t *testing.T, b breakage, victim *nodes.Node) {
	cp, on, blamed := f.Node("cp-1"), victim, victim.Name()
	if b.onAPI {
		on = cp
	}
	if b.everywhere {
		blamed = ""
	}
	must(t, on, "env", admin, "sh", "-ec", b.harm)
	defer must(t, on, "env", admin, "sh", "-ec", b.mend)
	everyNode := f.commandLine(t, "check -o json --timeout "+quickCheck)
	t.Run("", func(t *testing.T) {
		t.Run("EveryNode", func(t *testing.T) {
			t.Parallel()
			p := wantProblem(t, verdictOf(t, run(t, f.laptop, "sh", "-c", everyNode)), b.kind, blamed)
			if !strings.Contains(strings.Join(p.Causes, "\n"), b.cause) || len(p.Fix) == 0 {
				t.Errorf("want the cause %q and a fix, got %+v", b.cause, p)
			}
		})
		t.Run("ControlPlane", func(t *testing.T) {
			t.Parallel()
			r := checkOn(t, cp, "--timeout", quickCheck)
			if b.afar != "" {
				wantProblem(t, r, b.afar, blamed)
			}
			if slices.Contains(r.Paths, podcheck.Path{Kind: b.kind, From: victim.Name(), State: podcheck.Works}) {
				t.Errorf("%s is reported as working on %s", b.kind, victim.Name())
			}
		})
	})
	if b.kind == podcheck.Kubelet {
		eventually(t, time.Minute, "status to name the kubelet", func() (bool, string) {
			o := hactl(t, cp, "status")
			return o.code == 1 && strings.Contains(o.stdout, "does not reach the kubelet of "+blamed), o.stdout
		})
	}
	kubectl(t, cp, "wait", "--for=condition=Ready", "nodes", "--all", "--timeout=1s")
}

// passesRepeatedly checks a healthy cluster 20 times in a row.
func passesRepeatedly(t *testing.T, cp *nodes.Node) {
	var took []time.Duration
	var peak int64
	for range 20 {
		o, memory := measured(t, cp, "check", "-o", "json", "--timeout", budget.Time(30*time.Second).String())
		if r := verdictOf(t, o); !r.Works {
			t.Fatalf("after %d checks that passed: %+v", len(took), r.Problems)
		}
		took, peak = append(took, o.took), max(peak, memory)
	}
	slices.Sort(took)
	t.Logf("hactl check: median %.1f s, at most %.1f s and %d MB", took[len(took)/2].Seconds(), took[len(took)-1].Seconds(), peak/1e6)
	if budget.Strict() && (took[len(took)/2] > 10*time.Second || peak > 100e6) {
		t.Error("the limits are 10 s and 100 MB")
	}
	awaitNoTestObjects(t, cp, 10*time.Second)
}

func awaitNoTestObjects(t *testing.T, cp *nodes.Node, limit time.Duration) {
	t.Helper()
	eventually(t, limit, "the test objects to go", func() (bool, string) {
		left := kubectl(t, cp, "get", "jobs,pods,services,endpointslices", "-A", "-l", "hactl.io/check", "-o", "name")
		return left == "", left
	})
}

func checksOwnNode(t *testing.T, worker *nodes.Node) {
	r := checkOn(t, worker)
	for _, kind := range []podcheck.Kind{podcheck.PodStart, podcheck.Endpoint, podcheck.PodToAPI, podcheck.DNS} {
		if !slices.Contains(r.Paths, podcheck.Path{Kind: kind, From: worker.Name(), State: podcheck.Works}) {
			t.Errorf("%s is not reported as working: %+v", kind, r.Paths)
		}
	}
	if left := run(t, worker, "sh", "-c", "ls /etc/kubernetes/manifests; systemctl list-timers").stdout; strings.Contains(left, "hactl-check") {
		t.Errorf("the check has left:\n%s", left)
	}
}

// namesObstacles has rules of the cluster refuse the test pods.
func namesObstacles(t *testing.T, cp *nodes.Node) {
	const webhook = `{apiVersion: admissionregistration.k8s.io/v1, kind: ValidatingWebhookConfiguration, metadata: {name: dead}, webhooks: [{
  name: dead.example.com, admissionReviewVersions: [v1], sideEffects: None, clientConfig: {url: "https://127.0.0.1:1"},
  namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: webhook}},
  rules: [{apiGroups: [""], apiVersions: [v1], operations: [CREATE], resources: [pods]}]}]}`
	const denyAll = `{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: deny-all, namespace: policy},
  spec: {podSelector: {}, policyTypes: [Ingress, Egress]}}`
	for _, c := range []struct {
		namespace, setup, want string
		code                   int
	}{
		{"quota", "kubectl -n quota create quota none --hard pods=0; sleep 2", "exceeded quota: none", 1},
		{"webhook", "echo '" + webhook + "' | kubectl create -f -; sleep 2", "dead.example.com", 1},
		{"policy", "echo '" + denyAll + "' | kubectl create -f -", "NetworkPolicy policy/deny-all", 0}, // flannel enforces none
		{"restricted", "kubectl label namespace restricted pod-security.kubernetes.io/enforce=restricted", "pods resolve names", 0},
		{"tainted", "kubectl taint node worker-1 team=a:NoExecute", "worker-1: taint team=a:NoExecute", 0},
	} {
		kubectl(t, cp, "create", "namespace", c.namespace)
		must(t, cp, "env", admin, "sh", "-ec", c.setup)
		if o := hactl(t, cp, "check", "--namespace", c.namespace); o.code != c.code || !strings.Contains(o.stdout, c.want) {
			t.Errorf("%s: exit code %d, want %d and %q:\n%s%s", c.namespace, o.code, c.code, c.want, o.stdout, o.stderr)
		}
	}
	kubectl(t, cp, "taint", "node", "worker-1", "team-")
	awaitNoTestObjects(t, cp, 10*time.Second)
}

// cleansUpAfterKill leaves objects behind twice: the next check removes the first, and Kubernetes the second.
func cleansUpAfterKill(t *testing.T, cp *nodes.Node) {
	const kill = `hactl check --timeout "$0" & until kubectl -n kube-system get services -l hactl.io/check 2>&1 | grep -q ^hactl; do :; done; kill -9 $!; wait`
	must(t, cp, "env", admin, "sh", "-c", kill, "10m")
	if r := checkOn(t, cp); !r.Works {
		t.Errorf("after a killed check: %+v", r.Problems)
	}
	awaitNoTestObjects(t, cp, 10*time.Second)
	must(t, cp, "hactl", "check", "start", "--timeout", "1s")
	awaitNoTestObjects(t, cp, 2*time.Minute)
}

// TestCheckKubeadm checks a cluster that kubeadm has made, with another pod network than flannel.
func TestCheckKubeadm(t *testing.T) {
	t.Parallel()
	lab := start(t, nodes.Options{Name: "check-kubeadm", ControlPlanes: 1, Workers: 1})
	cp, ignore := lab.Node("cp-1"), "--ignore-preflight-errors="+lab.IgnoredChecks()
	must(t, cp, "kubeadm", "init", "--pod-network-cidr", podCIDR, "--kubernetes-version", kubeletVersionOf(t, cp), ignore)
	must(t, lab.Node("worker-1"), "sh", "-c", must(t, cp, "kubeadm", "token", "create", "--print-join-command")+" "+ignore)
	if r := checkOn(t, cp); !r.NoPodNetwork || r.Works {
		t.Errorf("without a pod network: %+v", r)
	}
	if err := lab.PodNetwork(t.Context(), podCIDR); err != nil {
		t.Fatal(err)
	}
	kubectl(t, cp, "-n", "kube-system", "rollout", "status", "deployment/coredns", "--timeout=3m")
	kubectl(t, cp, "wait", "--for=condition=Ready", "nodes", "--all", "--timeout=1m")
	passesRepeatedly(t, cp)
}

func kubeletVersionOf(t *testing.T, n *nodes.Node) string {
	return strings.TrimPrefix(must(t, n, "kubelet", "--version"), "Kubernetes ")
}

// TestCheckHardened lets a worker check itself as it joins, and then checks the whole cluster.
func TestCheckHardened(t *testing.T) {
	t.Parallel()
	lab := start(t, nodes.Options{Name: "check-hardened", ControlPlanes: 1, Workers: 1})
	cp := lab.Node("cp-1")
	var created initResult
	result(t, mustHactl(t, cp, "init", "--profile", "hardened", "--pod-network-cidr", podCIDR, "-o", "json").stdout, &created)
	network(t, lab)
	kubectl(t, cp, "-n", "kube-system", "rollout", "status", "deployment/coredns", "--timeout=3m") // a join tries only a DNS that is ready
	if o := mustJoin(t, lab.Node("worker-1"), created); !strings.Contains(o.stdout, "pods resolve names") {
		t.Errorf("the join has not checked its node:\n%s%s", o.stdout, o.stderr)
	}
	if r := checkOn(t, cp, "--timeout", "1m"); !r.Works || len(r.Unchecked) != 1 {
		t.Errorf("problems %+v; not checked: %q", r.Problems, r.Unchecked)
	}
}
