package cli

import (
	"github.com/spf13/cobra"

	"github.com/hactl/hactl/cmd/render"
	"github.com/hactl/hactl/internal/faults"
)

// ObjectsHelp is the part of the help that the commands which get objects out of a snapshot share.
const ObjectsHelp = `Name kinds or KIND/NAME as for kubectl get. With only --namespace, you get that
namespace and all that is in it; without --namespace, all namespaces count.

Standard output has only YAML, with decrypted Secrets, in an order that can be
created, and without what servers set. If it is a file, only you can read it
afterwards. Events, finished Jobs and Pods, and what a controller makes again are
left out, unless you name them as KIND/NAME. The data of volumes does not come back.

The exit code is 1 if an object cannot be decoded completely, or nothing matches.`

// PrintsObjects prepares a command whose text is YAML with Secrets. Users of kubectl add --output yaml by habit, and
// must get the same.
func (h *Program) PrintsObjects(c *cobra.Command) {
	c.PreRunE = func(c *cobra.Command, _ []string) error {
		if Typed(c, "namespace") && c.Flag("namespace").Value.String() == "" {
			return Usage("--namespace is empty", "name one; if a shell variable names it, check that the variable is set")
		}
		if OutputFormat(c) == render.YAML {
			if err := c.Flags().Set("output", render.Text); err != nil {
				return err
			}
		}
		if err := h.makeOutputPrivate(); err != nil {
			return faults.CodeUnsafe.Fault("standard output goes to a file that other users may read, and would get Secrets", err,
				"write to a file of your own, or into a pipe")
		}
		return nil
	}
}
