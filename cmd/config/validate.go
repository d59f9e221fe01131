package config

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/hactl/hactl/app/cluster"
	"github.com/hactl/hactl/cmd/cli"
	"github.com/hactl/hactl/cmd/render"
	"github.com/hactl/hactl/config/kubeadm"
)

func newValidate(h *cli.Program) *cobra.Command {
	var file string
	c := &cobra.Command{
		Use:   "validate",
		Short: "Validate a configuration file",
		Long: cli.Text(`
			Validate a configuration file and report every mistake, with its line and column
			and a fix. The exit code is 2 if there is a mistake. Settings that depend on the
			machine are checked by init and join. Without --config, it takes cluster.yaml.
		`),
		Example: "  hactl config validate --config cluster.yaml",
		RunE: h.Runs(func(c *cobra.Command, _ []string, r render.Renderer) (render.Result, error) {
			data, err := h.ReadInput(file)
			if err != nil {
				return nil, err
			}
			docs, err := loadStrictly(file, data)
			if invalid, is := errors.AsType[*kubeadm.Error](err); is && !h.Kubeadm && cluster.IsForeign(data) {
				first := &invalid.Problems[0]
				first.Fix = strings.TrimPrefix(first.Fix+"; if the file is another installer's: ", "; ") + cluster.FirstFileFix
			}
			if err != nil {
				return nil, err
			}
			if err := judge(h, c.Context(), cli.Name(file), docs); err != nil {
				cli.Warn(r, docs.Warnings...)
				return nil, err
			}
			if docs.Hosts != nil { // which uses all documents
				return validated{Valid: true, Warnings: docs.Warnings}, nil
			}
			return validated{Valid: true, Warnings: append(docs.Warnings, docs.UnusedByAll()...)}, nil
		}),
	}
	cli.Required(c, &file, "config")
	required := c.PreRunE
	c.PreRunE = func(c *cobra.Command, args []string) error {
		if _, err := os.Stat(cli.ClusterFile); err == nil && !h.Kubeadm && !c.Flags().Changed("config") {
			file = cmp.Or(file, cli.ClusterFile)
		}
		return required(c, args)
	}
	cli.Describe(c.Flags(), cli.Vars{"allow-experimental-api": new(bool), "allow-deprecated-api": new(bool)})
	return c
}

// loadStrictly refuses unknown fields under either name of the program. A file with a Hosts
// document is read as hactl cluster reads it.
func loadStrictly(file string, data []byte) (*kubeadm.Documents, error) {
	hasHosts := false
	docs, err := kubeadm.Load(cli.Name(file), data, func(d *kubeadm.Documents) { hasHosts = d.Hosts != nil })
	if !hasHosts {
		return docs, err
	}
	s, err := cluster.Load(cli.Name(file), filepath.Dir(file), data)
	if err != nil {
		return nil, err
	}
	if len(s.Unbuildable) > 0 {
		return nil, &kubeadm.Error{Source: s.Source, Problems: s.Unbuildable}
	}
	return s.Documents, nil
}

// validated is the result of config validate.
type validated struct {
	Valid    bool     `json:"valid"`
	Warnings []string `json:"warnings,omitempty"`
}

// Text writes ok and the warnings.
func (v validated) Text(w io.Writer) error {
	for _, warning := range v.Warnings {
		if _, err := fmt.Fprintln(w, "warning:", warning); err != nil {
			return err
		}
	}
	_, err := fmt.Fprintln(w, "ok")
	return err
}
