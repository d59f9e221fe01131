// Package recover has the command hactl recover.
package recover

import (
	"context"
	"os"

	"github.com/spf13/cobra"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/recover"
	"github.com/hactl/hactl/cmd/cli"
	"github.com/hactl/hactl/cmd/render"
	"github.com/hactl/hactl/config"
)

// New returns the command that recovers a cluster whose etcd is lost.
func New(h *cli.Program) *cobra.Command {
	in, yes, open, storage := recover.Input{}, false, &cli.OpenFlags{}, &app.S3{}
	saved := savedFlags{RestoreInput: recover.RestoreInput{Config: config.NewInit()}}
	rehearse, replaced := false, recover.Replaced{}
	c := &cobra.Command{
		Use:   "recover",
		Short: "Recover a cluster whose etcd has lost its quorum or its data",
		Long: cli.Text(`
			Recover a cluster whose etcd has lost its quorum. Run this on the control plane
			with the newest data; if another one has newer data, the command names it.

			The command shows what is wrong and what it will do, and asks for confirmation. If
			it is enough to start the kubelet, or if the other members answer again, the data
			stays as it is. Otherwise, the data of this node becomes that of a new etcd
			cluster, and the old data is kept. The machines of the other control planes must
			be off or reset: their members are removed and have to join again.

			If no control plane has data left, --snapshot restores the cluster's data,
			certificates, keys and settings on an empty machine, which may have another name
			and address. More control planes can then join. If all hosts of an external etcd
			are lost, the machine becomes the first etcd host. The phases are those of hactl
			init or hactl etcd init, plus check-cluster, install and restore-etcd.

			As long as the cluster works, nothing is changed, and the exit code is 5. After an
			interruption, run the same command again: it continues where it stopped.
		`) + "\nPhases:\n" + cli.PhaseList(recover.Phases()),
		Example: cli.Examples(`
			# Show what is wrong and what would be done
			hactl recover --dry-run

			# Recover without confirmation
			hactl recover --yes

			# Recover on an empty machine
			hactl recover --snapshot monday.snapshot --identity key.txt
			hactl recover --snapshot s3://backup/production/monday.snapshot --identity key.txt
		`),
		RunE: h.Runs(func(c *cobra.Command, _ []string, r render.Renderer) (render.Result, error) {
			if !yes {
				in.Ask = func(ctx context.Context, text string) (bool, error) {
					if cli.OutputFormat(c) == render.JSON {
						return false, recover.NeedsYes()
					}
					r.Ask(text + "Recover the cluster in this way? [y/N] ")
					return cli.Confirmed(ctx, h.Streams, recover.NeedsYes())
				}
			}
			if saved.File == "" && len(saved.Pins) > 0 {
				return nil, cli.Usage("--ca-cert-hash needs --snapshot", "leave it out to recover with the data of this node")
			}
			describesReplaced := len(replaced.CAs)+len(replaced.Stopping) > 0 || replaced.Prepared
			if describesReplaced && (!rehearse || saved.File == "") {
				return nil, cli.Usage("--replace-ca, --stopping and --prepared need --rehearse and --snapshot",
					"to see what a recovery would do: --dry-run")
			}
			if rehearse && saved.File == "" && !in.DryRun {
				return nil, cli.Usage("--rehearse needs --snapshot or --dry-run", "to see what a recovery would do: --dry-run")
			}
			isForSQL := saved.File != "" && saved.Datastore != "" && saved.Datastore != string(config.EtcdStore)
			if saved.LoadOnly && (!isForSQL || in.ForceNewCluster || rehearse) {
				return nil, cli.Usage("--load-only is for a restore into an SQL datastore", "use it with --snapshot and --datastore")
			}
			in.Rehearsal = rehearse
			for _, flag := range []string{"virtual-ip", "previous-ports"} {
				if saved.File == "" && cli.Typed(c, flag) {
					return nil, cli.Usage("--"+flag+" needs --snapshot", "leave it out to recover with the data of this node")
				}
			}
			if saved.File == "" {
				if err := checkUnchanged(c, h); err != nil {
					return nil, err
				}
				return recover.Recover(c.Context(), h.App, in, r.Title, r.Event)
			}
			saved.Input = in
			if err := saved.complete(c.Context(), h, open); err != nil {
				return nil, err
			}
			if rehearse {
				return recover.Rehearse(c.Context(), h.With(*storage), saved.RestoreInput, replaced, r.Event)
			}
			return recover.Restore(c.Context(), h.With(*storage), saved.RestoreInput, r.Title, r.Event)
		}),
	}
	cli.Describe(c.Flags(), cli.Vars{
		"dry-run": &in.DryRun, "yes of recover": &yes, "snapshot": &saved.File, "node-name": &saved.Config.Node.Name,
		"virtual-ip": &saved.virtual, "previous-ports": &saved.ports,
		"apiserver-advertise-address": &saved.address, "control-plane-endpoint of recover": &saved.endpoint,
		"ignore-preflight-errors": &saved.Config.Node.IgnorePreflight, "ca-cert-hash": &saved.Pins, "token-ttl": &saved.token.TTL,
		"datastore of recover": &saved.Datastore, "datastore-endpoint of recover": &saved.DatastoreEndpoint,
		"rehearse": &rehearse, "replace-ca": &replaced.CAs, "stopping": &replaced.Stopping,
		"force-new-cluster": &in.ForceNewCluster, "prepared": &replaced.Prepared, "load-only": &saved.LoadOnly,
	})
	open.Register(c.Flags())
	cli.DescribeS3(c, storage)
	return c
}

// checkUnchanged refuses flags on the command line that ask for what only a restore can do.
func checkUnchanged(c *cobra.Command, h *cli.Program) error {
	for _, name := range []string{"apiserver-advertise-address", "control-plane-endpoint", "node-name"} {
		if !cli.Typed(c, name) {
			continue
		}
		if err := recover.CheckUnchanged(c.Context(), h.App, name, c.Flag(name).Value.String()); err != nil {
			return err
		}
	}
	return nil
}

// savedFlags are those that need --snapshot.
type savedFlags struct {
	recover.RestoreInput
	address, endpoint, virtual, ports string
	token                             config.Token
}

// complete parses the flags and reads what opens the snapshot.
func (f *savedFlags) complete(ctx context.Context, h *cli.Program, open *cli.OpenFlags) (err error) {
	p := &cli.Parser{}
	f.Config.Local.Address = p.Address("--apiserver-advertise-address", f.address)
	f.Config.Cluster.ControlPlaneEndpoint = p.HostPort("--control-plane-endpoint", f.endpoint)
	f.Config.Cluster.PreviousPorts = p.Ports("--previous-ports", f.ports)
	if f.virtual != "" {
		lb := &config.LoadBalancer{}
		if lb.VirtualIP, lb.Bits, err = config.ParseVirtualIP(f.virtual); err != nil {
			p.Add("--virtual-ip", err.Error(), "")
		}
		f.Config.Cluster.LoadBalancer = lb
	}
	if len(p.Problems) > 0 {
		return &config.InvalidError{Problems: p.Problems}
	}
	if err := cli.OneInput(open.Files()...); err != nil {
		return err
	}
	f.Config.Tokens = []config.Token{f.token}
	f.File, f.Environ = cli.Location(f.File), os.Environ()
	f.Encrypted = open.PassphraseFile != ""
	f.Passphrase, f.Identities, err = open.Key(ctx, h)
	return err
}
