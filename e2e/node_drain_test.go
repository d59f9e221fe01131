//go:build linux && e2e && soak

package e2e

import (
	"strings"
	"testing"
	"time"
)

func (s shopLab) pods(t *testing.T, app string) string {
	t.Helper()
	return kubectl(t, s.cp, "get", "pods", "--selector", "app="+app, "--output", "jsonpath={range .items[*]}{.metadata.name}@{.spec.nodeName} {end}")
}

func (s shopLab) noCordon(t *testing.T) {
	t.Helper()
	if names := kubectl(t, s.cp, "get", "nodes", "--field-selector", "spec.unschedulable=true", "--output", "name"); names != "" {
		t.Errorf("still cordoned: %s", names)
	}
}

// onNode runs hactl on a host, and checks its exit code and output.
func (s shopLab) onNode(t *testing.T, host, args string, code int, texts ...string) {
	t.Helper()
	o := hactl(t, s.Node(host), strings.Fields(args)...)
	ok := o.code == code
	for _, text := range texts {
		ok = ok && strings.Contains(o.stdout+o.stderr, text)
	}
	if !ok {
		t.Errorf("hactl %s on %s: exit code %d, want %d and %q:\n%s%s", args, host, o.code, code, texts, o.stdout, o.stderr)
	}
}

// TestApplications does to a cluster what its operator does over the years, and watches its applications.
func TestApplications(t *testing.T) {
	t.Parallel()
	s := startShop(t, "applications")
	t.Run("DeadWebhook", s.deadWebhook)
	t.Run("TolerantAndUnmanaged", s.tolerantAndUnmanaged)
	t.Run("Reboot", func(t *testing.T) {
		s.askForReboots(t)
		s.serving(t, func() { s.change(t, "reboot --if-needed", "check that pods work") })
		s.noCordon(t)
	})
	t.Run("Upgrade", func(t *testing.T) {
		s.edit(t, s.Versions().Kubernetes, s.Next().Kubernetes)
		s.serving(t, func() { s.change(t, "apply --allow-outage --no-snapshot --adopt-kubelets") })
		runsRelease(t, s.Node("worker-2"), s.Next())
		s.noCordon(t)
	})
	t.Run("StaticPod", s.staticPod)
	t.Run("Replace", s.replaceWorker)
	t.Run("LostVolume", s.lostVolume)
}

func (s shopLab) askForReboots(t *testing.T) {
	for _, name := range []string{"worker-1", "worker-2"} {
		must(t, s.Node(name), "touch", "/run/reboot-required")
	}
}

func (s shopLab) deadWebhook(t *testing.T) {
	s.objects(t, `{apiVersion: admissionregistration.k8s.io/v1, kind: ValidatingWebhookConfiguration, metadata: {name: policy},
  webhooks: [{name: pods.policy.example.com, failurePolicy: Fail, sideEffects: None, admissionReviewVersions: [v1],
    clientConfig: {service: {name: gone, namespace: default}},
    namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: default}},
    rules: [{apiGroups: [""], apiVersions: [v1], operations: [CREATE], resources: [pods]}]}]}`)
	defer kubectl(t, s.cp, "delete", "validatingwebhookconfiguration", "policy")
	before := s.pods(t, "web")
	_, worker, _ := strings.Cut(strings.Fields(before)[0], "@")
	eventually(t, time.Minute, "the webhook to take effect", func() (bool, string) {
		o := hactl(t, s.cp, "node", "drain", "--dry-run", worker)
		return o.code == 5, o.stdout + o.stderr
	})
	s.askForReboots(t)
	s.cluster(t, "reboot --yes --if-needed", 5, "Deployment default/web", "pods.policy.example.com", "--allow-disruption")
	s.onNode(t, "cp-1", "node drain "+worker, 5, "Deployment default/web", "pods.policy.example.com")
	s.onNode(t, worker, "node reboot", 5, "default/web", "pods.policy.example.com")
	if after := s.pods(t, "web"); after != before {
		t.Errorf("the pods were %s, and are %s", before, after)
	}
	s.noCordon(t)
}

// tolerantAndUnmanaged drains a node with an operator that returns to it, and with a pod without a controller.
func (s shopLab) tolerantAndUnmanaged(t *testing.T) {
	s.objects(t, `{apiVersion: apps/v1, kind: Deployment, metadata: {name: operator}, spec: {selector: {matchLabels: {app: operator}},
  template: {metadata: {labels: {app: operator}}, spec: {nodeSelector: {kubernetes.io/hostname: worker-1},
    tolerations: [{operator: Exists}], containers: [{name: operator, image: "IMAGE"}]}}}}
---
{apiVersion: v1, kind: Pod, metadata: {name: job, labels: {app: job}}, spec: {nodeName: worker-1, containers: [{name: job, image: "IMAGE"}]}}`)
	defer kubectl(t, s.cp, "delete", "deployment", "operator")
	kubectl(t, s.cp, "rollout", "status", "deployment/operator", "--timeout=2m")
	s.onNode(t, "worker-1", "node drain", 5, "default/job", "--evict-unmanaged")
	s.serving(t, func() {
		s.onNode(t, "cp-1", "node drain worker-1 --evict-unmanaged", 0, "Deployment default/operator will be down", "despite its cordon")
		s.onNode(t, "worker-1", "node resume", 0)
		// Now both replicas are on worker-2, which sees no other node.
		s.onNode(t, "worker-2", "node drain", 0)
		s.onNode(t, "worker-2", "node resume", 0)
	})
	created := kubectl(t, s.cp, "get", "events", "--field-selector", "reason=SuccessfulCreate", "--output", "jsonpath={.items[*].message}")
	if n := strings.Count(created, "operator-"); n != 2 {
		t.Errorf("the operator has had %d pods, want 2: %s", n, created)
	}
	if left := s.pods(t, "job"); left != "" {
		t.Errorf("%s is left", left)
	}
	s.noCordon(t)
}

