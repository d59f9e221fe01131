package cluster

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/hactl/hactl/app/cluster"
	"github.com/hactl/hactl/cmd/cli"
	"github.com/hactl/hactl/cmd/render"
	"github.com/hactl/hactl/config"
)

func newRecover(h *cli.Program) *cobra.Command {
	f := &flags{}
	var snapshot snapshotFlags
	c := &cobra.Command{
		Use:   "recover",
		Short: "Bring back a cluster that has lost its quorum or its data",
		Long: cli.Text(`
			Recover etcd from the control plane or etcd host with the latest data, reset the
			other members, and let them join again. Each silent member must be named in
			--lost, and must stay off. If a stacked etcd has no data left, name a snapshot.
			It is checked before anything changes, and must be of the cluster on the hosts.
			Their old data and keys are moved aside.

			A snapshot is a local file, a name that hactl cluster snapshot list shows, or latest.
			A stored one is never written to this machine.

			The plan says when the kept data ends; later writes are lost. If a snapshot of the
			same etcd cluster is newer, nothing is changed until you choose between the two.

			If etcd has split into several clusters, name the hosts whose data you give up in
			--lost. With --allow-data-loss, a snapshot replaces the data of a cluster that works,
			with an outage of the API. In both cases, that data is saved first.

			If a recovery is interrupted, hactl cluster status names the command that finishes
			it. Going back to a snapshot can also be abandoned with --rollback, until the
			snapshot is restored.

			Otherwise, if etcd has a quorum or can regain it, nothing is changed and the exit
			code is 5.
		`),
		Example: cli.Examples(`
			hactl cluster recover --lost cp-1,cp-2
			hactl cluster recover --snapshot saved.snapshot --identity key.txt
			hactl cluster recover --snapshot latest --allow-data-loss
			hactl cluster recover --rollback
		`),
		RunE: f.runs(h, func(ctx context.Context, in cluster.Input, _ []string) (render.Result, error) {
			from, err := f.readSnapshot(ctx, h, snapshot)
			if err != nil {
				return nil, err
			}
			return cluster.Recover(ctx, in, from)
		}),
	}
	return f.register(c, cli.Vars{
		"yes of cluster": &f.yes, "bundle": &f.bundle, "allow-downgrade": &f.AllowDowngrade,
		"skip-check of cluster": &f.SkipCheck, "lost": &f.Lost, "snapshot of cluster": &snapshot.file,
		"passphrase-file": &snapshot.passphraseFile, "identity": &snapshot.identity, "ca-cert-hash": &snapshot.pins,
		"allow-other-cluster": &snapshot.otherCluster, "allow-data-loss of cluster recover": &f.AllowDataLoss,
		"rollback of cluster recover": &f.Rollback,
	})
}

type snapshotFlags struct {
	file, passphraseFile, identity string
	pins                           []string
	otherCluster                   bool
}

// readSnapshot reads the key of a snapshot, or prepares to ask for it.
func (f *flags) readSnapshot(ctx context.Context, h *cli.Program, named snapshotFlags) (cluster.Snapshot, error) {
	s, err := named.read(ctx, h, f.config, f.sudoPasswordFile)
	if ask := s.AskPassphrase; ask != nil {
		s.AskPassphrase = func() (config.Secret, error) {
			f.flush()
			return ask()
		}
	}
	return s, err
}

// read reads the key. Others are the other files of the command.
func (f snapshotFlags) read(ctx context.Context, h *cli.Program, others ...string) (s cluster.Snapshot, err error) {
	s.File, s.Pins, s.OtherCluster = f.file, f.pins, f.otherCluster
	keyFile := f.passphraseFile
	switch {
	case f.file == "" && len(f.pins) > 0:
		return s, cli.Usage("--ca-cert-hash needs --snapshot", "leave it out to recover with the data of the hosts")
	case f.file == "" && f.otherCluster:
		return s, cli.Usage("--allow-other-cluster needs --snapshot", "leave it out to recover with the data of the hosts")
	case f.passphraseFile == "" && f.identity == "":
		s.AskPassphrase, _, err = (&cli.OpenFlags{}).Key(ctx, h)
		return s, err
	case f.file == "" || f.passphraseFile != "" && f.identity != "":
		return s, cli.Usage("the key does not go with these flags", "use --snapshot with either --passphrase-file or --identity")
	case f.identity != "":
		s.KeyFlag, keyFile = "--identity", f.identity
	default:
		s.KeyFlag = "--passphrase-file"
	}
	s.KeyFile = keyFile
	if err = cli.OneInput(append(others, keyFile)...); err == nil {
		s.Key, err = h.ReadInput(keyFile)
	}
	return s, err
}
