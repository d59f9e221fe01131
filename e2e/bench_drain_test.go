//go:build linux && e2e && soak

package e2e

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/hactl/hactl/e2e/nodes"
	"github.com/hactl/hactl/internal/nodeinfo"
)

// objectWriter fills a real API server that has neither controllers nor a scheduler.
type objectWriter struct {
	client *http.Client
	server string
}

func (w objectWriter) send(ctx context.Context, method, path, body string) error {
	request, err := http.NewRequestWithContext(ctx, method, w.server+path, strings.NewReader(body))
	if err != nil {
		return err
	}
	request.Header.Set("Content-Type", "application/json")
	if method == http.MethodPatch {
		request.Header.Set("Content-Type", "application/merge-patch+json")
	}
	answer, err := w.client.Do(request)
	if err != nil {
		return err
	}
	defer answer.Body.Close()
	text, err := io.ReadAll(answer.Body)
	if answer.StatusCode >= http.StatusMultipleChoices {
		return fmt.Errorf("%s %s: %s", method, path, text)
	}
	return err
}

func inParallel(b *testing.B, from, to int, do func(ctx context.Context, i int) error) {
	group, ctx := errgroup.WithContext(b.Context())
	group.SetLimit(32)
	for i := from; i < to; i++ {
		group.Go(func() error { return do(ctx, i) })
	}
	if err := group.Wait(); err != nil {
		b.Fatal(err)
	}
}

const benchPodSpec = `"automountServiceAccountToken": false,
	"containers": [{"name": "main", "image": "example.com/app:1", "resources": {"requests": {"cpu": "100m", "memory": "64Mi"}}}]`

func (w objectWriter) addNode(ctx context.Context, i int) error {
	images := slices.Repeat([]string{`{"names": ["example.com/app@sha256:` + strings.Repeat("0", 64) + `"], "sizeBytes": 1}`}, 50)
	return w.send(ctx, http.MethodPost, "/api/v1/nodes", fmt.Sprintf(`{"metadata": {"name": "node-%04d"}, "status": {
		"conditions": [{"type": "Ready", "status": "True"}], "capacity": {"cpu": "4", "memory": "16Gi", "pods": "110"}, "images": [%s]}}`,
		i, strings.Join(images, ",")))
}

// admitNode lifts the taint that a new Node gets, as the controller would.
func (w objectWriter) admitNode(ctx context.Context, i int) error {
	return w.send(ctx, http.MethodPatch, fmt.Sprintf("/api/v1/nodes/node-%04d", i), `{"spec": {"taints": null}}`)
}

// addWorkload creates a Deployment with a ReplicaSet, and its ready pod on node-0000.
func (w objectWriter) addWorkload(ctx context.Context, i int) error {
	name := fmt.Sprint("app-", i)
	meta := func(owner string) string {
		if owner != "" {
			owner = fmt.Sprintf(`{"apiVersion": "apps/v1", "kind": %q, "name": %q, "uid": "%[1]s-%[2]s", "controller": true}`, owner, name)
		}
		return fmt.Sprintf(`"metadata": {"name": %q, "labels": {"app": %[1]q}, "ownerReferences": [%s]}`, name, owner)
	}
	spec := fmt.Sprintf(`"spec": {"replicas": 40, "selector": {"matchLabels": {"app": %q}},
		"template": {"metadata": {"labels": {"app": %[1]q}}, "spec": {%s}}}`, name, benchPodSpec)
	const apps, pods = "/apis/apps/v1/namespaces/default/", "/api/v1/namespaces/default/pods"
	for _, call := range [][3]string{
		{http.MethodPost, apps + "deployments", "{" + meta("") + "," + spec + "}"},
		{http.MethodPatch, apps + "deployments/" + name + "/status", `{"status": {"replicas": 40, "readyReplicas": 40}}`},
		{http.MethodPost, apps + "replicasets", "{" + meta("Deployment") + "," + spec + "}"},
		{http.MethodPost, pods, "{" + meta("ReplicaSet") + `, "spec": {"nodeName": "node-0000", ` + benchPodSpec + "}}"},
		{http.MethodPatch, pods + "/" + name + "/status", `{"status": {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}}`},
	} {
		if err := w.send(ctx, call[0], call[1], call[2]); err != nil {
			return err
		}
	}
	return nil
}

