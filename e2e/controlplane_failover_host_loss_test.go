//go:build linux && e2e && soak

package e2e

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hactl/hactl/e2e/build"
	"github.com/hactl/hactl/e2e/internal/budget"
	"github.com/hactl/hactl/e2e/internal/timeline"
	"github.com/hactl/hactl/e2e/nodes"
	"github.com/hactl/hactl/internal/nodeinfo"
)

// spreadApplication has a pod on each node, with the toleration of docs/host-failure.md.
const spreadApplication = `{apiVersion: apps/v1, kind: Deployment, metadata: {name: web}, spec: {replicas: %d, selector: {matchLabels: {app: web}},
  template: {metadata: {labels: {app: web}}, spec: {terminationGracePeriodSeconds: 0, containers: [{name: web, image: %q}],
    tolerations: [{key: node-role.kubernetes.io/control-plane, operator: Exists},
      {key: node.kubernetes.io/unreachable, operator: Exists, effect: NoExecute, tolerationSeconds: 30}],
    topologySpreadConstraints: [{maxSkew: 1, topologyKey: kubernetes.io/hostname, whenUnsatisfiable: DoNotSchedule,
      nodeTaintsPolicy: Honor, labelSelector: {matchLabels: {app: web}}}]}}}}
---
{apiVersion: v1, kind: Service, metadata: {name: web}, spec: {clusterIP: 10.96.0.80, selector: {app: web}, ports: [{port: 8080}]}}
`

const fastFailover = "kind: HighAvailability\nfailover: fast\n"

// deployWeb starts the application anew, so that each node has one of its pods.
func deployWeb(t *testing.T, cp *nodes.Node, replicas int) {
	t.Helper()
	fatalIf(t, cp.WriteFile(t.Context(), "/root/web.yaml", fmt.Appendf(nil, spreadApplication, replicas, build.EchoImage), 0o600))
	kubectl(t, cp, "delete", "deployment", "web", "--ignore-not-found", "--cascade=foreground")
	kubectl(t, cp, "apply", "-f", "/root/web.yaml")
	kubectl(t, cp, "rollout", "status", "deployment/web", "--timeout=3m")
}

// TestHostLoss cuts off the leading control plane and a worker, with fast failover and then, unless HACTL_SOAK is 0,
// without it. HACTL_PICTURE names a file for the picture of the manual.
func TestHostLoss(t *testing.T) {
	f := startFleet(t, nodes.Options{Name: "host-loss", Bare: true, ControlPlanes: 3, Workers: 2}, "stacked")
	for _, n := range f.allButLaptop() {
		makeFrugal(t, n)
	}
	f.file += "- {name: worker-2, address: 10.0.0.22}\n"
	f.edit(t, "kind: HighAvailability\n", fastFailover)
	f.change(t, "apply")
	// The last node's DNS pod may still be starting. It must not become ready between the prediction and the loss.
	kubectl(t, f.Node("cp-1"), "-n", "kube-system", "rollout", "status", "daemonset/hactl-node-dns", "--timeout=2m")
	kubectl(t, f.Node("cp-1"), "create", "deployment", "alone", "--image", build.EchoImage)
	kubectl(t, f.Node("cp-1"), "rollout", "status", "deployment/alone", "--timeout=3m")
	var losses []timeline.Loss
	measure := func(setting string, mostForPlane, mostForWorker time.Duration) {
		leader, _, _ := strings.Cut(kubectl(t, f.Node("cp-1"), "-n", "kube-system", "get", "lease", "kube-controller-manager",
			"-o", "jsonpath={.spec.holderIdentity}"), "_")
		worker := kubectl(t, f.Node("cp-1"), "get", "pods", "-l", "app=alone", "-o", "jsonpath={.items[0].spec.nodeName}")
		for _, c := range []struct {
			host, title string
			most        time.Duration
		}{{leader, "The leading control plane", mostForPlane}, {worker, "A worker", mostForWorker}} {
			loss := f.loseHost(t, f.Node(c.host))
			loss.Title = c.title + " is lost, " + setting
			losses = append(losses, loss)
			t.Logf("%s: %s", loss.Title, describeLoss(loss))
			isSlow := loss.Paths[1].Last() > budget.Time(c.most) || loss.Replaced > budget.Time(95*time.Second)
			if c.most > 0 && (isSlow || len(loss.Paths[0].Failures) > 0) {
				t.Errorf("want no failed lookup, the Service within %s, and the pod within 95 s", c.most)
			}
		}
	}
	measure("with failover: fast", 55*time.Second, 35*time.Second)
	t.Run("BudgetForCoreDNS", f.narrowsTheBudget)
	t.Run("ZoneForCoreDNS", f.copiesAZone)
	if os.Getenv("HACTL_SOAK") != "0" {
		f.edit(t, fastFailover, "kind: HighAvailability\n")
		f.change(t, "apply")
		kubectl(t, f.Node("cp-1"), "-n", "kube-system", "wait", "--for=delete", "daemonset/hactl-node-dns", "--timeout=0")
		measure("by default", 0, 0)
	}
	if file := os.Getenv("HACTL_PICTURE"); file != "" {
		fatalIf(t, os.WriteFile(file, timeline.SVG(losses), 0o644))
	}
}

