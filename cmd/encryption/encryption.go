// Package encryption has the commands hactl encryption.
package encryption

import (
	"github.com/spf13/cobra"

	"github.com/hactl/hactl/app/encryption"
	"github.com/hactl/hactl/cmd/cli"
	"github.com/hactl/hactl/cmd/render"
)

// New returns the commands hactl encryption.
func New(h *cli.Program) *cobra.Command {
	return cli.Group("encryption", "Encrypt Secrets at rest, and rotate the key",
		newEncryptionStatus(h),
		newEncryptionChange(h, encryption.Enable, "Encrypt the Secrets of a running cluster at rest", `
			Generate a key, give it to all API servers, and rewrite every Secret with it.
			An EncryptionConfiguration of your own is left alone.
		`),
		newEncryptionChange(h, encryption.Rotate, "Replace the key with which Secrets are encrypted", `
			Give all API servers a new key, and rewrite every Secret with it. The old key is
			dropped once the datastore holds no Secret that needs it.
		`),
		newEncryptionChange(h, encryption.Disable, "Store Secrets without encryption again", `
			Rewrite every Secret without encryption. The key is dropped once the datastore
			holds no Secret that needs it.
		`))
}

func newEncryptionStatus(h *cli.Program) *cobra.Command {
	return &cobra.Command{
		Use:   "status",
		Short: "Show with which keys the Secrets are stored",
		Long: cli.Text(`
			Count the Secrets in the datastore by their key, and compare that with the keys of
			this control plane. During a change, show its stage and the next command. The exit
			code is 1 if something needs attention.
		`),
		Example: cli.Examples(`
			hactl encryption status
		`),
		RunE: h.Runs(func(c *cobra.Command, _ []string, _ render.Renderer) (render.Result, error) {
			return encryption.Status(c.Context(), h.App)
		}),
	}
}

func newEncryptionChange(h *cli.Program, action encryption.Action, short, long string) *cobra.Command {
	var in encryption.Input
	in.Action = action
	command := "hactl encryption " + string(action)
	c := &cobra.Command{
		Use:   string(action),
		Short: short,
		Long: cli.Text(long) + "\n\n" + cli.Text(`
			This takes several stages, each of which restarts the API servers one at a time.
			The command does what it can on this control plane, then prints where to run it
			next. After an interruption, run the same command again.
		`),
		Example: cli.Examples(`
			` + command + `

			# On the control plane that is next
			` + command + ` --continue

			# With a single control plane
			` + command + ` --allow-outage
		`),
		RunE: h.Runs(func(c *cobra.Command, _ []string, r render.Renderer) (render.Result, error) {
			if in.Continue && in.Rollback {
				return nil, cli.Usage("--continue and --rollback contradict each other", "use one of them")
			}
			return encryption.Change(c.Context(), h.App, in, r.Title, r.Event)
		}),
	}
	cli.Describe(c.Flags(), cli.Vars{
		"allow-outage": &in.AllowOutage, "continue of encryption": &in.Continue, "rollback of encryption": &in.Rollback,
	})
	return c
}
