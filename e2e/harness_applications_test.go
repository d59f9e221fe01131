//go:build linux && e2e && soak

package e2e

import (
	"strings"
	"testing"

	"github.com/hactl/hactl/e2e/build"
	"github.com/hactl/hactl/e2e/nodes"
)

// shopLab is a cluster whose application, the Deployment web, has two replicas and no disruption budget.
type shopLab struct {
	*fleetLab
	cp *nodes.Node
}

// The pods of web serve for a moment after their eviction, until kube-proxy has noticed it.
const shopObjects = `
{apiVersion: apps/v1, kind: Deployment, metadata: {name: web}, spec: {replicas: 2, selector: {matchLabels: {app: web}},
  template: {metadata: {labels: {app: web}}, spec: {containers: [{name: web, image: "IMAGE",
    readinessProbe: {httpGet: {port: 8080}, initialDelaySeconds: 2, periodSeconds: 1, timeoutSeconds: 10},
    lifecycle: {preStop: {sleep: {seconds: 4}}}}]}}}}
---
{apiVersion: v1, kind: Service, metadata: {name: web}, spec: {selector: {app: web}, ports: [{port: 8080}]}}
`

func startShop(t *testing.T, name string) shopLab {
	t.Helper()
	f := startFleet(t, nodes.Options{Name: name, ControlPlanes: 1, Workers: 3, From: build.PatchBefore}, "single")
	installCrictl(t, f.Lab)
	if err := f.PodNetwork(t.Context(), podCIDR); err != nil {
		t.Fatal(err)
	}
	f.edit(t, f.Next().Kubernetes, f.Versions().Kubernetes+"\nnetworking: {podSubnet: "+podCIDR+"}")
	f.edit(t, "kind: Hosts\npodNetwork: flannel\n", localMirror)
	f.file += "- {name: worker-1, address: 10.0.0.21}\n- {name: worker-2, address: 10.0.0.22}\n"
	f.change(t, "apply")
	s := shopLab{f, f.Node("cp-1")}
	kubectl(t, s.cp, "wait", "nodes", "--all", "--for=condition=Ready", "--timeout=2m")
	s.objects(t, shopObjects)
	kubectl(t, s.cp, "rollout", "status", "deployment/web", "--timeout=2m")
	return s
}

func (s shopLab) objects(t *testing.T, text string) {
	t.Helper()
	text = strings.ReplaceAll(text, "IMAGE", build.EchoImage)
	if err := s.cp.WriteFile(t.Context(), "/root/objects.yaml", []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	kubectl(t, s.cp, "apply", "--filename", "/root/objects.yaml")
}