// narrowsTheBudget adds the usual disruption budget for CoreDNS, and runs the command that status advises.
func (f *fleetLab) narrowsTheBudget(t *testing.T) {
	cp := f.Node("cp-1")
	kubectl(t, cp, "-n", "kube-system", "create", "poddisruptionbudget", "coredns", "--selector", "k8s-app=kube-dns", "--max-unavailable", "1")
	defer kubectl(t, cp, "-n", "kube-system", "delete", "poddisruptionbudget", "coredns")
	status := run(t, f.laptop, "sh", "-c", f.commandLine(t, "status"))
	fix := regexp.MustCompile(`hactl cluster ssh .* patch poddisruptionbudget.*`).FindString(status.stdout)
	if status.code != 1 || fix == "" {
		t.Fatalf("exit code %d, want 1 and a command that narrows the budget:\n%s", status.code, status.stdout)
	}
	must(t, f.laptop, "sh", "-c", "cd /root; "+fix)
	node := kubectl(t, cp, "-n", "kube-system", "get", "pods", "-l", "pod-template-hash,k8s-app=kube-dns", "-o", "jsonpath={.items[0].spec.nodeName}")
	kubectl(t, cp, "drain", node, "--ignore-daemonsets", "--pod-selector", "k8s-app=kube-dns", "--timeout=2m")
	kubectl(t, cp, "uncordon", node)
	kubectl(t, cp, "-n", "kube-system", "rollout", "status", "deployment/coredns", "--timeout=2m")
	f.cluster(t, "status", 0)
}

// addZone has CoreDNS import a file that only its Deployment mounts.
const addZone = `cd /root
printf 'shop.test:53 {\n    kubernetes shop.test\n}\n' >shop.server
kubectl -n kube-system get configmap coredns -o 'jsonpath={.data.Corefile}' >Corefile
echo 'import /etc/coredns/shop.server' >>Corefile
kubectl -n kube-system create configmap coredns --from-file Corefile --from-file shop.server --dry-run=client -o yaml | kubectl replace -f -
kubectl -n kube-system patch deployment coredns --type json \
  -p '[{"op": "add", "path": "/spec/template/spec/volumes/0/configMap/items/-", "value": {"key": "shop.server", "path": "shop.server"}}]'
kubectl -n kube-system rollout status deployment/coredns --timeout=2m`