// replaceWorker adds worker-3 and removes worker-1, which has the only copy of a database.
func (s shopLab) replaceWorker(t *testing.T) {
	must(t, s.Node("worker-1"), "mkdir", "/srv/db")
	s.objects(t, `{apiVersion: v1, kind: PersistentVolume, metadata: {name: db-disk}, spec: {capacity: {storage: 1Gi}, accessModes: [ReadWriteOnce],
  local: {path: /srv/db}, claimRef: {namespace: default, name: data-db-0},
  nodeAffinity: {required: {nodeSelectorTerms: [{matchExpressions: [{key: kubernetes.io/hostname, operator: In, values: [worker-1]}]}]}}}}
---
{apiVersion: apps/v1, kind: StatefulSet, metadata: {name: db}, spec: {selector: {matchLabels: {app: db}},
  template: {metadata: {labels: {app: db}}, spec: {containers: [{name: db, image: "IMAGE", volumeMounts: [{name: data, mountPath: /data}]}]}},
  volumeClaimTemplates: [{metadata: {name: data}, spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}]}}`)
	kubectl(t, s.cp, "rollout", "status", "statefulset/db", "--timeout=2m")
	s.file += "- {name: worker-3, address: 10.0.0.23}\n"
	s.edit(t, "name: worker-1,", "name: worker-1, absent: true,")
	// worker-3 comes with the package of an older kubelet.
	s.cluster(t, "plan", 1, "a package has installed the kubelet on worker-3", "--adopt-kubelets")
	s.cluster(t, "plan --adopt-kubelets", 0,
		"worker-1 has the only copy of the volume db-disk", "StatefulSet default/db will be down without worker-1")
	s.cluster(t, "apply --yes", 5, "db-disk", "--allow-data-loss")
	s.hasNodes(t, "cp-1", "cp-1 worker-1 worker-2")
	s.serving(t, func() { s.change(t, "apply --allow-data-loss --adopt-kubelets") })
	s.hasNodes(t, "cp-1", "cp-1 worker-2 worker-3")
	runsRelease(t, s.Node("worker-3"), s.Next())
	s.noCordon(t)
	if _, err := s.Node("worker-1").ReadFile(t.Context(), staticPodMark); err != nil && strings.Contains(s.file, "files:") {
		t.Errorf("the reset has not let the static pod end by itself: %v", err)
	}
}

// lostVolume switches off a worker with an attached volume. The test takes the part of the driver.
func (s shopLab) lostVolume(t *testing.T) {
	s.objects(t, `{apiVersion: storage.k8s.io/v1, kind: CSIDriver, metadata: {name: disks.example.com}, spec: {attachRequired: true}}
---
{apiVersion: v1, kind: PersistentVolume, metadata: {name: cloud-disk}, spec: {capacity: {storage: 1Gi}, accessModes: [ReadWriteOnce],
  csi: {driver: disks.example.com, volumeHandle: one}, claimRef: {namespace: default, name: cloud}}}
---
{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: cloud}, spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}
---
{apiVersion: v1, kind: Pod, metadata: {name: writer}, spec: {nodeName: worker-2, volumes: [{name: data, persistentVolumeClaim: {claimName: cloud}}],
  containers: [{name: writer, image: "IMAGE", volumeMounts: [{name: data, mountPath: /data}]}]}}`)
	attachments := func() string { return kubectl(t, s.cp, "get", "volumeattachments", "--output", "name") }
	eventually(t, time.Minute, "the request for the volume", func() (bool, string) { return attachments() != "", "" })
	kubectl(t, s.cp, "patch", attachments(), "--subresource=status", "--type=merge", "--patch", `{"status": {"attached": true}}`)
	for _, field := range []string{"volumesAttached[0].name", "volumesInUse[0]"} {
		kubectl(t, s.cp, "wait", "node/worker-2", "--for=jsonpath={.status."+field+"}", "--timeout=2m")
	}
	if err := s.Node("worker-2").PowerOff(t.Context()); err != nil {
		t.Fatal(err)
	}
	s.edit(t, "name: worker-2,", "name: worker-2, absent: true,")
	s.cluster(t, "plan --lost worker-2", 0, "--powered-off")
	s.change(t, "apply --lost worker-2 --powered-off")
	if left := attachments(); left != "" {
		t.Errorf("%s still holds the volume", left)
	}
}
