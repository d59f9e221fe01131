//go:build linux && e2e

package e2e

import (
	"fmt"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/hactl/hactl/e2e/nodes"
)

// dryRunResult is the JSON result of a dry run.
type dryRunResult struct {
	DryRun struct {
		Machine []struct{ Action, Target, Mode string }
		Objects []struct{ Verb, Kind, Namespace, Name string }
	}
}

// checkDryRun compares the dry run's result with the changes of the real run: every
// file and directory of the machine, every service, every object.
func checkDryRun(t *testing.T, w *watched, flags []string) {
	n := w.node
	before, unitsBefore := machineFiles(t, n), units(t, n)
	dry := hactl(t, n, append(flags, "--dry-run", "-o", "json")...)
	if dry.code != 0 {
		t.Fatalf("exit code %d\n%s%s", dry.code, dry.stdout, dry.stderr)
	}
	if diff := cmp.Diff(before, machineFiles(t, n)); diff != "" {
		t.Fatalf("the dry run changed the machine: -before +after\n%s", diff)
	}
	w.dry = dry.stdout + dry.stderr
	w.first = w.run(t, append(flags, "-o", "json")...)
	if w.first.code != 0 {
		t.Fatalf("exit code %d\n%s%s", w.first.code, w.first.stdout, w.first.stderr)
	}
	var a dryRunResult
	result(t, dry.stdout, &a)
	t.Run("Files", func(t *testing.T) {
		snapshot := firstSnapshot(t, n)
		after := machineFiles(t, n)
		delete(after, snapshot) // the timer's service has written it
		if changed := sameFiles(t, a, before, after); changed < 30 {
			t.Errorf("only %d files have changed", changed)
		}
	})
	t.Run("Services", func(t *testing.T) { sameServices(t, n, a, unitsBefore, units(t, n)) })
	t.Run("Objects", func(t *testing.T) { sameObjects(t, n, a) })
}

// sameFiles compares files and directories with their modes, and returns the number
// of changed ones.
func sameFiles(t *testing.T, a dryRunResult, before, after map[string]string) int {
	t.Helper()
	want, got := map[string]string{}, map[string]string{}
	for _, c := range a.DryRun.Machine {
		switch c.Action {
		case "write":
			want[c.Target] = "f " + strings.TrimPrefix(c.Mode, "0")
		case "mkdir":
			want[c.Target] = "d " + strings.TrimPrefix(c.Mode, "0")
		case "remove":
			delete(want, c.Target)
			if _, was := before[c.Target]; was {
				want[c.Target] = "gone"
			}
		}
	}
	for file, now := range after {
		if before[file] != now {
			fields := strings.Fields(now)
			got[file] = fields[0] + " " + fields[1]
		}
	}
	for file := range before {
		if _, is := after[file]; !is {
			got[file] = "gone"
		}
	}
	if own := "/var/lib/hactl"; want[own] == "" { // it may have come with those records
		delete(got, own)
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("files: -announced +changed\n%s", diff)
	}
	return len(got)
}

// units returns the state of every service and of hactl's other units: whether it is running, since when, and
// whether it starts at boot.
func units(t *testing.T, n *nodes.Node) map[string]string {
	t.Helper()
	out := map[string]string{}
	for block := range strings.SplitSeq(must(t, n, "systemctl", "show", "*.service", "hactl-*", "-p", "Id,ActiveState,UnitFileState,MainPID,InvocationID"), "\n\n") {
		id := ""
		for line := range strings.Lines(block) {
			if v, ok := strings.CutPrefix(strings.TrimSpace(line), "Id="); ok {
				id = v
			}
		}
		// Units that systemd starts by timers.
		if !strings.HasPrefix(id, "systemd-") && !strings.HasPrefix(id, "user") {
			out[id] = block
		}
	}
	for id := range out {
		if name, isTimer := strings.CutSuffix(id, ".timer"); isTimer {
			delete(out, name+".service") // the timer stands for it
		}
	}
	return out
}

func sameServices(t *testing.T, n *nodes.Node, a dryRunResult, before, after map[string]string) {
	want, got := map[string]bool{}, map[string]bool{}
	for _, c := range a.DryRun.Machine {
		switch c.Action {
		case "start", "restart":
			want[c.Target] = true
			if state := must(t, n, "systemctl", "is-active", c.Target); state != "active" {
				t.Errorf("%s: the dry run announced %q, the state is %s", c.Target, c.Action, state)
			}
		case "enable":
			want[c.Target] = true
			must(t, n, "systemctl", "is-enabled", c.Target)
		case "write", "mkdir", "remove", "reload":
		default:
			t.Errorf("%s %s: this test cannot check this action", c.Action, c.Target)
		}
	}
	for unit, now := range after {
		if before[unit] != now {
			got[unit] = true
		}
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("services: -announced +changed\n%s", diff)
	}
}

// tokenID is the random part of a token's name.
var tokenID = regexp.MustCompile(`^bootstrap-token-[a-z0-9]{6}$`)

// components are the other writers in an empty cluster.
var components = regexp.MustCompile(`^(kube-(apiserver|controller-manager|scheduler|proxy)|kubelet|api-priority-and-fairness-config-(consumer|producer)-v1|[a-z-]+-controller)$`)

// sameObjects compares the objects. The API server records the writers of an object.
// Every writer other than hactl must be a component of Kubernetes, so hactl always
// gives its name.
func sameObjects(t *testing.T, n *nodes.Node, a dryRunResult) {
	want, got := map[string]int{}, map[string]int{}
	seen := map[string]bool{} // an object can change several times
	for _, c := range a.DryRun.Objects {
		name := path.Join(c.Kind, c.Namespace, c.Name)
		if seen[name] {
			continue
		}
		seen[name] = true
		if c.Verb == "delete" {
			t.Errorf("delete %s %s/%s: the cluster is empty", c.Kind, c.Namespace, c.Name)
		}
		want[path.Join(c.Kind, c.Namespace, tokenID.ReplaceAllString(c.Name, "bootstrap-token-<id>"))]++
	}
	resources := strings.Fields(must(t, n, "env", admin, "kubectl", "api-resources", "--verbs=list", "-o", "name"))
	all := list(t, n, strings.Join(resources, ","), "--show-managed-fields")
	accounts := map[string]bool{}
	for _, o := range all {
		managers := managers(o)
		for _, m := range managers {
			if m != "hactl" && !components.MatchString(m) {
				t.Errorf("%s was written by %q", nameOf(o), m)
			}
		}
		if !slices.Contains(managers, "hactl") {
			continue
		}
		name := path.Join(field(o, "kind"), field(o, "metadata", "namespace"), tokenID.ReplaceAllString(field(o, "metadata", "name"), "bootstrap-token-<id>"))
		got[name]++
		if account := field(o, "spec", "template", "spec", "serviceAccountName"); account != "" {
			accounts[path.Join("ServiceAccount", field(o, "metadata", "namespace"), account)] = true
		}
	}
	// The API server records no writer of a ServiceAccount without fields. Only
	// hactl creates those that its pods need.
	for _, o := range all {
		if name := nameOf(o); accounts[name] {
			got[name]++
		}
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("objects: -announced +changed\n%s", diff)
	}
	t.Logf("%d objects written by hactl", len(got))
}

// managers returns the writers of an object.
func managers(o object) []string {
	var out []string
	entries, _ := o["metadata"].(object)["managedFields"].([]any)
	for _, e := range entries {
		out = append(out, fmt.Sprint(e.(object)["manager"]))
	}
	return out
}