// copiesAZone has a pod on each node resolve a name that an edit of CoreDNS's Deployment has added.
func (f *fleetLab) copiesAZone(t *testing.T) {
	cp := f.Node("cp-1")
	must(t, cp, "env", admin, "sh", "-ec", addZone)
	f.cluster(t, "status", 1, "hactl-node-dns does not follow")
	f.change(t, "apply")
	kubectl(t, cp, "-n", "kube-system", "rollout", "status", "daemonset/hactl-node-dns", "--timeout=3m")
	deployWeb(t, cp, len(f.allButLaptop()))
	for _, pod := range strings.Fields(kubectl(t, cp, "get", "pods", "-l", "app=web", "-o", "name")) {
		eventually(t, 30*time.Second, pod+" to resolve the zone", func() (bool, string) {
			o := run(t, cp, "env", admin, "kubectl", "exec", pod, "--", "/echo", "resolve", "kubernetes.default.svc.shop.test.")
			return strings.Contains(o.stdout, "10.96.0.1"), o.stdout + o.stderr
		})
	}
	f.cluster(t, "status", 0)
}

func describeLoss(loss timeline.Loss) (text string) {
	for _, path := range loss.Paths {
		text += fmt.Sprintf("%s: %d failures, until %.0f s; ", path.Name, len(path.Failures), path.Last().Seconds())
	}
	return text + fmt.Sprintf("NotReady after %.0f s; replaced after %.0f s", loss.NotReady.Seconds(), loss.Replaced.Seconds())
}

// loseHost cuts a host's link, so that no connection is closed. It compares what happens with what status has
// predicted, and brings the host back.
func (f *fleetLab) loseHost(t *testing.T, lost *nodes.Node) timeline.Loss {
	others := slices.DeleteFunc(f.allButLaptop(), func(n *nodes.Node) bool { return n == lost })
	cp := others[0]
	deployWeb(t, cp, len(others)+1)
	var status struct {
		Losses []nodeinfo.HostLoss `json:"hostLosses"`
	}
	result(t, hactl(t, cp, "status", "--timeout", "30s", "-o", "json").stdout, &status)
	if t.Logf("status predicts %+v", status.Losses); status.Losses == nil {
		t.Error("status has no prediction")
	}
	predicted := nodeinfo.HostLoss{API: nodeinfo.Unaffected, DNS: nodeinfo.Unaffected}
	if at := slices.IndexFunc(status.Losses, func(l nodeinfo.HostLoss) bool { return l.Host == lost.Name() }); at >= 0 {
		predicted = status.Losses[at]
	}
	alarms := notReadyCounts(t, cp)

	var clients podClients
	for _, n := range others {
		clients.start(t, n, kubectl(t, cp, "get", "pods", "-l", "app=web", "--field-selector", "spec.nodeName="+n.Name(), "-o", "jsonpath={.items[0].metadata.name}"))
	}
	time.Sleep(3 * time.Second)
	fatalIf(t, lost.CutOff(t.Context()))
	cut := time.Now()
	until := func(what string, holds func(string) bool, args ...string) time.Duration {
		eventually(t, 4*time.Minute, what, func() (bool, string) {
			time.Sleep(time.Second) // the hosts need the processors
			o := run(t, cp, append([]string{"env", admin, "kubectl", "--request-timeout=3s", "get"}, args...)...)
			return holds(o.stdout), o.stdout + o.stderr
		})
		return time.Since(cut)
	}
	var loss timeline.Loss
	loss.NotReady = until("the Node to be NotReady", func(out string) bool { return strings.Contains(out, "NotReady") }, "node", lost.Name())
	hasLostItsPods := func() bool {
		return kubectl(t, cp, "get", "deployment", "alone", "-o", "jsonpath={.status.readyReplicas}") == ""
	}
	time.Sleep(5 * time.Second)
	isAloneDown := hasLostItsPods()
	loss.Replaced = until("the pod to be replaced", func(out string) bool { return strings.Count(out, "Running") > len(others) },
		"pods", "-l", "app=web", "--field-selector", "spec.nodeName!="+lost.Name())
	loss.Paths = clients.stop(cut)

	isDNSImpaired := len(loss.Paths[0].Failures) > 0
	isAloneNamed := slices.ContainsFunc(predicted.Workloads, func(w string) bool { return strings.Contains(w, "alone") })
	if predicted.API != nodeinfo.Unaffected || isDNSImpaired != (predicted.DNS == nodeinfo.Impaired) || isAloneNamed != isAloneDown {
		t.Errorf("status predicted %+v; lookups failed: %t; the single pod was lost: %t", predicted, isDNSImpaired, isAloneDown)
	}
	hasNoNewAlarm(t, cp, alarms, lost.Name())
	f.cluster(t, "status", 1, lost.Name()+" does not answer.", "The API works")

	fatalIf(t, lost.Reconnect(t.Context()))
	kubectl(t, cp, "wait", "--for=condition=Ready", "nodes", "--all", "--timeout=3m")
	kubectl(t, cp, "wait", "--for=condition=Available", "deployment/alone", "--timeout=3m")
	kubectl(t, cp, "-n", "kube-system", "wait", "--for=condition=Ready", "pods", "--all", "--timeout=3m")
	return loss
}

