package reset

import (
	"bytes"
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/pflag"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/reset"
	"github.com/hactl/hactl/cmd/cli"
	"github.com/hactl/hactl/internal/faults"
)

// A reset warns of each document of its file that only init uses.
func TestUnusedDocuments(t *testing.T) {
	const documents = "apiVersion: kubeadm.k8s.io/v1beta4\nkind: ResetConfiguration\n" +
		"---\napiVersion: kubelet.config.k8s.io/v1beta1\nkind: KubeletConfiguration\nmaxPods: 50\n" +
		"---\napiVersion: kubeproxy.config.k8s.io/v1alpha1\nkind: KubeProxyConfiguration\n" +
		"---\napiVersion: kubeadm.k8s.io/v1beta4\nkind: ClusterConfiguration\n" +
		"---\napiVersion: kubeadm.k8s.io/v1beta4\nkind: InitConfiguration\n"
	f := &resetFlags{config: filepath.Join(t.TempDir(), "a.yaml")}
	if err := os.WriteFile(f.config, []byte(documents), 0o600); err != nil {
		t.Fatal(err)
	}
	flags := pflag.NewFlagSet("", pflag.ContinueOnError)
	flags.String("node-name", "", "")
	want := []string{"ClusterConfiguration", "KubeletConfiguration", "KubeProxyConfiguration"}
	in, err := f.input(flags, &cli.Program{})
	if err != nil || len(in.Warnings) != len(want) {
		t.Fatalf("%d warnings %q (%v), want %d", len(in.Warnings), in.Warnings, err, len(want))
	}
	for i, kind := range want {
		if !strings.Contains(in.Warnings[i], kind+" is not used beside ResetConfiguration") {
			t.Errorf("%q does not name %s", in.Warnings[i], kind)
		}
	}
}

func TestConfirmed(t *testing.T) {
	broken := errors.New("broken")
	cases := map[string]struct {
		reason string
		in     io.Reader
		want   bool
		code   faults.Code // zero for no error
	}{
		"Yes":        {reason: "the whole word", in: strings.NewReader("Yes\n"), want: true},
		"Y":          {reason: "kubeadm's own answer", in: strings.NewReader("y\n"), want: true},
		"WithoutEnd": {reason: "as printf pipes it", in: strings.NewReader("y"), want: true},
		"No":         {reason: "a no", in: strings.NewReader("n\n")},
		"Enter":      {reason: "only a yes is one", in: strings.NewReader("\n")},
		"Other":      {reason: "only a yes is one", in: strings.NewReader("yesterday\n")},
		"Nobody":     {reason: "nobody is there to answer", in: strings.NewReader(""), code: faults.CodeUsage},
		"Broken":     {reason: "the answer cannot be read", in: io.MultiReader(strings.NewReader("y"), failing{broken}), code: faults.CodeFailed},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			got, err := cli.Confirmed(t.Context(), cli.Streams{In: c.in, Err: &bytes.Buffer{}}, reset.NeedsForce())
			if got != c.want || (err != nil) != (c.code != 0) || err != nil && app.Explain(err).Code != c.code {
				t.Errorf("%s: got %v, %v, want %v, code %d", c.reason, got, err, c.want, c.code)
			}
		})
	}
}

type failing struct{ err error }

func (f failing) Read([]byte) (int, error) { return 0, f.err }

func TestConfirmedEndsWithContext(t *testing.T) {
	ctx, cancel := context.WithCancelCause(t.Context())
	cancel(app.ErrInterrupted)
	in, out := io.Pipe()
	t.Cleanup(func() { _ = out.Close() })
	if _, err := cli.Confirmed(ctx, cli.Streams{In: in, Err: &bytes.Buffer{}}, reset.NeedsForce()); !errors.Is(err, app.ErrInterrupted) {
		t.Errorf("want %v, got %v", app.ErrInterrupted, err)
	}
}
