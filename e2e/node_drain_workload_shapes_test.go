//go:build linux && e2e && soak

package e2e

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

// gated keeps a pod from being ready until the test says so.
const gated = "readinessGates: [{conditionType: example.com/open}],"

// shape returns a workload whose pods have these labels, and more in their spec.
func shape(kind, name, labels string, replicas int, more string) string {
	count := fmt.Sprintf("replicas: %d,", replicas)
	if kind == "DaemonSet" {
		count = ""
	}
	return fmt.Sprintf(`---
{apiVersion: apps/v1, kind: %s, metadata: {name: %s}, spec: {%s selector: {matchLabels: {%s}},
  template: {metadata: {labels: {%[4]s}}, spec: {%s terminationGracePeriodSeconds: 1, containers: [{name: e, image: "IMAGE"}]}}}}
`, kind, name, count, labels, more)
}

func (s shopLab) sh(t *testing.T, script string) string {
	t.Helper()
	return must(t, s.cp, "env", admin, "sh", "-ec", script)
}

// avoiding creates objects while a worker is cordoned, until the namespace has this many running pods.
func (s shopLab) avoiding(t *testing.T, worker string, pods int, objects string) {
	kubectl(t, s.cp, "cordon", worker)
	s.objects(t, objects)
	eventually(t, time.Minute, "the pods", func() (bool, string) {
		list := kubectl(t, s.cp, "get", "pods")
		return strings.Count(list, "Running") == pods, list
	})
	kubectl(t, s.cp, "uncordon", worker)
}

// open lets up to this many pods pass their readiness gate.
func (s shopLab) open(t *testing.T, most int) {
	s.sh(t, fmt.Sprintf(`pods=$(kubectl get pods -o name | head -%d)
		kubectl patch $pods --subresource=status -p '{"status": {"conditions": [{"type": "example.com/open", "status": "True"}]}}'
		kubectl wait $pods --for=condition=Ready --timeout=2m`, most))
}

func (s shopLab) hasReady(t *testing.T, deployment, count string) {
	t.Helper()
	prints(t, s.cp, "kubectl get deployment "+deployment+" -o jsonpath={.status.readyReplicas}", count)
}

const quickReboot = "reboot --yes --if-needed --skip-check --drain-timeout 25s"

// TestApplicationShapes has the shapes that real charts give their workloads, on one cluster.
func TestApplicationShapes(t *testing.T) {
	t.Parallel()
	s := startShop(t, "shapes")
	s.sh(t, `kubectl -n kube-system patch deployment coredns -p '{"spec": {"template": {"spec": {"nodeName": "cp-1"}}}}'`)
	for _, c := range []struct {
		name string
		test func(*testing.T)
	}{
		{"Overlap", s.overlap}, {"DaemonSet", s.daemonSet}, {"Repeated", s.repeated},
		{"OddOnes", s.oddOnes}, {"Undo", s.undo}, {"Spread", s.spread},
	} {
		s.sh(t, "kubectl delete deployments,daemonsets,pdb --all; kubectl delete pods --all --grace-period 1")
		t.Run(c.name, c.test)
		s.noCordon(t)
	}
}

func (s shopLab) overlap(t *testing.T) {
	s.avoiding(t, "worker-2", 2, shape("Deployment", "web", "app: web", 2, gated))
	s.avoiding(t, "worker-1", 4, shape("Deployment", "queue", "app: web, role: queue", 2, ""))
	s.open(t, 4)
	s.onNode(t, "cp-1", "node drain worker-1 --drain-timeout 10s", 4, "so its last one stays", "hactl.io/drain=may-go-down")
	s.hasReady(t, "web", "1")
}

// daemonSet has pods that need a file which no boot brings back.
func (s shopLab) daemonSet(t *testing.T) {
	const needsFile = "volumes: [{name: key, hostPath: {path: /run/key, type: File}}],"
	first, second := s.Node("worker-1"), s.Node("worker-2")
	must(t, first, "touch", "/run/key")
	must(t, second, "touch", "/run/key")
	ingress := shape("DaemonSet", "ingress", "app: ingress", 0, needsFile)
	s.objects(t, strings.Replace(ingress, "name: e,", "name: e, volumeMounts: [{name: key, mountPath: /key}],", 1))
	kubectl(t, s.cp, "rollout", "status", "daemonset/ingress", "--timeout=1m")
	s.askForReboots(t)
	s.cluster(t, quickReboot, 4, "DaemonSet default/ingress has not come back")
	must(t, second, "test", "-e", "/run/key")
}

