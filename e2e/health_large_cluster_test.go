//go:build linux && e2e && soak

package e2e

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hactl/hactl/e2e/internal/budget"
	"github.com/hactl/hactl/e2e/nodes"
)

// largeConfig lets the API server log all requests, and stops the controllers that would notice
// that most Nodes have no kubelet.
const largeConfig = `apiVersion: kubeadm.k8s.io/v1beta4
kind: ClusterConfiguration
controlPlaneEndpoint: %s
networking: {podSubnet: %s}
apiServer:
  extraArgs:
  - {name: audit-policy-file, value: /etc/hactl/audit.yaml}
  - {name: audit-log-path, value: ` + auditLog + `}
  extraVolumes:
  - {name: policy, hostPath: /etc/hactl/audit.yaml, mountPath: /etc/hactl/audit.yaml, readOnly: true, pathType: File}
  - {name: log, hostPath: /var/log/kubernetes, mountPath: /var/log/kubernetes, pathType: DirectoryOrCreate}
controllerManager:
  extraArgs:
  - {name: controllers, value: "*,-node-lifecycle-controller,-taint-eviction-controller,-node-ipam-controller,-ttl-controller"}
`

const (
	auditLog    = "/var/log/kubernetes/audit.log"
	auditPolicy = "apiVersion: audit.k8s.io/v1\nkind: Policy\nomitStages: [RequestReceived]\nrules: [{level: Metadata}]\n"
	// crowdSize is how many workers join at once, and leastCrowd how many must be able to.
	crowdSize, leastCrowd = 200, 25
	// What status may take in any cluster.
	limitStatus       = 3 * time.Second
	limitStatusMemory = int64(80e6)
)

