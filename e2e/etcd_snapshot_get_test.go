//go:build linux && e2e && soak

package e2e

import (
	"fmt"
	"path"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/e2e/build"
	"github.com/hactl/hactl/e2e/nodes"
)

const (
	lostPassword = "marked-password-of-the-shop"

	// lostClusterObjects have no namespace. Kubernetes v1.37 stores a ClusterTrustBundle in a beta version, so that only
	// an API server can decode it.
	lostClusterObjects = `apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: offers.example.com}
spec:
  group: example.com
  scope: Namespaced
  names: {plural: offers, kind: Offer}
  versions:
  - name: v1
    served: true
    storage: true
    schema: {openAPIV3Schema: {type: object, properties: {price: {type: integer}}}}
---
apiVersion: certificates.k8s.io/v1
kind: ClusterTrustBundle
metadata: {name: shop}
spec: {trustBundle: %q}
`
	lostObjects = `{apiVersion: v1, kind: Namespace, metadata: {name: shop}}
---
{apiVersion: v1, kind: Secret, metadata: {name: login, namespace: shop}, stringData: {password: ` + lostPassword + `}}
---
{apiVersion: example.com/v1, kind: Offer, metadata: {name: tea, namespace: shop}, price: 3}
---
apiVersion: v1
kind: Service
metadata: {name: web, namespace: shop}
spec: {type: NodePort, selector: {app: web}, ports: [{port: 80, targetPort: 8080, nodePort: 30080}]}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: web, namespace: shop}
spec:
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      terminationGracePeriodSeconds: 1
      containers: [{name: web, image: %q, envFrom: [{secretRef: {name: login}}]}]
`
)

// TestObjectsComeBack loses a namespace on the README's cluster, whose file has nothing added.
func TestObjectsComeBack(t *testing.T) {
	f := startNewcomer(t, nodes.Options{Name: "objects-back", ControlPlanes: 3, Workers: 1})
	cp := f.Node("cp-1")
	planes := []*nodes.Node{cp, f.Node("cp-2"), f.Node("cp-3")}
	f.onLaptop(t, fmt.Sprintf("hactl cluster new %s %s %s %s --virtual-ip %s/24 >cluster.yaml",
		cp.Address(), planes[1].Address(), planes[2].Address(), f.Node("worker-1").Address(), nodes.SpareAddress))
	f.succeeds(t, "apply --yes", "Done.")
	f.succeeds(t, "kubeconfig --merge")
	f.succeeds(t, "snapshot list", ".snapshot")
	for _, n := range planes {
		must(t, n, "systemctl", "is-active", "hactl-snapshots.timer")
		must(t, n, "systemctl", "is-active", "hactl-certs.timer")
	}

	f.put(t, "cluster-objects.yaml", fmt.Sprintf(lostClusterObjects, must(t, cp, "cat", "/etc/kubernetes/pki/ca.crt")))
	f.put(t, "shop.yaml", "---\n"+fmt.Sprintf(lostObjects, build.EchoImage))
	f.onLaptop(t, `kubectl create -f cluster-objects.yaml
		kubectl wait --for=condition=Established crd/offers.example.com --timeout 1m
		kubectl create -f shop.yaml`)
	f.shopWorks(t)
	for _, n := range planes {
		must(t, n, "grep", "-rqaF", "/registry/secrets/shop/login", "/var/lib/etcd")
		if o := run(t, n, "grep", "-rlaF", lostPassword, "/var/lib/etcd"); o.code != 1 {
			t.Errorf("the Secret is readable on %s: %s%s", n.Name(), o.stdout, o.stderr)
		}
	}
	saved := nextScheduledSnapshot(t, cp)

	w := startWriterOf(t, planes[1], virtualEndpoint(), newObjects)
	f.onLaptop(t, "kubectl delete namespace/shop clustertrustbundle/shop --timeout 3m")
	t.Log(f.onLaptop(t, `bash -o pipefail -c 'hactl cluster snapshot get latest --namespace shop | kubectl create -f -' 2>&1`))
	f.shopWorks(t)
	t.Log(f.onLaptop(t, "umask 022; hactl cluster snapshot get "+saved+" clustertrustbundle/shop 2>&1 >bundle.yaml; kubectl create -f bundle.yaml"))
	if mode := f.onLaptop(t, "stat -c %a bundle.yaml"); mode != "600" {
		t.Errorf("the output has the mode %s", mode)
	}
	moreWrites(t, planes[1], 10)
	w.stop()
	nothingLost(t, planes[1])

	o := run(t, f.laptop, "env", "-C", "/root", "hactl", "cluster", "snapshot", "get", saved, "secret/other", "-n", "shop")
	if o.code != 1 || o.stdout != "" || !strings.Contains(o.stderr, "An older snapshot") {
		t.Errorf("without a match: exit code %d:\n%s%s", o.code, o.stdout, o.stderr)
	}

	f.onLaptop(t, "kubectl -n shop delete offer/tea secret/login")
	f.succeeds(t, "recover --snapshot "+saved+" --allow-data-loss --yes")
	f.shopWorks(t)
	if later := f.onLaptop(t, "kubectl get configmap writes --ignore-not-found"); later != "" {
		t.Errorf("an object from after the snapshot is left:\n%s", later)
	}
}

// nextScheduledSnapshot makes a control plane forget this period's snapshot, starts the timer's service, and returns the
// name of the new one.
func nextScheduledSnapshot(t *testing.T, cp *nodes.Node) string {
	t.Helper()
	const stored = "/var/lib/hactl/snapshots/"
	must(t, cp, "systemctl", "start", "hactl-snapshots.service") // waits for a run that has begun
	must(t, cp, "sh", "-ec", `for file in "$0"cp-*.snapshot; do [ ! -e "$file" ] || mv "$file" "$file.earlier"; done`, stored)
	kubectl(t, cp, "-n", "kube-system", "delete", "configmap", "hactl-snapshots")
	must(t, cp, "systemctl", "start", "hactl-snapshots.service")
	return path.Base(must(t, cp, "sh", "-c", `ls "$0"cp-*.snapshot`, stored))
}

// shopWorks checks the Secret and the custom resource, and waits until the application answers through its Service.
func (f newcomer) shopWorks(t *testing.T) {
	t.Helper()
	got := f.onLaptop(t, `kubectl -n shop get secret login -o 'go-template={{.data.password | base64decode}} '
		kubectl -n shop get offer tea -o 'jsonpath={.price}'`)
	if want := lostPassword + " 3"; got != want {
		t.Errorf("the Secret and the custom resource have %q, want %q", got, want)
	}
	eventually(t, 3*time.Minute, "an answer of the application", func() (bool, string) {
		o := run(t, f.Node("cp-1"), "curl", "-fsS", "-m", "3", f.Node("worker-1").Address().String()+":30080")
		return strings.HasPrefix(o.stdout, "web-"), o.stdout + o.stderr
	})
}
