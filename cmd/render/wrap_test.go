package render_test

import (
	"io"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/cmd/render"
	"github.com/hactl/hactl/internal/report"
)

func TestWrap(t *testing.T) {
	for name, want := range map[string]string{
		"Prose":      "advice: hactl never deletes an object\n  that has left the manifests",
		"Label":      "  why    the member has not answered for\n           ten seconds",
		"LastCell":   "cp-2  worker  has not joined with this\n                role",
		"Command":    "  fix    if it is gone for good:\n           hactl node remove cp-2",
		"AfterIt":    "  fix    see why: crictl ps -a,\n           whichever has failed",
		"Question":   "This is a downgrade. Is the lower\n  version what you want? [y/N] ",
		"WideTable":  "cp-1  follower  3.7.3  20 kB  80 %  2ms  10.0.0.11  no answer",
		"Continued":  `  any-program with many words before its next line \`,
		"OnlySpaces": strings.Repeat(" ", 50),
	} {
		line := want
		if first, rest, isBroken := strings.Cut(want, "\n"); isBroken {
			line = first + " " + strings.TrimLeft(rest, " ")
		}
		if diff := cmp.Diff(want, render.Wrap(line, 40)); diff != "" {
			t.Errorf("%s: -want +got:\n%s", name, diff)
		}
		if got := render.Wrap(line, 0); got != line {
			t.Errorf("%s: a pipe gets %q", name, got)
		}
		if got := render.Wrap(line, 39); got != line {
			t.Errorf("%s: a very narrow terminal gets %q", name, got)
		}
	}
}

func TestCommandsStayOneLine(t *testing.T) {
	for _, command := range []string{
		"hactl cluster recover --lost cp-1,cp-2 --config 'my clusters/a, b.yaml'",
		"kubeadm token create --print-join-command",
		`kubectl patch pdb web -p '{"spec": {"minAvailable": 1,  "x": "it'\''s, so"}}' --dry-run=server`,
		"df -h /var/lib/etcd; df -i /var/lib/etcd",
		"ufw allow from 10.0.0.0/24 to any port 6443",
		"chown root: /etc/kubernetes/admin.conf",
		"mount /var/lib/etcd",
		"some-tool of mine --with a flag | and a pipe",
		"KUBECONFIG=admin.conf some-tool get nodes",
		"(umask 077; hactl cluster kubeconfig >admin.conf)",
	} {
		for _, before := range []string{"", "  ", "    fix  ", "note: ", "  fix    if that isn't what you want, then: ", "to see it with -v 1: "} {
			for columns := 40; columns < 140; columns++ {
				if got := render.Wrap(before+command+", and then run the same command again", columns); !strings.Contains(got, command) {
					t.Fatalf("at %d columns:\n%s", columns, got)
				}
			}
		}
	}
}

const longLine = "this line has more words than fit into the width of the terminal"

type proseAndFile struct{}

func (proseAndFile) Text(w io.Writer) error {
	p := report.To(w)
	p.Line("prose: %s", longLine)
	p.Verbatim("file: %s", longLine)
	return p.Err
}

func TestEachStreamIsWrappedForItsOwnTerminal(t *testing.T) {
	for _, c := range []struct{ out, err int }{{out: 40}, {err: 40}} {
		var out, stderr strings.Builder
		r, err := render.New(render.Options{
			Out: &out, Err: &stderr, Terminal: func() int { return c.err }, OutTerminal: func() int { return c.out },
		})
		if err != nil {
			t.Fatal(err)
		}
		r.Title(longLine)
		r.Ask(longLine)
		r.Error(app.Explanation{What: longLine})
		if err := r.Result(proseAndFile{}); err != nil {
			t.Fatal(err)
		}
		if isWhole := strings.Contains(stderr.String(), longLine); isWhole != (c.err == 0) {
			t.Errorf("%+v: standard error has:\n%s", c, &stderr)
		}
		if isWhole := strings.Contains(out.String(), "prose: "+longLine); isWhole != (c.out == 0) {
			t.Errorf("%+v: standard output has:\n%s", c, &out)
		}
		if !strings.Contains(out.String(), "file: "+longLine) {
			t.Errorf("%+v: a line of a file is broken:\n%s", c, &out)
		}
	}
}
