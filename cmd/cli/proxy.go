package cli

import (
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/hactl/hactl/app/node"
)

// downloading are the commands that use the proxy of hactl node configure. Init and join do not,
// because they would pass it on to the control plane.
var downloading = []string{"node prepare", "node update", "node repair", "node chart", "upgrade node", "etcd snapshot", "datastore dump"}

// UseHostProxy gives a command that downloads or uploads the proxy that this machine was given.
func (h *Program) UseHostProxy(c *cobra.Command) {
	_, name, _ := strings.Cut(c.CommandPath(), " ")
	if h.App != nil && slices.ContainsFunc(downloading, func(prefix string) bool { return strings.HasPrefix(name, prefix) }) {
		h.UseProxy(node.HostProxy(c.Context(), h.App))
	}
}

// UseProxy sets variables for this process and the programs that it runs. It must precede the
// first request.
func (h *Program) UseProxy(environ []string) {
	h.login = h.LoginEnviron()
	for _, variable := range environ {
		name, value, _ := strings.Cut(variable, "=")
		_ = os.Setenv(name, value) // fails only for names and values that no proxy has
	}
}

// LoginEnviron returns the environment with which the process has started.
func (h *Program) LoginEnviron() []string {
	if h.login != nil {
		return h.login
	}
	return os.Environ()
}