// podClients look up a name and call the Service web from the networks of pods, twice a second and without retries.
type podClients struct {
	running sync.WaitGroup
	stops   []context.CancelFunc
	mu      sync.Mutex
	// failed has the times of the lookups, and then those of the calls.
	failed [2][]time.Time
}

func (c *podClients) start(t *testing.T, n *nodes.Node, pod string) {
	pid := must(t, n, "sh", "-c", `for p in $(pgrep -x echo); do grep -qzx "HOSTNAME=$0" /proc/$p/environ && echo $p; done; true`, pod)
	dial := func(ctx context.Context, network, address string) (conn net.Conn, err error) {
		entered := n.InNetworkOf(pid, func() { conn, err = (&net.Dialer{}).DialContext(ctx, network, address) })
		return conn, errors.Join(entered, err)
	}
	const limit = 3 * time.Second
	lookUp := func() error {
		ctx, cancel := context.WithTimeout(t.Context(), limit)
		defer cancel()
		resolver := net.Resolver{PreferGo: true, Dial: func(ctx context.Context, network, _ string) (net.Conn, error) {
			return dial(ctx, network, "10.96.0.10:53")
		}}
		_, err := resolver.LookupIP(ctx, "ip4", "kubernetes.default.svc.cluster.local.")
		return err
	}
	client := http.Client{Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true}, Timeout: limit}
	call := func() error {
		answer, err := client.Get("http://10.96.0.80:8080")
		if err != nil {
			return err
		}
		_, err = io.Copy(io.Discard, answer.Body)
		return errors.Join(err, answer.Body.Close())
	}
	ctx, stop := context.WithCancel(t.Context())
	c.stops = append(c.stops, stop)
	for path, try := range []func() error{lookUp, call} {
		eventually(t, time.Minute, "the pod on "+n.Name()+" to be served", func() (bool, string) {
			err := try()
			return err == nil, fmt.Sprint(err)
		})
		c.running.Go(func() {
			for ; ctx.Err() == nil; time.Sleep(time.Second / 2) {
				c.running.Go(func() { c.note(path, try) })
			}
		})
	}
}

func (c *podClients) note(path int, try func() error) {
	if began := time.Now(); try() != nil {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.failed[path] = append(c.failed[path], began)
	}
}

func (c *podClients) stop(cut time.Time) []timeline.Path {
	for _, stop := range c.stops {
		stop()
	}
	c.running.Wait()
	paths := []timeline.Path{{Name: "DNS lookups"}, {Name: "A Service"}}
	for i := range paths {
		for _, began := range c.failed[i] {
			paths[i].Failures = append(paths[i].Failures, began.Sub(cut))
		}
	}
	return paths
}