// BenchmarkDrainQuestions asks about a node with 25 workloads among 1,200 Nodes, once with 1,200 pods on
// the other nodes, and once with 30,000. It needs about five minutes to create them.
func BenchmarkDrainQuestions(b *testing.B) {
	const nodeCount, workloads = 1200, 25
	ctx := b.Context()
	lab, err := nodes.Up(ctx, nodes.Options{Name: "drain-questions", ControlPlanes: 1})
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { _ = lab.Down(context.Background()) })
	if err := lab.InstallHactl(ctx, binary); err != nil {
		b.Fatal(err)
	}
	shell := func(script string) string {
		result, err := lab.Node("cp-1").Run(ctx, "bash", "-ec", script)
		if err != nil {
			b.Fatal(err)
		}
		return string(result.Stdout)
	}
	shell(`hactl init --ignore-preflight-errors=` + lab.IgnoredChecks() + `
		until kubectl --kubeconfig /etc/kubernetes/admin.conf get serviceaccount default; do sleep 1; done
		rm /etc/kubernetes/manifests/kube-{controller-manager,scheduler}.yaml
		while pgrep kube-controller; do sleep 1; done`)
	config, err := clientcmd.RESTConfigFromKubeConfig([]byte(shell("cat /etc/kubernetes/super-admin.conf")))
	if err != nil {
		b.Fatal(err)
	}
	config.Dial = lab.Dial
	w := objectWriter{server: config.Host}
	if w.client, err = rest.HTTPClientFor(config); err != nil {
		b.Fatal(err)
	}
	inParallel(b, 0, nodeCount, w.addNode)
	inParallel(b, 0, nodeCount, w.admitNode)
	inParallel(b, 0, workloads, w.addWorkload)
	addPod := func(ctx context.Context, i int) error {
		return w.send(ctx, http.MethodPost, "/api/v1/namespaces/default/pods", fmt.Sprintf(
			`{"metadata": {"name": "other-%d", "labels": {"app": "app-%d"}}, "spec": {"nodeName": "node-%04d", %s}}`,
			i, i%750, 1+i%(nodeCount-1), benchPodSpec))
	}
	inParallel(b, 0, nodeCount, addPod)
	few, _ := timeQuestions(b, shell, workloads)
	inParallel(b, nodeCount, 30_000, addPod)
	many, peak := timeQuestions(b, shell, workloads)
	b.ReportMetric(few.Seconds(), "s/1200-pods")
	b.ReportMetric(many.Seconds(), "s/30000-pods")
	b.ReportMetric(many.Seconds()/few.Seconds(), "ratio")
	b.ReportMetric(float64(peak)/1e6, "MB")
}

// timeQuestions returns the median time of five runs, and the largest resident set in bytes.
func timeQuestions(b *testing.B, shell func(string) string, workloads int) (median time.Duration, peak int64) {
	const script = `hactl node drain node-0000 --dry-run --output json >/root/forecast & pid=$!
		while grep VmHWM /proc/$pid/status >/root/peak.new 2>/dev/null; do mv /root/peak.new /root/peak; sleep 0.02; done
		wait $pid`
	var times []time.Duration
	for range 5 {
		began := time.Now()
		shell(script)
		times = append(times, time.Since(began))
		var kilobytes int64
		if _, err := fmt.Sscanf(shell("cat /root/peak"), "VmHWM: %d kB", &kilobytes); err != nil {
			b.Fatal(err)
		}
		peak = max(peak, kilobytes<<10)
	}
	var line struct{ Result nodeinfo.DrainForecast }
	if err := json.NewDecoder(bytes.NewBufferString(shell("cat /root/forecast"))).Decode(&line); err != nil {
		b.Fatal(err)
	}
	found := line.Result.Nodes[0].Workloads
	if len(found) != workloads || slices.ContainsFunc(found, func(w nodeinfo.Workload) bool { return w.Movable != 1 }) {
		b.Fatalf("the forecast is %+v", found)
	}
	slices.Sort(times)
	return times[len(times)/2], peak
}
