// Package etcd has the commands hactl etcd.
package etcd

import (
	"context"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/etcd"
	"github.com/hactl/hactl/cmd/cli"
	"github.com/hactl/hactl/cmd/render"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/workflow"
)

// New returns the commands about etcd.
func New(h *cli.Program) *cobra.Command {
	return cli.Group("etcd", "Manage etcd on dedicated hosts, and maintain any etcd",
		newInit(h), newJoin(h), newCredentials(h), newStatus(h), newInventory(h), newRemove(h), newUpgrade(h), newMove(h),
		newMember(h), newDefrag(h), newCompact(h), newAlarm(h), newSnapshot(h))
}

// etcdHostFlags describe an etcd host.
type etcdHostFlags struct {
	in      etcd.HostInput
	address string
}

// registerHost adds the flags that identify the host.
func (f *etcdHostFlags) registerHost(s *pflag.FlagSet) {
	cli.Describe(s, cli.Vars{"advertise-address": &f.address, "cert-dir": &f.in.CertDir, "node-name of etcd": &f.in.Name})
}

// register adds all flags of init and join.
func (f *etcdHostFlags) register(s *pflag.FlagSet) {
	f.registerHost(s)
	cli.Describe(s, cli.Vars{
		"cert-extra-sans": &f.in.SANs, "cri-socket of etcd": &f.in.CRISocket, "data-dir": &f.in.DataDir,
		"dry-run": &f.in.DryRun, "ignore-preflight-errors": &f.in.Ignore,
		"image-repository of etcd": &f.in.ImageRepository, "runtime": &f.in.Runtime, "skip-phases": &f.in.Skip,
		"etcd-arg": (*cli.Repeated)(&f.in.Args),
	})
}

// input makes the use case's input.
func (f *etcdHostFlags) input() (etcd.HostInput, error) {
	p := &cli.Parser{}
	in := f.in
	in.Address, in.CRISocket = p.Address("--advertise-address", f.address), config.SocketURL(in.CRISocket)
	if len(p.Problems) > 0 {
		return in, &config.InvalidError{Problems: p.Problems}
	}
	return in, nil
}

// etcdHostRun is etcd.Init or etcd.Join.
type etcdHostRun func(context.Context, *app.App, etcd.HostInput, func(string), func(workflow.Event)) (*etcd.HostResult, error)

// runs returns the function that runs a use case, or only the given phase.
func (f *etcdHostFlags) runs(do etcdHostRun) func(h *cli.Program, only ...string) cli.Use {
	return func(h *cli.Program, only ...string) cli.Use {
		return func(c *cobra.Command, args []string, r render.Renderer) (render.Result, error) {
			in, err := f.input()
			if err != nil {
				return nil, err
			}
			in.Endpoints, in.Only = args, only
			return do(c.Context(), h.App, in, r.Title, r.Event)
		}
	}
}

// etcdPhaseFlags are the flags that all phases of an etcd host take.
var etcdPhaseFlags = []string{"advertise-address", "cert-dir", "dry-run", "node-name"}

func newInit(h *cli.Program) *cobra.Command {
	f := &etcdHostFlags{}
	run := f.runs(etcd.Init)
	c := &cobra.Command{
		Use:   "init",
		Short: "Create an etcd cluster with this host as its first member",
		Long: cli.Text(`
			Create an etcd cluster on dedicated hosts, with this host as its first member.
			Control planes use it as an external etcd. The CA is created on this host, and
			its key stays on this host.

			etcd runs as a systemd service if it is installed, otherwise as a static pod
			under a kubelet without a cluster. The phases run in order. If a run fails, run
			the same command again: it continues where it stopped.
		`) + "\nPhases:\n" + cli.PhaseList(etcd.InitPhases()),
		Example: cli.Examples(`
			hactl etcd init

			# Show what would be done
			hactl etcd init --dry-run
		`),
		RunE: h.Runs(run(h)),
	}
	f.register(c.Flags())
	c.AddCommand(cli.NewPhases(h, "etcd init", cli.Positional{}, etcd.InitPhases(), etcdPhaseFlags, f.register, run))
	return c
}

func newJoin(h *cli.Program) *cobra.Command {
	f := &etcdHostFlags{}
	run := f.runs(etcd.Join)
	c := &cobra.Command{
		Use:   "join" + etcdEndpoints.Usage,
		Short: "Join this host to an etcd cluster",
		Long: cli.Text(`
			Join this host to the etcd cluster that has a member at ENDPOINT, such as
			https://10.0.0.31:2379. First, install the certificates that hactl etcd
			credentials export --for-member creates on the first host.

			The new member starts as a learner and is promoted to a voting member when it
			is in sync. Several hosts can join at the same time; they wait for each other.
			The output says how many members can fail, before and after. If a run fails,
			run the same command again: it continues where it stopped.
		`) + "\nPhases:\n" + cli.PhaseList(etcd.JoinPhases()),
		Example: "  hactl etcd join https://10.0.0.31:2379",
		Args:    etcdEndpoints.Check,
		RunE:    h.Runs(run(h)),
	}
	f.register(c.Flags())
	c.AddCommand(cli.NewPhases(h, "etcd join", etcdEndpoints, etcd.JoinPhases(), etcdPhaseFlags, f.register, run))
	return c
}

var etcdEndpoints = cli.Positional{
	Usage: " ENDPOINT…",
	Check: cli.Arguments(1, cli.AnyNumber, "at least one member of the etcd cluster",
		"name one or several that run: hactl etcd join https://10.0.0.31:2379"),
	Example: " https://10.0.0.31:2379",
}
