package config

import (
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/hactl/hactl/cmd/cli"
	"github.com/hactl/hactl/cmd/render"
	"github.com/hactl/hactl/config/kubeadm"
)

func newMigrate(h *cli.Program) *cobra.Command {
	var old, target string
	c := &cobra.Command{
		Use:   "migrate",
		Short: "Convert an old configuration file to v1beta4",
		Long: cli.Text(`
			Convert a configuration file of v1beta2, v1beta3 or v1 to v1beta4. The order of
			the documents and their comments are kept. Renamed and dropped fields are
			reported on standard error. hactl itself does not need the conversion: it reads
			old files.
		`),
		Example: "  hactl config migrate --old-config old.yaml --new-config new.yaml",
		RunE: h.Runs(func(c *cobra.Command, _ []string, _ render.Renderer) (render.Result, error) {
			data, err := h.ReadInput(old)
			if err != nil {
				return nil, err
			}
			out, notes, err := kubeadm.Migrate(cli.Name(old), data)
			if err != nil {
				return nil, err
			}
			result := migrated{Notes: notes}
			if cli.OutputFormat(c) != render.JSON {
				for _, n := range notes {
					fmt.Fprintln(h.Err, n)
				}
			}
			if target == "" || target == "-" {
				result.Config = string(out)
				return result, nil
			}
			result.File = target
			return result, h.App.WriteFile(c.Context(), target, out)
		}),
	}
	cli.Required(c, &old, "old-config")
	cli.Describe(c.Flags(), cli.Vars{"new-config": &target, "allow-experimental-api": new(bool)})
	return c
}

// migrated is the result of config migrate: the new configuration, or the file
// that it was written to.
type migrated struct {
	Config string   `json:"config,omitempty"`
	File   string   `json:"file,omitempty"`
	Notes  []string `json:"notes,omitempty"`
}

// Document says that the text is the file.
func (migrated) Document() {}

// HasCredential reports whether the configuration is printed, which may have tokens and keys.
func (m migrated) HasCredential() bool { return m.Config != "" }

// Text writes the new configuration; the notes are progress.
func (m migrated) Text(w io.Writer) error {
	_, err := io.WriteString(w, m.Config)
	return err
}
