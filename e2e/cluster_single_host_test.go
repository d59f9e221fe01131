//go:build linux && e2e

package e2e

import (
	"regexp"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/hactl/hactl/app/cluster"
	"github.com/hactl/hactl/e2e/build"
	"github.com/hactl/hactl/e2e/nodes"
)

// TestFleetSingle takes one bare machine to a cluster over SSH, and back.
func TestFleetSingle(t *testing.T) {
	t.Parallel()
	f := startFleet(t, nodes.Options{Name: "fleet-single", Bare: true, ControlPlanes: 1}, "single")
	cp := f.Node("cp-1")
	recordCommands(t, cp, "/root")
	t.Run("Mistakes", func(t *testing.T) {
		wrong := *f
		wrong.file += "- {name: a, address: 10.0.0.11}\n- {name: b, address: 10.0.0.12, rol: etcd}\n" +
			"- {name: c, address: 10.0.0.13, ssh: -v}\n"
		wrong.cluster(t, "apply --yes", 2, "cluster.yaml:14:", "cluster.yaml:15:", "cluster.yaml:16:")
		if got := must(t, cp, "cat", commandRecord); got != "" {
			t.Errorf("the host was contacted:\n%s", got)
		}
	})
	f.applyAsPlanned(t, "cp-1")
	f.cluster(t, "apply", 0, "Nothing to do.")
	t.Run("RunsPods", func(t *testing.T) {
		f.cluster(t, "kubeconfig >admin.conf", 0)
		own := must(t, f.laptop, "cat", "/root/admin.conf")
		if err := cp.WriteFile(t.Context(), "/root/own.conf", []byte(own), 0o600); err != nil {
			t.Fatal(err)
		}
		if mode := must(t, f.laptop, "stat", "-c", "%a", "/root/admin.conf"); strings.TrimSpace(mode) != "600" {
			t.Errorf("the kubeconfig has the mode %s", mode)
		}
		must(t, cp, "kubectl", "--kubeconfig=/root/own.conf", "create", "deployment", "echo", "--image", build.EchoImage)
		kubectl(t, cp, "rollout", "status", "deployment/echo", "--timeout=5m")
		f.settled(t, "cp-1", 1)
	})
	t.Run("Reset", func(t *testing.T) {
		f.put(t, "answer", "y\n")
		f.cluster(t, "reset <answer", 1, "nothing was changed")
		waitEndpoint(t, cp)
		f.put(t, "answer", "kubernetes\n")
		f.cluster(t, "reset <answer", 0, "Done.")
		f.isReset(t, "cp-1")
		f.cluster(t, "plan --exit-code", 1, "there is no cluster yet")
	})
}

// applyAsPlanned checks that plan leaves the hosts alone, and that apply sends them the plan's commands.
func (f *fleetLab) applyAsPlanned(t *testing.T, hosts ...string) {
	t.Helper()
	var p cluster.Result
	f.leavesAlone(t, hosts, func() { result(t, must(t, f.laptop, "sh", "-c", f.commandLine(t, "plan -o json")), &p) })
	planned := map[string][]string{}
	for _, stage := range p.Stages {
		for _, task := range stage.Tasks {
			for _, step := range task.Steps {
				if step.Command != nil {
					planned[step.Host] = append(planned[step.Host], strings.Join(step.Command, " "))
				}
			}
		}
	}
	f.change(t, "apply")
	for _, name := range hosts {
		received := recordedChanges(t, f.Node(name))
		must(t, f.Node(name), "sh", "-c", "ls /var/lib/hactl/last-worked/*.json")
		if diff := cmp.Diff(planned[name], received); diff != "" {
			t.Errorf("the commands on %s (-planned +received):\n%s", name, diff)
		}
	}
}

// recordedChanges returns a host's commands, without their quotes, and without queries, the
// installation of hactl, the records for a repair and an import, and the file with which a join finds the cluster.
func recordedChanges(t *testing.T, n *nodes.Node) (commands []string) {
	t.Helper()
	program := regexp.MustCompile(`^/usr/local/bin/\S+ --output=json`)
	ignored := regexp.MustCompile(`^(cat$|cat \S+/(pki/ca.crt|ip_forward)|id -u|kubectl (get|diff)|hactl (node facts|node remember|node configure .*--dry-run|node hold|node try-network|check|status|config print))` +
		`|/usr/local/bin/|hactl-unchecked|hactl-discovery.conf|hactl-cluster.json|^head .*last-run.json`)
	tokenID := regexp.MustCompile(`(token delete) \w+`)
	for line := range strings.Lines(must(t, n, "cat", commandRecord)) {
		_, command, _ := strings.Cut(strings.TrimSpace(line), `exec "$@"' sh `)
		if command = program.ReplaceAllString(command, "hactl"); !ignored.MatchString(command) {
			commands = append(commands, tokenID.ReplaceAllString(strings.ReplaceAll(command, "'", ""), "$1"))
		}
	}
	return commands
}

// leavesAlone checks that do changes neither the software nor the configuration of the hosts.
func (f *fleetLab) leavesAlone(t *testing.T, hosts []string, do func()) {
	t.Helper()
	before := map[string]string{}
	for _, name := range hosts {
		before[name] = preparedState(t, f.Node(name))
	}
	do()
	for _, name := range hosts {
		if diff := cmp.Diff(before[name], preparedState(t, f.Node(name))); diff != "" {
			t.Errorf("%s has changed:\n%s", name, diff)
		}
	}
}
