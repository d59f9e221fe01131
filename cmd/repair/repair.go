// Package repair has the commands hactl node repair, node remember and node changes.
package repair

import (
	"context"
	"strings"

	"github.com/spf13/cobra"

	"github.com/hactl/hactl/app/repair"
	"github.com/hactl/hactl/cmd/cli"
	"github.com/hactl/hactl/cmd/render"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/nodeinfo"
)

// repairFlags are the flags of node repair.
type repairFlags struct {
	repair.Input
	sources       cli.SourceFlags
	config, scope string
	yes           bool
}

// New returns the command hactl node repair.
func New(h *cli.Program) *cobra.Command {
	f := &repairFlags{}
	c := &cobra.Command{
		Use:   "repair",
		Short: "Find what is damaged on this machine, and repair it",
		Long: cli.Text(`
			Examine the files, programs, services, kernel settings and state of this machine,
			and on a control plane the objects that init has created. Show the damage, ask, and
			apply the mildest remedy that works. What is replaced is moved aside, and manual
			changes that work are kept. It also repairs the nodes of kubeadm.

			The exit code is 1 if damage is left; each comes with a fix. For all hosts at once,
			and for remedies that need another host, use hactl cluster repair.
		`),
		Example: cli.Examples(`
			hactl node repair
			# Only show the damage and the remedies
			hactl node repair --dry-run
		`),
		RunE: h.Runs(func(c *cobra.Command, _ []string, r render.Renderer) (render.Result, error) {
			if err := f.read(h, r); err != nil {
				return nil, err
			}
			f.Confirm = func(ctx context.Context, found *repair.Result) error { return f.confirm(ctx, c, h, r, *found) }
			return repair.Repair(c.Context(), h.App, f.Input, r.Event)
		}),
	}
	cli.Describe(c.Flags(), cli.Vars{
		"dry-run": &f.DryRun, "yes of node repair": &f.yes, "allow-outage": &f.AllowOutage,
		"config of node repair": &f.config, "scope": &f.scope, "peer of node repair": &f.Peers, "without": &f.Without,
		"mirror": &f.sources.Mirror, "checksum-file": &f.sources.ChecksumFile, "software of node repair": &f.sources.Software,
		"keep-data of node repair": &f.KeepData, "await-pods": &f.AwaitPods, "suspect": &f.Suspects,
	})
	return c
}

func (f *repairFlags) read(h *cli.Program, r render.Renderer) (err error) {
	f.Scope = nodeinfo.Scope(f.scope)
	if err := cli.OneInput(f.config, f.sources.ChecksumFile); err != nil {
		return err
	}
	if f.Sources, err = f.sources.Read(h); err != nil || f.config == "" {
		return err
	}
	f.Config, err = h.InitFile(f.config, r)
	return err
}

func (f *repairFlags) confirm(ctx context.Context, c *cobra.Command, h *cli.Program, r render.Renderer, found repair.Result) error {
	needsYes := cli.Usage("the repair needs a confirmation, and hactl cannot ask for it", "to accept it: --yes")
	if cli.OutputFormat(c) == render.JSON {
		if f.yes {
			return nil
		}
		return needsYes
	}
	var text strings.Builder
	found.DryRun = true
	if err := found.Text(&text); err != nil {
		return err
	}
	r.Ask(text.String() + "\n")
	if f.yes {
		return nil
	}
	r.Ask("Repair this? [y/N] ")
	accepted, err := cli.Confirmed(ctx, h.Streams, needsYes)
	if err == nil && !accepted {
		return faults.CodeFailed.Fault("not confirmed; nothing was changed", nil)
	}
	return err
}

// NewRemember returns the command hactl node remember.
func NewRemember(h *cli.Program) *cobra.Command {
	var checked bool
	c := &cobra.Command{
		Use:   "remember",
		Short: "Check this machine, and record the state in which it works",
		Long: cli.Text(`
			Check that pods work on this node. If they do, record the machine, and the configuration
			files of each service and static pod that runs with them and is healthy. If something
			fails later, status shows what has changed, and repair takes edits of those files back.
			Every check that passes does the same.
		`),
		Example: "  hactl node remember",
		RunE: h.Runs(func(c *cobra.Command, _ []string, r render.Renderer) (render.Result, error) {
			if checked {
				return repair.Remember(c.Context(), h.App)
			}
			return repair.CheckAndRemember(c.Context(), h.App, r.Event)
		}),
	}
	cli.Describe(c.Flags(), cli.Vars{"checked": &checked})
	return c
}

// NewChanges returns the command hactl node changes.
func NewChanges(h *cli.Program) *cobra.Command {
	var withState bool
	c := &cobra.Command{
		Use:   "changes",
		Short: "Show what has changed on this machine since the check passed",
		Long: cli.Text(`
			Compare this machine with its record: the components' files, and its programs, kernel,
			network, name resolution, mounts and runtime. The most likely causes of a failure come
			first. It changes nothing and needs no network, so it also works on the console of a
			host that is cut off.
		`),
		Example: "  hactl node changes",
		RunE: h.Runs(func(c *cobra.Command, _ []string, _ render.Renderer) (render.Result, error) {
			r, err := repair.Changes(c.Context(), h.App)
			if !withState {
				r.State = nil
			}
			return r, err
		}),
	}
	cli.Describe(c.Flags(), cli.Vars{"state of node changes": &withState})
	return c
}
