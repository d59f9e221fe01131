//go:build linux && e2e && soak

package e2e

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/e2e/build"
	"github.com/hactl/hactl/e2e/internal/budget"
	"github.com/hactl/hactl/e2e/load"
	"github.com/hactl/hactl/e2e/nodes"
)

const (
	kubeVIPPath  = "/etc/kubernetes/manifests/kube-vip.yaml"
	kubeVIPFiles = "files: [{from: kube-vip.yaml, to: " + kubeVIPPath + ", role: control-plane}]\n"
	kubeVIPFile  = `apiVersion: kubeadm.k8s.io/v1beta4
kind: ClusterConfiguration
kubernetesVersion: VERSION
controlPlaneEndpoint: 10.0.0.100:6443
---
apiVersion: hactl.io/v1alpha1
kind: Hosts
podNetwork: flannel
` + kubeVIPFiles + `hosts:
- {name: cp-1, address: 10.0.0.11, role: control-plane}
- {name: cp-2, address: 10.0.0.12, role: control-plane}
- {name: cp-3, address: 10.0.0.13, role: control-plane}
`
	// kubeVIPManifest has the variables of kube-vip's guide, and runs internal/fakevip.
	kubeVIPManifest = `apiVersion: v1
kind: Pod
metadata: {name: kube-vip, namespace: kube-system}
spec:
  hostNetwork: true
  containers:
  - name: kube-vip
    image: "` + build.EchoImage + `"
    command: [/kube-vip, manager]
    env:
    - {name: vip_arp, value: "true"}
    - {name: vip_leaderelection, value: "true"}
    - {name: cp_enable, value: "true"}
    - {name: address, value: "%s"}
    - {name: vip_interface, value: "%s"}
    - {name: vip_nodename, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
    securityContext: {runAsUser: 0, capabilities: {add: [NET_ADMIN, NET_RAW]}}
    volumeMounts: [{name: program, mountPath: /kube-vip}, {name: kubeconfig, mountPath: /etc/kubernetes/admin.conf}]
  volumes:
  - {name: program, hostPath: {path: /opt/fakevip}}
  - {name: kubeconfig, hostPath: {path: /etc/kubernetes/admin.conf}}
`
	// limitMove is how long a move of the address may cost writes.
	limitMove = 5 * time.Second
)

// kubeVIPLab is a cluster whose endpoint an imitation of kube-vip holds.
type kubeVIPLab struct {
	*fleetLab
	// planes are the control planes that are left, and link is their interface.
	planes []string
	link   string
}

// TestKubeVIP stops the holder of the address in three ways, and then lets kube-vip fail.
func TestKubeVIP(t *testing.T) {
	k := startKubeVIP(t)
	prerequisite(t, "Create", func(t *testing.T) {
		k.change(t, "apply")
		k.cluster(t, "status -v 1", 0, "KUBE-VIP", "running, holds the address")
	})
	t.Run("Restart", func(t *testing.T) {
		k.edit(t, "controlPlaneEndpoint:", "apiServer: {extraArgs: [{name: event-ttl, value: 2h}]}\ncontrolPlaneEndpoint:")
		k.movesAddress(t, "apply")
	})
	t.Run("Reboot", func(t *testing.T) { k.movesAddress(t, "reboot") })
	prerequisite(t, "Removal", k.removesHolder)
	t.Run("Failures", k.namesFailures)
}

func startKubeVIP(t *testing.T) *kubeVIPLab {
	program := t.TempDir() + "/fakevip"
	hostShell(t, ".", `CGO_ENABLED=0 go build -o "$OUT" ./internal/fakevip`, "OUT="+program)
	k := &kubeVIPLab{planes: []string{"cp-1", "cp-2", "cp-3"}}
	k.fleetLab = startFrugalFleet(t, nodes.Options{Name: "kube-vip", Bare: true, ControlPlanes: len(k.planes)}, "single")
	for _, name := range k.planes {
		fatalIf(t, k.Node(name).CopyTo(t.Context(), program, "/opt/fakevip", 0o755))
	}
	k.file = strings.Replace(kubeVIPFile, "VERSION", k.Versions().Kubernetes, 1)
	k.link = must(t, k.Node("cp-1"), "sh", "-c", `ip -o route get "$0" | sed 's/.* dev \([^ ]*\).*/\1/'`, nodes.SpareAddress.String())
	k.put(t, "kube-vip.yaml", fmt.Sprintf(kubeVIPManifest, nodes.SpareAddress, k.link))
	return k
}

