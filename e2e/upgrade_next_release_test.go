//go:build linux && e2e && soak

package e2e

import (
	"cmp"
	"testing"

	"github.com/hactl/hactl/config/release"
	"github.com/hactl/hactl/e2e/build"
	"github.com/hactl/hactl/e2e/nodes"
)

// nextRelease returns the newest release, as far as it can be had. The lab builds it with another Go.
func nextRelease() release.Release {
	r := release.Newest()
	r.Version = cmp.Or(r.Candidate, r.Version)
	return r
}

// TestNextRelease takes a cluster to the newest release.
func TestNextRelease(t *testing.T) {
	r := nextRelease()
	f := startFleet(t, nodes.Options{Name: "next", ControlPlanes: 3, Workers: 1, To: build.Release(r.Version)}, "stacked")
	installCrictl(t, f.Lab)
	f.edit(t, "kind: Hosts\n", localMirror)
	f.useLabNetwork(t)
	f.change(t, "apply --skip-check")
	f.edit(t, f.Versions().Kubernetes, r.Version)
	f.besideClients(t, virtualEndpoint(), f.Node("cp-1"), func() { f.change(t, "apply --no-snapshot --adopt-kubelets") })
	for _, name := range []string{"cp-1", "cp-2", "cp-3", "worker-1"} {
		runsRelease(t, f.Node(name), f.Next())
	}
	mustNotDiffer(t, f.Node("cp-2"))
}

// TestNextKubeadm compares hactl with the kubeadm of the newest release.
func TestNextKubeadm(t *testing.T) {
	t.Parallel()
	r := nextRelease()
	lab := start(t, nodes.Options{Name: "next-kubeadm", ControlPlanes: 1, To: build.Release(r.Version)})
	sameAsRelease(t, lab, lab.Node("cp-1"), r)
}

// TestNextSQLite creates, changes and deletes an object through kine. The newest API server would send
// requests that an earlier kine refuses, if kine claimed a later version of etcd.
func TestNextSQLite(t *testing.T) {
	r := nextRelease()
	lab := withKine(t, nodes.Options{Name: "next-sqlite", ControlPlanes: 1, From: build.Release(r.Version)})
	cp := lab.Node("cp-1")
	mustHactl(t, cp, "init", "--datastore", "sqlite", "--kubernetes-version", r.Version, "--ignore-preflight-errors="+lab.IgnoredChecks())
	kubectl(t, cp, "create", "configmap", "written")
	kubectl(t, cp, "label", "configmap", "written", "changed=yes")
	prints(t, cp, "kubectl get configmaps -l changed=yes -o name", "configmap/written")
	kubectl(t, cp, "delete", "configmap", "written")
}
