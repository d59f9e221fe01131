package execute

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/app/cluster/spec"
)

func TestOneRunOfACheck(t *testing.T) {
	for name, c := range map[string]struct {
		reason, script string
		limit          time.Duration
		failed, output string
	}{
		"Passes":     {"it has its variables", "echo $HACTL_NODE $KUBECONFIG", time.Minute, "", "w-1 /etc/kubernetes/admin.conf"},
		"Stops":      {"the first failure counts", "states=$(echo denied >&2; exit 3)\necho healthy", time.Minute, "exit code 3", "denied"},
		"Reads":      {"a command must not swallow the rest", "cat\nexit 255", time.Minute, "exit code 255", ""},
		"Imitates":   {"its output is not its exit code", `printf '\n0'; false`, time.Minute, "exit code 1", "0"},
		"Hangs":      {"its output so far is kept", "echo asking; sleep 3600 | cat", time.Second, "a timeout", "asking"},
		"LeavesAJob": {"which would keep the connection open", "sleep 3600 &", time.Minute, "", ""},
		"Floods":     {"only the end is kept", "yes a | head -c 9000000 | tr -d '\\n'", time.Minute, "", strings.Repeat("a", outputLimit)},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			argv := checkCommand("w-1", c.limit)
			command := exec.CommandContext(t.Context(), argv[0], argv[1:]...)
			command.Stdin = strings.NewReader(c.script)
			answer, err := command.Output()
			got := readCheckRun(answer)
			if err != nil || got.output != c.output || !strings.HasPrefix(got.failed, c.failed) || (got.failed == "") != (c.failed == "") {
				t.Errorf("%s: got %+v, %v", c.reason, got, err)
			}
		})
	}
}

func TestNoAnswerIsNoPass(t *testing.T) {
	for _, answer := range []string{"", "\n", "healthy\n", "0\n"} {
		if readCheckRun([]byte(answer)).failed == "" {
			t.Errorf("%q passes", answer)
		}
	}
}

// TestExampleChecks gives each check of the manual a kubectl that fails, and answers in the form of its product's.
func TestExampleChecks(t *testing.T) {
	file, err := os.ReadFile("../../../docs/examples/drain-checks.yaml")
	if err != nil {
		t.Fatal(err)
	}
	s, err := spec.Load("drain-checks.yaml", "", file)
	if err != nil {
		t.Fatal(err)
	}
	const patroni = `case "$*" in *jsonpath*) echo a b ;; *a:8008/proxy/primary) ;; *b:8008/proxy/%s) ;; *) exit 1 ;; esac`
	kubectls := map[string]struct{ healthy, unhealthy string }{
		"patroni":       {fmt.Sprintf(patroni, "synchronous"), fmt.Sprintf(patroni, "asynchronous")},
		"longhorn":      {"echo a attached healthy; echo b detached unknown", "echo a attached degraded; echo b attached healthy"},
		"rook":          {"echo '9 pgs: 1 active+clean+scrubbing, 8 active+clean; 1 GiB'", "echo '9 pgs: 8 active+clean, 1 active+degraded; 1 GiB'"},
		"cloudnativepg": {"echo pg 3 3 pg-1 pg-1", "echo pg 3 2 pg-1 pg-1"},
	}
	for _, c := range s.DrainChecks {
		k := kubectls[c.Name]
		for kubectl, passes := range map[string]bool{k.healthy: true, k.unhealthy: false, "exit 1": false, k.healthy + "; exit 1": false} {
			argv := checkCommand("w-1", time.Minute)
			command := exec.CommandContext(t.Context(), argv[0], argv[1:]...)
			command.Stdin = strings.NewReader("kubectl() (" + kubectl + ")\n" + c.Script)
			answer, err := command.Output()
			if got := readCheckRun(answer); err != nil || (got.failed == "") != passes {
				t.Errorf("%s with %q: %+v, %v", c.Name, kubectl, got, err)
			}
		}
	}
}
