package cli

import (
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"github.com/spf13/cobra"

	"github.com/hactl/hactl/app/bootstrap"
	"github.com/hactl/hactl/cmd/render"
	"github.com/hactl/hactl/internal/report"
	"github.com/hactl/hactl/phases/bootstrap/token"
)

func TestACredentialMakesItsFilePrivate(t *testing.T) {
	const open, private fs.FileMode = 0o664, 0o600
	shown := token.Shown{Token: "secret"}
	for name, c := range map[string]struct {
		result  render.Result
		kubeadm bool
		want    fs.FileMode
	}{
		"Kubeconfig":     {result: (&Program{}).DatedKubeconfig("secret", ""), want: private},
		"NewToken":       {result: &token.Created{Shown: shown}, want: private},
		"TokenOfADryRun": {result: &token.Created{Shown: shown, DryRun: &report.DryRun{}}, want: private},
		"Tokens":         {result: &token.Listed{Tokens: []token.Shown{shown}}, want: private},
		"NoTokens":       {result: &token.Listed{}, want: open},
		"SharedSecret":   {result: &token.SharedResult{Secret: "secret"}, want: private},
		"ExtendedSecret": {result: &token.SharedResult{}, want: open},
		"SharedValues":   {result: &token.SharedValues{}, want: private},
		"Init":           {result: &bootstrap.InitResult{Join: &bootstrap.JoinResult{Token: "secret"}}, want: private},
		"CertificateKey": {result: &bootstrap.InitResult{CertificateKey: "secret"}, want: private},
		"HiddenToken":    {result: &bootstrap.InitResult{Join: &bootstrap.JoinResult{}}, want: open},
		"NoCredential":   {result: Single{"script": "text"}, want: open},
		"AsKubeadm":      {result: Credential{"token": "secret"}, kubeadm: true, want: open},
	} {
		t.Run(name, func(t *testing.T) {
			out, err := os.Create(filepath.Join(t.TempDir(), "out"))
			if err != nil {
				t.Fatal(err)
			}
			defer out.Close()
			if err := out.Chmod(open); err != nil {
				t.Fatal(err)
			}
			h := &Program{Streams: Streams{Out: out, Err: t.Output()}, Kubeadm: c.kubeadm}
			run := h.Runs(func(*cobra.Command, []string, render.Renderer) (render.Result, error) { return c.result, nil })
			if err := run(&cobra.Command{}, nil); err != nil {
				t.Fatal(err)
			}
			info, err := out.Stat()
			if err != nil {
				t.Fatal(err)
			}
			if got := info.Mode().Perm(); got != c.want {
				t.Errorf("the mode is %o, want %o", got, c.want)
			}
		})
	}
}
