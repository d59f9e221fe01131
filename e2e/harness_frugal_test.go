//go:build linux && e2e

package e2e

import (
	"encoding/json"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hactl/hactl/e2e/build"
	"github.com/hactl/hactl/e2e/nodes"
)

// frugalEnvironment fits Go programs to a node's share of the machine. By default, each of them wakes
// a thread for every processor that it sees, and collects garbage as if memory were the scarcer resource.
var frugalEnvironment = []string{"GOMAXPROCS=1", "GOGC=400"}

const (
	// frugalTimerSlack lets the kernel end a sleep 4 ms late. Otherwise the monitor thread of each Go
	// program, which sleeps for 20 µs at a time, causes two thirds of the machine's context switches.
	frugalTimerSlack = "4000000"

	frugalSpecFile = "/etc/hactl-lab/base-spec.json"
	// By default, containerd measures the pods every second, although the kubelet asks only every 10 s.
	frugalContainerd = `version = 3

[plugins.'io.containerd.cri.v1.runtime']
  stats_collect_period = '10s'

[plugins.'io.containerd.cri.v1.runtime'.containerd.runtimes.runc]
  base_runtime_spec = '` + frugalSpecFile + `'
`
)

var frugalManager = fmt.Sprintf("[Manager]\nTimerSlackNSec=%s\nDefaultEnvironment=%s\n", frugalTimerSlack, strings.Join(frugalEnvironment, " "))

// makeFrugal lets the services and containers that a node starts from now on use less processor time,
// because all nodes of a lab share the same processors. Commands over SSH keep Go's defaults.
func makeFrugal(t *testing.T, n *nodes.Node) {
	t.Helper()
	for file, content := range map[string][]byte{
		"/etc/systemd/system.conf.d/90-lab.conf": []byte(frugalManager),
		"/etc/containerd/conf.d/90-lab.toml":     []byte(frugalContainerd),
		frugalSpecFile:                           frugalSpec(t),
	} {
		fatalIf(t, n.WriteFile(t.Context(), file, content, 0o644))
	}
	// A starting systemd removes empty control groups, such as the one that a second command would join.
	must(t, n, "sh", "-c", "systemctl daemon-reexec && systemctl try-restart ssh")
}

// frugalSpec returns containerd's default OCI spec with frugalEnvironment.
func frugalSpec(t *testing.T) []byte {
	t.Helper()
	artifacts, err := build.Ensure(t.Context(), build.Options{})
	fatalIf(t, err)
	ctr := filepath.Join(artifacts.NodeLayer, "usr/local/bin/ctr")
	defaults, err := exec.CommandContext(t.Context(), ctr, "oci", "spec").Output()
	fatalIf(t, err)

	var spec, process map[string]json.RawMessage
	fatalIf(t, json.Unmarshal(defaults, &spec))
	fatalIf(t, json.Unmarshal(spec["process"], &process))
	delete(process, "rlimits") // as containerd does for pods if it has no base spec
	process["env"], err = json.Marshal(frugalEnvironment)
	fatalIf(t, err)
	spec["process"], err = json.Marshal(process)
	fatalIf(t, err)
	changed, err := json.Marshal(spec)
	fatalIf(t, err)
	return changed
}

// isFrugal checks that the settings of makeFrugal have reached a service and a container of a control plane.
func isFrugal(t *testing.T, n *nodes.Node) {
	t.Helper()
	for _, program := range []string{"kubelet", "kube-apiserver"} {
		process := "/proc/" + must(t, n, "pgrep", "--oldest", "--exact", program)
		prints(t, n, "cat "+process+"/timerslack_ns", frugalTimerSlack)
		for _, variable := range frugalEnvironment {
			must(t, n, "grep", "-qzxF", variable, process+"/environ")
		}
	}
}