// TestScale runs hactl in a cluster with many Nodes and Pods, and counts what it asks the API server.
func TestScale(t *testing.T) {
	lab := start(t, nodes.Options{Name: "scale", ControlPlanes: 1, Workers: 1})
	s := &scaleTest{lab: lab, cp: lab.Node("cp-1"), worker: lab.Node("worker-1")}
	for _, n := range lab.Nodes() {
		for file, text := range map[string]string{"/etc/hactl/audit.yaml": auditPolicy, "/root/large.yaml": fmt.Sprintf(largeConfig, lab.Endpoint(), podCIDR)} {
			if err := n.WriteFile(t.Context(), file, []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
	}
	result(t, mustHactl(t, s.cp, "init", "--config=/root/large.yaml", "--upload-certs", "-o", "json").stdout, &s.r)
	if err := lab.PodNetwork(t.Context(), podCIDR); err != nil {
		t.Fatal(err)
	}
	// No controller removes this taint here, and without DNS the cluster would not be healthy.
	kubectl(t, s.cp, "taint", "node", s.cp.Name(), "node.kubernetes.io/not-ready-")
	kubectl(t, s.cp, "-n", "kube-system", "rollout", "status", "deployment/coredns", "--timeout=120s")
	small := s.measure(t)
	reset(t, s.worker)
	t.Run("Crowd", s.crowd)
	client := etcdClient(t, lab, s.cp)
	// The control plane's own kubelet answers for the Nodes that have no machine.
	must(t, s.cp, "ip", "route", "add", "local", largeNetwork, "dev", "lo")
	fill(t, client)
	if err := client.Close(); err != nil {
		t.Error(err)
	}
	eventually(t, 2*time.Minute, "the API server to know all pods", func() (bool, string) {
		began := time.Now() // it answers when its cache has what etcd has
		kubectl(t, s.cp, "get", "pods", "-n", "kube-system", "-o", "name")
		took := time.Since(began)
		return took < time.Second, "a list takes " + took.String()
	})
	large := s.measure(t)
	for i, c := range large {
		t.Logf("%-55s %s\n%-55s %s", c.name, small[i], "", c)
	}
	patient, peak := measured(t, s.cp, "status", "--timeout", "30s") // as a status that ran out of time advises
	if patient.code != 0 || !strings.Contains(patient.stdout, "if one host fails") {
		t.Errorf("with more time, status exits with %d, or leaves out what the loss of a host costs:\n%.3000s", patient.code, patient.stdout)
	}
	t.Logf("status --timeout 30s: %.2f s %.0f MB", patient.took.Seconds(), float64(peak)/1e6)
}

type scaleTest struct {
	lab        *nodes.Lab
	cp, worker *nodes.Node
	r          initResult
}

// cost is what a command needed.
type cost struct {
	name     string
	took     time.Duration
	peak     int64
	requests []string
}

func (c cost) String() string {
	return fmt.Sprintf("%5.2f s %3.0f MB %3d requests", c.took.Seconds(), float64(c.peak)/1e6, len(c.requests))
}

// measure runs the commands that read the cluster, and a join.
func (s *scaleTest) measure(t *testing.T) []cost {
	t.Helper()
	plane := strings.Fields(s.r.Join.ControlPlaneCommand)[1:]
	worker := strings.Fields(s.r.Join.WorkerCommand)[1:]
	var list []cost
	for _, c := range []struct {
		name string
		on   *nodes.Node
		args []string
	}{
		{"join --control-plane --dry-run", s.worker, append(plane, "--dry-run")},
		{"join", s.worker, worker},
		{"status", s.cp, []string{"status"}},
		{"upgrade plan", s.cp, []string{"upgrade", "plan"}},
		{"certs check-expiration", s.cp, []string{"certs", "check-expiration"}},
		{"node remove --dry-run", s.cp, []string{"node", "remove", "worker-1", "--dry-run", "--force"}},
		{"diff", s.cp, []string{"diff"}},
	} {
		if c.name == "status" { // after the join
			kubectl(t, s.cp, "wait", "--for=condition=Ready", "node/"+s.worker.Name(), "--timeout=60s")
		}
		from := must(t, s.cp, "stat", "-c", "%s", auditLog)
		o, peak := measured(t, c.on, c.args...)
		if o.code != 0 {
			t.Errorf("%s: exit code %d\n%.3000s%.3000s", c.name, o.code, o.stdout, o.stderr)
		}
		isWholeOrSaysSo := strings.Contains(o.stdout, "if one host fails") || strings.HasPrefix(o.stdout, "Some checks have run out of time")
		if c.name == "status" && !isWholeOrSaysSo {
			t.Errorf("status leaves out what the loss of a host costs, without a word:\n%.3000s", o.stdout)
		}
		if c.name == "status" && budget.Strict() && (o.took > limitStatus || peak > limitStatusMemory) {
			t.Errorf("status took %.1f s and %.0f MB", o.took.Seconds(), float64(peak)/1e6)
		}
		if o.took > 10*time.Second {
			t.Logf("%.2000s", o.stderr)
		}
		now := cost{c.name, o.took, peak, s.requests(t, from)}
		t.Logf("%s: %s, %d bytes of output\n%s", c.name, now, len(o.stdout)+len(o.stderr), strings.Join(now.requests, "\n"))
		list = append(list, now)
	}
	return list
}

// requests returns the requests of hactl that the API server has logged after a position.
func (s *scaleTest) requests(t *testing.T, from string) []string {
	t.Helper()
	var list []string
	for line := range strings.Lines(must(t, s.cp, "sh", "-c", "tail -c +"+from+" "+auditLog+` | grep '"userAgent":"hactl"' || true`)) {
		var e struct {
			Verb, RequestURI                         string
			RequestReceivedTimestamp, StageTimestamp time.Time
		}
		if err := json.Unmarshal([]byte(line), &e); err != nil {
			t.Fatal(err)
		}
		uri, err := url.QueryUnescape(e.RequestURI)
		if err != nil {
			t.Fatal(err)
		}
		list = append(list, fmt.Sprintf("%s %s %d ms", e.Verb, uri, e.StageTimestamp.Sub(e.RequestReceivedTimestamp).Milliseconds()))
	}
	return list
}

// crowd lets many workers join at once, or as many as this machine can run.
func (s *scaleTest) crowd(t *testing.T) {
	must(t, s.worker, "systemctl", "stop", "kubelet")
	c := startCrowd(t, s.lab, s.worker)
	size := crowdSize
	for ; !s.joinCrowd(t, c, size); size /= 2 {
		if size < leastCrowd {
			t.Fatalf("%d workers could not join at once", size)
		}
	}
}

// joinCrowd reports whether a number of workers can join at once.
func (s *scaleTest) joinCrowd(t *testing.T, c *crowd, size int) bool {
	from := must(t, s.cp, "stat", "-c", "%s", auditLog)
	began := time.Now()
	outcomes := make([]outcome, size)
	var running sync.WaitGroup
	for i := range outcomes {
		running.Go(func() { outcomes[i] = c.join(t, fmt.Sprintf("light-%d-%d", size, i), s.r) })
	}
	running.Wait()
	took, failed := time.Since(began), 0
	for i, o := range outcomes {
		if o.code != 0 {
			if failed++; failed <= 3 {
				name := fmt.Sprintf("light-%d-%d", size, i)
				t.Logf("%s: exit code %d after %.1f s; its kubelet: %v\n%s%s", name, o.code, o.took.Seconds(), c.failed[name], o.stdout, o.stderr)
			}
		}
	}
	slices.SortFunc(outcomes, func(a, b outcome) int { return int(a.took - b.took) })
	requests, kinds := s.requests(t, from), map[string]int{}
	for _, r := range requests {
		verb, rest, _ := strings.Cut(r, " ")
		path, _, _ := strings.Cut(strings.Fields(rest)[0], "?")
		path, _, _ = strings.Cut(path, "/light-")
		path, _, _ = strings.Cut(path, "/csr-")
		kinds[verb+" "+path]++
	}
	t.Logf("%d workers joined at once in %.1f s, of which %d failed: median %.1f s, 95th percentile %.1f s; %.1f requests each", size, took.Seconds(), failed,
		outcomes[size/2].took.Seconds(), outcomes[size*95/100].took.Seconds(), float64(len(requests))/float64(size))
	for _, kind := range slices.Sorted(maps.Keys(kinds)) {
		t.Logf("%5d %s", kinds[kind], kind)
	}
	registered := strings.Count(kubectl(t, s.cp, "get", "nodes", "-o", "name"), fmt.Sprintf("node/light-%d-", size))
	if failed == 0 && registered != size {
		t.Errorf("%d nodes were registered, want %d", registered, size)
	}
	return failed == 0
}
