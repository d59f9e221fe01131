//go:build linux && e2e && soak

package e2e

import (
	"crypto/tls"
	"net/http"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/e2e/build"
	"github.com/hactl/hactl/e2e/internal/budget"
	"github.com/hactl/hactl/e2e/nodes"
)

// sabotage is a patch with which a component does not work.
type sabotage struct {
	name, target, patch string
	phase               string // "" means the whole upgrade
	says                string
}

func addFlags(flags ...string) string {
	var list []string
	for _, f := range flags {
		list = append(list, `{"op": "add", "path": "/spec/containers/0/command/-", "value": "`+f+`"}`)
	}
	return "[" + strings.Join(list, ", ") + "]"
}

// crashLater is an API server that the kubelet kills after it has served for 30 s. Nobody tells the
// load balancers before, so the requests that it is answering are lost.
const crashLater = "CrashLater"

// killedUnderLoad runs do, in which the kubelet kills an API server, while clients use the cluster.
func killedUnderLoad(t *testing.T, lab *nodes.Lab, do func()) {
	t.Helper()
	withClients(t, lab, lab.Endpoint(), "an API server is killed", 2, func(failure string) bool {
		return strings.Contains(failure, "EOF") || strings.Contains(failure, "connection reset")
	}, do)
}

var sabotages = []sabotage{
	{"CrashAtStart", "kube-apiserver+json", addFlags("--tls-cert-file=/no/such.crt"), "", "/no/such.crt"},
	{crashLater, "kube-apiserver+json", `[{"op": "add", "path": "/spec/containers/0/livenessProbe", "value":
		{"tcpSocket": {"port": 9}, "initialDelaySeconds": 20, "periodSeconds": 5, "failureThreshold": 2}}]`, "", "kube-apiserver"},
	{"NotLive", "kube-apiserver+json", addFlags("--etcd-healthcheck-timeout=1ns", "--etcd-readycheck-timeout=1ns"), "", "checks fail: etcd"},
	{"UnknownFlag", "kube-apiserver+json", addFlags("--no-such-flag"), "", "unknown flag: --no-such-flag"},
	{"NoImage", "kube-apiserver+json", `[{"op": "replace", "path": "/spec/containers/0/image", "value": "registry.k8s.io/kube-apiserver:none"}]`, "", "kube-apiserver:none"},
	{"Etcd", "etcd+json", addFlags("--no-such-flag"), "", "-no-such-flag"},
	{"Kubelet", "kubeletconfiguration+merge", `{"evictionHard": {"nonsense": "1"}}`, "kubelet-config", "nonsense"},
}

// TestUpgradeSabotage upgrades to components that do not work: on the first control plane,
// and on the last one after the others have been upgraded.
func TestUpgradeSabotage(t *testing.T) {
	o := nodes.Options{Name: "sabotage", From: build.PatchBefore}
	versions := upgradeVersions(t, o.From)
	lab, _ := balancedFrom(t, o, "kubernetesVersion: "+versions.from+"\n")
	first, last := lab.Node("cp-1"), lab.Node("cp-3")
	all := func(title string, killed bool, n *nodes.Node, args ...string) {
		for _, s := range sabotages {
			if killed == (s.name == crashLater) {
				t.Run(title+"/"+s.name, func(t *testing.T) { s.test(t, lab, n, args...) })
			}
		}
	}
	killedUnderLoad(t, lab, func() { all("First", true, first, "apply", versions.to) })
	underLoad(t, lab, "sabotage", 0, func() {
		all("First", false, first, "apply", versions.to)
		mustHactl(t, first, "upgrade", "apply", versions.to)
		mustHactl(t, lab.Node("cp-2"), "upgrade", "node")
		all("Last", false, last, "node")
	})
	killedUnderLoad(t, lab, func() { all("Last", true, last, "node") })
	t.Run("Last/Webhook", func(t *testing.T) { webhook(t, last) })
	healthyStatus(t, first)
}

func (s sabotage) test(t *testing.T, lab *nodes.Lab, n *nodes.Node, args ...string) {
	const dir = "/root/sabotage"
	must(t, n, "sh", "-c", "rm -rf "+dir+" && mkdir "+dir)
	if err := n.WriteFile(t.Context(), dir+"/"+s.target+".yaml", []byte(s.patch), 0o600); err != nil {
		t.Fatal(err)
	}
	if s.phase != "" {
		args = append([]string{args[0], "phase", s.phase}, args[1:]...)
	} else {
		args = append(args, "--ignore-preflight-errors=all")
	}
	files := func() string {
		return manifests(t, n) + must(t, n, "sha256sum", "/var/lib/kubelet/config.yaml")
	}
	before := files()
	var o outcome
	down := longestDown(t, lab, n, func() { o = hactl(t, n, append([]string{"upgrade"}, append(args, "--patches", dir)...)...) })
	t.Logf("it took %.1f s; the API server of %s was away for up to %.1f s\n%s", o.took.Seconds(), n.Name(), down.Seconds(), o.stderr)
	if o.code == 0 || !strings.Contains(o.stderr, s.says) {
		t.Errorf("exit code %d, want an error with %q", o.code, s.says)
	}
	if down > budget.Time(time.Minute) {
		t.Errorf("the API server was away for %.1f s", down.Seconds())
	}
	if after := files(); after != before {
		t.Errorf("the files are not as before:\n%s\n%s", before, after)
	}
}

// ready reports whether the API server of a node is ready.
func ready(lab *nodes.Lab, n *nodes.Node) bool {
	client := http.Client{Timeout: time.Second, Transport: &http.Transport{DialContext: lab.Dial, DisableKeepAlives: true, TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}}
	resp, err := client.Get("https://" + netip.AddrPortFrom(n.Address(), 6443).String() + "/readyz")
	return err == nil && resp.Body.Close() == nil && resp.StatusCode == http.StatusOK
}

// longestDown returns how long the API server of a node was not ready at a stretch while f
// ran.
func longestDown(t *testing.T, lab *nodes.Lab, n *nodes.Node, f func()) time.Duration {
	t.Helper()
	done := make(chan struct{})
	go func() { defer close(done); f() }()
	var longest time.Duration
	for last := time.Now(); ; {
		if ready(lab, n) {
			longest, last = max(longest, time.Since(last)), time.Now()
		}
		select {
		case <-done:
			return max(longest, time.Since(last))
		case <-time.After(200 * time.Millisecond):
		}
	}
}

// webhook upgrades the last control plane while a webhook refuses changes of the addons.
func webhook(t *testing.T, n *nodes.Node) {
	const file = "/root/webhook.yaml"
	err := n.WriteFile(t.Context(), file, []byte(`
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingWebhookConfiguration
metadata: {name: sabotage}
webhooks:
- name: sabotage.hactl.io
  admissionReviewVersions: [v1]
  sideEffects: None
  clientConfig: {url: "https://127.0.0.1:9/"}
  rules: [{apiGroups: [apps], apiVersions: [v1], operations: ["*"], resources: [daemonsets, deployments]}]
`), 0o600)
	if err != nil {
		t.Fatal(err)
	}
	kubectl(t, n, "apply", "-f", file)
	o := hactl(t, n, "upgrade", "node")
	t.Logf("it took %.1f s\n%s", o.took.Seconds(), o.stderr)
	if o.code == 0 || !strings.Contains(o.stderr, "sabotage.hactl.io") {
		t.Errorf("exit code %d, want an error that names the webhook", o.code)
	}
	kubectl(t, n, "delete", "-f", file)
	mustHactl(t, n, "upgrade", "node")
}
