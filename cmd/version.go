package cmd

import (
	"fmt"
	"io"
	"runtime"
	"runtime/debug"
	"strings"

	"github.com/spf13/cobra"

	"github.com/hactl/hactl/cmd/cli"
	"github.com/hactl/hactl/cmd/render"
	"github.com/hactl/hactl/config/release"
)

// version is set by the build: go build -ldflags "-X …/cmd.version=v1.2.3".
var version string

func newVersion(h *cli.Program) *cobra.Command {
	c := &cobra.Command{
		Use:   "version",
		Short: "Print the version of hactl",
		Long: cli.Text(`
			Print the version of hactl, and the Kubernetes version that it is made for. With
			-o short, print only the version.
		`),
		Example: "  hactl version -o json\n",
	}
	c.RunE = h.Runs(func(*cobra.Command, []string, render.Renderer) (render.Result, error) {
		format, err := c.Flags().GetString("output")
		return versions{buildVersion(), release.Default().Version, h.Kubeadm, format == cli.Short}, err
	})
	return c
}

// versions is the result of version.
type versions struct {
	Version    string `json:"version"`
	Kubernetes string `json:"kubernetesVersion"`

	kubeadm, short bool
}

// Objects is the version as kubeadm prints it. Programs compare it with the version
// of Kubernetes that they install.
func (v versions) Objects() []any {
	if !v.kubeadm {
		return []any{v}
	}
	return []any{map[string]any{"clientVersion": v.info()}}
}

// info has the fields of the version API (k8s.io/apimachinery v0.37,
// pkg/version/types.go). The commit is hactl's version.
func (v versions) info() map[string]string {
	part := strings.Split(strings.TrimPrefix(v.Kubernetes, "v"), ".")
	return map[string]string{
		"major": part[0], "minor": part[1], "gitVersion": v.Kubernetes, "gitCommit": v.Version, "gitTreeState": "", "buildDate": "",
		"goVersion": runtime.Version(), "compiler": runtime.Compiler, "platform": runtime.GOOS + "/" + runtime.GOARCH,
	}
}

// Text writes one line.
func (v versions) Text(w io.Writer) (err error) {
	switch {
	case v.short && v.kubeadm:
		_, err = fmt.Fprintln(w, v.Kubernetes)
	case v.short:
		_, err = fmt.Fprintln(w, v.Version)
	case v.kubeadm:
		info := v.info()
		// Scripts cut the version out of this form of a Go value.
		_, err = fmt.Fprintf(w, "kubeadm version: &version.Info{Major:%q, Minor:%q, GitVersion:%q, GitCommit:%q, GoVersion:%q, Compiler:%q, Platform:%q}\n",
			info["major"], info["minor"], info["gitVersion"], info["gitCommit"], info["goVersion"], info["compiler"], info["platform"])
	default:
		_, err = fmt.Fprintf(w, "%s (Kubernetes %s)\n", v.Version, v.Kubernetes)
	}
	return err
}

// buildVersion is the version that the build has set, else the module's version as
// the Go toolchain recorded it.
func buildVersion() string {
	if version != "" {
		return version
	}
	info, ok := debug.ReadBuildInfo()
	if !ok || info.Main.Version == "" {
		return "(unknown)"
	}
	return info.Main.Version
}