// holder waits until exactly one control plane has the address, and returns it.
func (k *kubeVIPLab) holder(t *testing.T) string {
	t.Helper()
	var have []string
	eventually(t, time.Minute, "one holder of the address", func() (bool, string) {
		have = slices.DeleteFunc([]string{"cp-1", "cp-2", "cp-3"}, func(name string) bool {
			return must(t, k.Node(name), "ip", "-o", "address", "show", "to", nodes.SpareAddress.String()) == ""
		})
		return len(have) == 1, fmt.Sprint(have)
	})
	return have[0]
}

// movesAddress runs a command that stops the holder, while a client writes ten times a second without retries.
func (k *kubeVIPLab) movesAddress(t *testing.T, command string) {
	const writePace = 100 * time.Millisecond
	before := k.holder(t)
	kubeconfig, err := k.Node(before).ReadFile(t.Context(), "/etc/kubernetes/admin.conf")
	fatalIf(t, err)
	profile := load.Profile{Pace: writePace / 2, Timeout: limitMove}
	client, err := profile.Start(t.Context(), kubeconfig, nodes.SpareAddress.String()+":6443", k.Dial)
	fatalIf(t, err)
	k.cluster(t, command+" --yes --skip-check", 0, "each move interrupts the API", "Done.")
	seen := client.Stop()

	var lost time.Duration
	for _, f := range seen.Failures {
		if f.Method != http.MethodGet {
			lost += writePace
		}
		if f.Class == load.Rejected && strings.HasPrefix(f.Err.Error(), "403") {
			t.Errorf("an API server that was not ready had the address: %s", f)
		}
	}
	t.Logf("the longest time without a write was %s, until %s; the failed writes stand for %s; failures: %v",
		seen.Gap.Round(10*time.Millisecond), seen.GapEnd.Format(time.TimeOnly), lost, seen.Classes())
	if limit := budget.Time(limitMove); max(seen.Gap, lost) > limit {
		t.Errorf("writes were lost for more than %s:\n%s", limit, strings.Join(seen.Failed, "\n"))
	}
	after := k.holder(t)
	if after == before {
		t.Errorf("%s still has the address", before)
	}
	// A holder that loses its Lease instead takes three times as long, which the limit of a busy machine allows.
	if logs := must(t, k.Node(before), "sh", "-c", "cat /var/log/pods/*/kube-vip/* 2>&1 || :"); strings.Contains(logs, "lost the Lease") {
		t.Errorf("the API server of %s has stopped before its kube-vip:\n%s", before, logs)
	}
}

func (k *kubeVIPLab) removesHolder(t *testing.T) {
	gone := k.holder(t)
	k.edit(t, "{name: "+gone+",", "{name: "+gone+", absent: true,")
	k.movesAddress(t, "apply")
	k.planes = slices.DeleteFunc(k.planes, func(name string) bool { return name == gone })

	// It comes back as a new machine, with a file such as import writes.
	withFiles := k.file
	must(t, k.Node(gone), "rm", kubeVIPPath)
	k.edit(t, " absent: true,", "")
	k.edit(t, kubeVIPFiles, "")
	k.cluster(t, "apply --yes", 5, gone, "it would go without kube-vip", kubeVIPPath)
	k.file = withFiles
}

func (k *kubeVIPLab) namesFailures(t *testing.T) {
	holder := k.holder(t)
	other := k.planes[1-slices.Index(k.planes, holder)]
	awaitStatus := func(text string) {
		eventually(t, 2*time.Minute, "a status with "+text, func() (bool, string) {
			o := hactl(t, k.Node(holder), "status", "--timeout", "20s")
			return strings.Contains(o.stdout, text), o.stdout
		})
	}
	wrong := fmt.Appendf(nil, kubeVIPManifest, nodes.SpareAddress, "wrong0")
	fatalIf(t, k.Node(other).WriteFile(t.Context(), kubeVIPPath, wrong, 0o600))
	awaitStatus("kube-vip on " + other + ": keeps exiting")
	k.cluster(t, "status", 1, "no failover is possible")

	for _, name := range k.planes {
		must(t, k.Node(name), "rm", kubeVIPPath)
	}
	awaitStatus("no control plane runs it now")
	k.cluster(t, "repair --dry-run", 1, "kube-vip")

	k.change(t, "apply --skip-check")
	k.holder(t)
}
