package fleet

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/hactl/hactl/app/cluster/failure"
	"github.com/hactl/hactl/app/cluster/remote"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/workflow"
)

const buildSum = "0123abcd"

// installedHost has the operator's build of hactl, which prints version.
type installedHost struct {
	remote.Conn
	version      string
	asked, ended bool
}

func (c *installedHost) Dial(context.Context, string) (remote.Conn, error) { return c, nil }
func (c *installedHost) Close()                                            { c.ended = true }

func (c *installedHost) Run(_ context.Context, r remote.Command) (int, error) {
	answer := "Linux x86_64\n" + buildSum
	if slices.Contains(r.Argv, "version") {
		answer, c.asked = c.version, true
	}
	_, err := io.WriteString(r.Stdout, answer+"\n")
	return 0, err
}

// connect returns the warnings and the names of the stages, too. Named is the file of --node-binary.
func (c *installedHost) connect(ctx context.Context, own, named string) (f *Fleet, shown []string, err error) {
	f, err = Connect(ctx, []spec.Host{{Name: "cp-1", Role: spec.ControlPlane}}, Options{
		Dialer: c, Version: own, Binary: Binaries{"amd64": {SHA256: buildSum, Named: named}}.For,
		Notify: func(e Event) {
			if e.Host == "" || e.Kind == workflow.Warning {
				shown = append(shown, e.Step+e.Reason)
			}
		},
	})
	return f, shown, err
}

func TestHostWithThisBuildIsOnlyConnected(t *testing.T) {
	host := &installedHost{}
	f, shown, err := host.connect(t.Context(), "v1.2.0", "")
	if err != nil {
		t.Fatal(err)
	}
	if !slices.Equal(shown, []string{"connect"}) {
		t.Errorf("there is nothing to send, but the operator sees %q", shown)
	}
	if host.asked {
		t.Error("the operator's own program is asked for its version")
	}
	if f.Close(); !host.ended {
		t.Error("the connection outlasts the run")
	}
}

func TestNodeBinaryMustHaveTheOperatorsVersion(t *testing.T) {
	for _, c := range []struct{ reason, own, printed, refusal string }{
		{"the same", "v1.2.0", "v1.2.0", ""},
		{"another release", "v1.2.0", "v1.1.0", "hactl-arm is hactl v1.1.0, but this is v1.2.0"},
		{"the operator's is not known", "", "v1.1.0", ""},
		{"a greeting of the shell is no version", "v1.2.0", "Welcome!\nv1.2.0", ""},
	} {
		f, shown, err := (&installedHost{version: c.printed}).connect(t.Context(), c.own, "hactl-arm")
		if c.refusal != "" {
			if !strings.Contains(fmt.Sprint(err), c.refusal) || failure.AsFault(err).Code() != faults.CodeUsage {
				t.Errorf("%s: got %v, want %q", c.reason, err, c.refusal)
			}
			continue
		}
		if err != nil {
			t.Fatalf("%s: %v", c.reason, err)
		}
		if got := f.Host("cp-1").Build.Version; got != c.own || len(shown) != 1 {
			t.Errorf("%s: it counts as %q, and the operator sees %q", c.reason, got, shown)
		}
		f.Close()
	}
}
