package node

import (
	"time"

	"github.com/spf13/cobra"

	"github.com/hactl/hactl/app/node"
	"github.com/hactl/hactl/cmd/cli"
	"github.com/hactl/hactl/cmd/render"
)

func newNodeReboot(h *cli.Program) *cobra.Command {
	var in node.RebootInput
	c := &cobra.Command{
		Use:   "reboot",
		Short: "Drain this machine and reboot it",
		Long: cli.Text(`
			Drain this machine, hand its clients, leaderships and virtual address to others,
			and reboot it two seconds after the command ends. It is refused if etcd would
			lose its quorum, if no other API server is ready, or if hactl node drain would
			refuse. It also works on etcd and load balancer hosts. After the boot, run
			hactl node resume.
		`),
		Example: "  hactl node reboot --run 'apt-get -y upgrade'",
		RunE: h.Runs(func(c *cobra.Command, _ []string, r render.Renderer) (render.Result, error) {
			return node.Reboot(c.Context(), h.App, in, r.Event)
		}),
	}
	cli.Describe(c.Flags(), cli.Vars{
		"allow-outage of node reboot": &in.AllowOutage, "boot-id": &in.BootID, "drain-timeout": &in.DrainLimit,
		"run of node reboot": &in.Command, "skip-drain of node reboot": &in.SkipDrain,
		"allow-disruption": &in.Consent.AllowDisruption, "evict-unmanaged": &in.Consent.EvictUnmanaged,
		"except": &in.Consent.Exceptions,
	})
	return c
}

func newNodeResume(h *cli.Program) *cobra.Command {
	var limit time.Duration
	c := &cobra.Command{
		Use:   "resume",
		Short: "Put this machine back into service",
		Long: cli.Text(`
			Put this machine back into service after node drain, reboot or stop. It starts
			the services, waits for etcd, the API server, the load balancer and the Node,
			and lifts the cordon if hactl has set it.
		`),
		Example: "  hactl node resume",
		RunE: h.Runs(func(c *cobra.Command, _ []string, r render.Renderer) (render.Result, error) {
			return node.Resume(c.Context(), h.App, limit, r.Event)
		}),
	}
	cli.Describe(c.Flags(), cli.Vars{"timeout of node resume": &limit})
	return c
}

func newNodeStop(h *cli.Program) *cobra.Command {
	var yes bool
	var in node.StopInput
	c := &cobra.Command{
		Use:   "stop",
		Short: "Stop the control plane and etcd of this machine",
		Long: cli.Text(`
			Stop the kubelet, the control plane and etcd on this machine, so that hactl
			recover can run on another. It does not check the quorum. Data and other pods
			are left alone. hactl node resume or a reboot starts everything again.
		`),
		Example: "  hactl node stop --yes",
		RunE: h.Runs(func(c *cobra.Command, _ []string, r render.Renderer) (render.Result, error) {
			if !yes {
				return nil, cli.Usage("node stop can cost etcd its quorum", "to accept that: --yes")
			}
			return node.Stop(c.Context(), h.App, in, r.Event)
		}),
	}
	cli.Describe(c.Flags(), cli.Vars{"for-recovery": &in.ForRecovery, "yes of node stop": &yes})
	return c
}

func newNodeHold(h *cli.Program) *cobra.Command {
	var in node.HoldInput
	c := &cobra.Command{
		Use:   "hold",
		Short: "Lock out other operators (run by hactl cluster)",
		Long: cli.Text(`
			Take the lock with which runs of hactl cluster exclude each other. It is held
			until standard input ends or is silent for 30 seconds. Other commands on this
			machine are not blocked.
		`),
		Example: "  while echo; do sleep 5; done | hactl node hold --holder 'Ada, replacing disks'",
		RunE: h.Runs(func(c *cobra.Command, _ []string, r render.Renderer) (render.Result, error) {
			in.Heartbeats = h.In
			return node.Hold(c.Context(), h.App, in, cli.Lines(c, h, r))
		}),
	}
	cli.Required(c, &in.Holder, "holder")
	return c
}

func newNodeReload(h *cli.Program) *cobra.Command {
	var in node.ReloadInput
	c := &cobra.Command{
		Use:   "reload FILE...",
		Short: "Restart the components that read changed files",
		Long: cli.Text(`
			Restart those components of this machine that read a FILE, and started before it
			changed: the control plane, etcd, the kubelet or the container runtime. Clients
			and leaderships move to other machines first.

			With --from, the command also writes the files, of up to 4 MiB each. If a
			component fails with them, the previous files come back. So does the manifest of
			a static pod of your own, unless its pod keeps running and the endpoint works.
		`),
		Example: cli.Examples(`
			hactl node reload /etc/kubernetes/audit.yaml

			# Try new/etc/kubernetes/audit.yaml
			hactl node reload /etc/kubernetes/audit.yaml --from new
		`),
		Args: cli.Arguments(1, cli.AnyNumber, "at least one file"),
		RunE: h.Runs(func(c *cobra.Command, args []string, r render.Renderer) (render.Result, error) {
			for _, file := range args {
				in.Files = append(in.Files, cli.Absolute(file))
			}
			if in.From != "" {
				in.From = cli.Absolute(in.From)
			}
			return node.Reload(c.Context(), h.App, in, r.Event)
		}),
	}
	cli.Describe(c.Flags(), cli.Vars{
		"allow-outage": &in.AllowOutage, "from of node reload": &in.From, "timeout of node resume": &in.Limit,
	})
	return c
}

func newNodeAdoptKubelet(h *cli.Program) *cobra.Command {
	return &cobra.Command{
		Use:   "adopt-kubelet",
		Short: "Let hactl upgrade a kubelet that came from a package",
		Long: cli.Text(`
			Copy the kubelet to /usr/local/bin, where upgrades can replace it, and add a
			drop-in that starts the copy with the same arguments. Nothing restarts. Keep the
			package installed for its unit; its upgrades no longer affect the node.
		`),
		Example: "  hactl node adopt-kubelet",
		RunE: h.Runs(func(c *cobra.Command, _ []string, r render.Renderer) (render.Result, error) {
			return node.AdoptKubelet(c.Context(), h.App, r.Event)
		}),
	}
}