func (s shopLab) repeated(t *testing.T) {
	s.avoiding(t, "worker-2", 1, shape("Deployment", "vault", "app: vault", 1, gated))
	s.avoiding(t, "worker-1", 3, shape("Deployment", "vault", "app: vault", 3, gated))
	s.open(t, 3)
	s.askForReboots(t)
	s.cluster(t, quickReboot, 4, "2 of 3 pods are ready")
	s.cluster(t, quickReboot, 4, "since the drain of worker-1")
	s.hasReady(t, "vault", "2")
	kubectl(t, s.cp, "scale", "deployment/vault", "--replicas=0")
	s.cluster(t, quickReboot, 0, "Done.")
	prints(t, s.cp, "kubectl -n kube-system get configmaps -l hactl.io/awaited -o name", "")
}

// oddOnes reboots a worker with a pipeline, replicas that share a node, a standby, closed budgets and a pod that stays.
func (s shopLab) oddOnes(t *testing.T) {
	const together = `affinity: {podAffinity: {requiredDuringSchedulingIgnoredDuringExecution:
    [{topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {app: pair}}}]}},`
	s.avoiding(t, "worker-2", 2, shape("Deployment", "standby", "app: standby", 2, gated))
	s.open(t, 1)
	owner := s.sh(t, "kubectl create configmap run -o jsonpath={.metadata.uid}")
	s.avoiding(t, "worker-2", 8, shape("Deployment", "pair", "app: pair", 2, together)+shape("Deployment", "db", "app: db", 1, "")+
		shape("Deployment", "twice", "app: twice", 1, "")+shape("Deployment", "cache", "app: cache", 1, "")+`---
{apiVersion: v1, kind: Pod, metadata: {name: step, ownerReferences: [{apiVersion: v1, kind: ConfigMap, name: run, uid: "`+owner+`", controller: true}]},
  spec: {restartPolicy: Never, containers: [{name: e, image: "IMAGE"}]}}`)
	s.sh(t, `kubectl create pdb db --selector app=db --min-available 1
		for name in one two; do kubectl create pdb $name --selector app=twice --max-unavailable 1; done
		kubectl annotate deployment standby hactl.io/drain=may-go-down,not-awaited
		kubectl annotate deployment cache hactl.io/drain=leave-in-plase`)
	must(t, s.Node("worker-1"), "touch", "/run/reboot-required")
	s.cluster(t, quickReboot, 2, "default/cache is misspelled")
	kubectl(t, s.cp, "annotate", "--overwrite", "deployment/cache", "hactl.io/drain=leave-in-place")
	const advised = "kubectl annotate --overwrite -n default -- deployment/db hactl.io/drain=ignore-budget"
	s.onNode(t, "cp-1", "node drain worker-1 --dry-run", 0, "budget db, which allows no eviction", "one with two", "move together")
	s.sh(t, advised)
	cache := s.pods(t, "cache")
	s.with(t, "\nhosts:", "\ndrainExceptions: [{workload: default/twice, allow: [ignore-budget]}, {workload: gone, allow: [not-awaited]}]\nhosts:").
		change(t, "reboot --if-needed --skip-check --drain-timeout 1m", "default/twice has the exception ignore-budget", "gone matches no pod")
	s.hasReady(t, "pair", "2")
	if s.pods(t, "cache") != cache {
		t.Errorf("%s was not left in place", cache)
	}
}

func (s shopLab) undo(t *testing.T) {
	listed := s.with(t, "\nhosts:", "\nmanifests: [web.yaml]\nhosts:")
	for _, text := range []string{shopManifest, strings.Replace(shopManifest, "name: echo,", "name: echo, env: [{name: BAD}],", 1)} {
		s.put(t, "web.yaml", text)
		listed.change(t, "apply --skip-check")
	}
	kubectl(t, s.cp, "rollout", "undo", "deployment/web")
	listed.cluster(t, "apply --yes --skip-check", 0, "Nothing to do.")
	prints(t, s.cp, "kubectl get deployment web -o jsonpath={..env}", "")
}

func (s shopLab) spread(t *testing.T) {
	s.sh(t, "kubectl label node worker-1 rack=a; kubectl label node worker-2 rack=b")
	s.objects(t, shape("Deployment", "web", "app: web", 2, `topologySpreadConstraints:
    [{maxSkew: 1, topologyKey: rack, whenUnsatisfiable: DoNotSchedule, labelSelector: {matchLabels: {app: web}}}],`))
	kubectl(t, s.cp, "rollout", "status", "deployment/web", "--timeout=1m")
	s.edit(t, "name: worker-1,", "name: worker-1, absent: true,")
	s.change(t, "apply --skip-check")
	s.hasReady(t, "web", "2")
}
