package cli

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/spf13/cobra"

	"github.com/hactl/hactl/cmd/render"
)

func TestObjectsGoToAPrivateFileAsText(t *testing.T) {
	out, err := os.Create(filepath.Join(t.TempDir(), "objects.yaml"))
	if err != nil {
		t.Fatal(err)
	}
	defer out.Close()
	if err := out.Chmod(0o664); err != nil {
		t.Fatal(err)
	}
	c := &cobra.Command{}
	c.Flags().String("output", render.YAML, "")
	c.Flags().String("namespace", "", "")
	(&Program{Streams: Streams{Out: out}}).PrintsObjects(c)
	if err := c.PreRunE(c, nil); err != nil {
		t.Fatal(err)
	}
	if info, err := out.Stat(); err != nil || info.Mode().Perm() != 0o600 || OutputFormat(c) != render.Text {
		t.Errorf("the file is %v (%v), and the format %q", info.Mode(), err, OutputFormat(c))
	}
	if err := c.Flags().Set("namespace", ""); err != nil || c.PreRunE(c, nil) == nil {
		t.Errorf("an empty --namespace would print the Secrets of all namespaces (%v)", err)
	}
}
