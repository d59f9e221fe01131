//go:build linux && e2e && soak

package e2e

import (
	"strings"
	"testing"

	"github.com/hactl/hactl/e2e/build"
)

// staticPodMark is written by the static pod when it gets SIGTERM, on which kube-vip gives up its address.
const staticPodMark = "/srv/terminated"

// staticPodManifest runs the host's shell.
const staticPodManifest = `apiVersion: v1
kind: Pod
metadata: {name: address, namespace: kube-system}
spec: {hostNetwork: true,
  containers: [{name: address, image: "` + build.EchoImage + `",
    command: [/usr/bin/dash, -c, 'trap ": >` + staticPodMark + `; exit" TERM; /usr/bin/sleep 9999 & wait'],
    volumeMounts: [{name: usr, mountPath: /usr}, {name: lib, mountPath: /lib}, {name: lib64, mountPath: /lib64}, {name: srv, mountPath: /srv}]}],
  volumes: [{name: usr, hostPath: {path: /usr}}, {name: lib, hostPath: {path: /usr/lib}}, {name: lib64, hostPath: {path: /usr/lib64}},
    {name: srv, hostPath: {path: /srv}}]}
`

// staticPod gives the workers a static pod through files, and then two versions that do not work.
func (s shopLab) staticPod(t *testing.T) {
	const file = "/etc/kubernetes/manifests/address.yaml"
	s.put(t, "address.yaml", staticPodManifest)
	s.edit(t, "kind: Hosts\n", "kind: Hosts\nfiles: [{from: address.yaml, to: "+file+", role: worker}]\n")
	s.change(t, "apply", "reload (rolling)")
	container := func(host string) string { return must(t, s.Node(host), "crictl", "ps", "--quiet", "--name", "address") }
	first, second := container("worker-1"), container("worker-2")

	s.put(t, "address.yaml", strings.Replace(staticPodManifest, build.EchoImage, build.EchoImage+"-missing", 1))
	s.cluster(t, "apply --yes", 3, "worker-1", "cannot get the image")
	if container("worker-1") != first {
		t.Error("a wrong image has stopped the pod")
	}

	s.put(t, "address.yaml", strings.Replace(staticPodManifest, "'trap", "'echo no such interface; exit 1; trap", 1))
	s.cluster(t, "apply --yes", 1, "worker-1", "keeps exiting", "no such interface")
	if container("worker-1") == "" || container("worker-2") != second {
		t.Errorf("the pod runs as %q on worker-1, and as %q instead of %q on worker-2", container("worker-1"), container("worker-2"), second)
	}
	for _, host := range []string{"worker-1", "worker-2"} {
		if has := must(t, s.Node(host), "cat", file); has != strings.TrimSpace(staticPodManifest) {
			t.Errorf("%s has:\n%s", host, has)
		}
		must(t, s.Node(host), "rm", "-f", staticPodMark)
	}
	s.put(t, "address.yaml", staticPodManifest)
}
