package etcd

import (
	"context"
	"strings"

	"github.com/spf13/cobra"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/etcd"
	"github.com/hactl/hactl/cmd/cli"
	"github.com/hactl/hactl/cmd/render"
	"github.com/hactl/hactl/internal/workflow"
)

// upkeepFlags are those of the commands that maintain an etcd cluster.
type upkeepFlags struct {
	host etcdHostFlags
	in   etcd.UpkeepInput
}

// etcdUse is a use case of package etcd that maintains an etcd cluster.
type etcdUse[R render.Result] func(context.Context, *app.App, etcd.UpkeepInput, func(string), func(workflow.Event)) (R, error)

// newUpkeep completes a command that maintains an etcd cluster. An argument names a member.
func newUpkeep[R render.Result](h *cli.Program, c *cobra.Command, do etcdUse[R]) (*cobra.Command, *upkeepFlags) {
	f := &upkeepFlags{}
	c.RunE = h.Runs(func(c *cobra.Command, args []string, r render.Renderer) (_ render.Result, err error) {
		if f.in.HostInput, err = f.host.input(); err != nil {
			return nil, err
		}
		f.in.Leader = strings.Join(args, "")
		return do(c.Context(), h.App, f.in, r.Title, r.Event)
	})
	f.host.registerHost(c.Flags())
	cli.Describe(c.Flags(), cli.Vars{"dry-run": &f.host.in.DryRun})
	return c, f
}

func newDefrag(h *cli.Program) *cobra.Command {
	c, f := newUpkeep(h, &cobra.Command{
		Use:   "defrag",
		Short: "Shrink the databases of all etcd members",
		Long: cli.Text(`
			Shrink the databases of all etcd members, from any control plane or etcd host:
			discard superseded revisions, then give free space back to the file systems. If
			etcd was full and refused all writes, it then accepts them again.

			A member serves no requests while it is defragmented; on a control plane, its API
			server waits. So the members take turns, the leader last, and all must be in sync.
			Members that would shrink by less than 30% are skipped. If pausing a member would
			cost etcd its quorum, nothing is done.
		`) + "\nPhases:\n" + cli.PhaseList(etcd.DefragPhases()),
		Example: cli.Examples(`
			hactl etcd defrag

			# Show what would be gained
			hactl etcd defrag --dry-run

			# A single-member cluster is unavailable in the meantime
			hactl etcd defrag --allow-outage
		`),
	}, etcd.Defrag)
	cli.Describe(c.Flags(), cli.Vars{"allow-outage of etcd defrag": &f.in.AllowOutage, "force of etcd defrag": &f.in.Force})
	return c
}

func newCompact(h *cli.Program) *cobra.Command {
	c, _ := newUpkeep(h, &cobra.Command{
		Use:   "compact",
		Short: "Discard the superseded revisions of etcd",
		Long: cli.Text(`
			Discard the superseded revisions of all keys, and wait until their space is free
			on every member. API servers do this every five minutes, for what is older than
			that. The next writes use the free space; to give it back to the file systems,
			use hactl etcd defrag.
		`),
		Example: "  hactl etcd compact",
	}, etcd.Compact)
	return c
}

func newAlarm(h *cli.Program) *cobra.Command {
	disarm, _ := newUpkeep(h, &cobra.Command{
		Use:   "disarm",
		Short: "Make a full etcd accept writes again",
		Long: cli.Text(`
			Clear the NOSPACE alarm, which etcd raises when a database reaches its quota:
			compact, defragment every member, disarm the alarm, and check that each member
			accepts a write. Without that alarm, nothing is defragmented.

			The alarm CORRUPT is only disarmed after its member was removed.
		`) + "\nPhases:\n" + cli.PhaseList(etcd.DefragPhases()),
		Example: "  hactl etcd alarm disarm",
	}, etcd.Disarm)
	return cli.Group("alarm", "List and disarm the alarms of etcd", disarm, newList(h, &cobra.Command{
		Use: "list", Short: "List the alarms of etcd",
		Long:    "List the alarms that the members of etcd raise.\n",
		Example: "  hactl etcd alarm list",
	}, etcd.Alarms))
}

func newMember(h *cli.Program) *cobra.Command {
	move, _ := newUpkeep(h, &cobra.Command{
		Use:   "move-leader [NAME]",
		Short: "Make another member the leader of etcd",
		Long: cli.Text(`
			Transfer etcd's leadership, for example before maintenance on the current leader,
			so that no election delays writes. NAME is the name or address of the new leader;
			without it, the member with the least lag is chosen.
		`),
		Example: cli.Examples(`
			hactl etcd member move-leader

			hactl etcd member move-leader cp-2
		`),
		Args: cli.Arguments(0, 1, "at most one member", "see which there are: hactl etcd member list"),
	}, etcd.MoveLeader)
	return cli.Group("member", "List and replace the members of etcd, and choose the leader", move, newReplace(h), newList(h, &cobra.Command{
		Use: "list", Short: "List the members of etcd",
		Long:    "List the members of etcd with their IDs, roles and addresses. For their health, see\nhactl etcd status.\n",
		Example: "  hactl etcd member list",
	}, etcd.Members))
}

func newReplace(h *cli.Program) *cobra.Command {
	in := etcd.ReplaceInput{}
	c := &cobra.Command{
		Use:   "replace NAME [ENDPOINT…]",
		Short: "Replace this machine's etcd member after its data was lost",
		Long: cli.Text(`
			Replace this machine's etcd member, after its data was damaged or its disk was
			replaced: stop it, remove it from etcd, move its data aside, and join it again.
			The new member has the same name and settings, and gets its data from the others.

			Run this on the machine of the member, a control plane or an etcd host. It is
			refused if etcd would lose its quorum, and without --force if the
			member works. If a run fails, run the same command again: it continues where it
			stopped. ENDPOINT is another member, such as https://10.0.0.32:2379; it is needed
			only if this machine knows none.
		`) + "\nPhases:\n" + cli.PhaseList(etcd.ReplacePhases()),
		Example: "  hactl etcd member replace cp-2",
		Args:    cli.Arguments(1, cli.AnyNumber, "the name of this machine's member", "see which there are: hactl etcd member list"),
		RunE: h.Runs(func(c *cobra.Command, args []string, r render.Renderer) (render.Result, error) {
			in.Member, in.Endpoints = args[0], args[1:]
			return etcd.Replace(c.Context(), h.App, in, r.Title, r.Event)
		}),
	}
	cli.Describe(c.Flags(), cli.Vars{"dry-run": &in.DryRun, "force of etcd member replace": &in.Force})
	return c
}

// newList completes a command that lists something of an etcd cluster.
func newList(h *cli.Program, c *cobra.Command, do func(context.Context, *app.App, etcd.HostInput) (*etcd.MembersResult, error)) *cobra.Command {
	f := &etcdHostFlags{}
	c.RunE = h.Runs(func(c *cobra.Command, _ []string, _ render.Renderer) (render.Result, error) {
		in, err := f.input()
		if err != nil {
			return nil, err
		}
		return do(c.Context(), h.App, in)
	})
	f.registerHost(c.Flags())
	return c
}
