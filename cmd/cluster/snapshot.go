package cluster

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/hactl/hactl/app/cluster"
	"github.com/hactl/hactl/cmd/cli"
	"github.com/hactl/hactl/cmd/render"
	"github.com/hactl/hactl/config"
)

func newSnapshot(h *cli.Program) *cobra.Command {
	return cli.Group("snapshot", "Save, fetch and verify snapshots, and get objects back",
		newSnapshotSave(h), newSnapshotList(h), newSnapshotFetch(h), newSnapshotVerify(h), newSnapshotGet(h))
}

// destination returns the options for an optional argument FILE.
func destination(args []string) cluster.SaveOptions {
	if len(args) == 0 {
		return cluster.SaveOptions{Directory: cli.Absolute(".")}
	}
	return cluster.SaveOptions{File: cli.Absolute(args[0])}
}

func newSnapshotSave(h *cli.Program) *cobra.Command {
	f, seal := &flags{}, &cli.SealFlags{}
	c := &cobra.Command{
		Use:   "save [FILE]",
		Short: "Save a snapshot of the cluster on this machine",
		Long: cli.Text(`
			Save the cluster's data, keys and configuration in FILE, or in a new file in this
			directory. A control plane encrypts the snapshot, and keeps no copy. The file
			appears only once all of it has arrived and is checked. This also works without
			a quorum. hactl cluster recover --snapshot restores it.

			It is encrypted for the recipients that you name, or else for those of the
			cluster's file. Without any, hactl asks for a passphrase.
		`),
		Example: cli.Examples(`
			hactl cluster snapshot save
			hactl cluster snapshot save monday.snapshot --recipient age1…
		`),
		Args: cli.Arguments(0, 1, "at most one file"),
	}
	c.RunE = f.runs(h, func(ctx context.Context, in cluster.Input, args []string) (_ render.Result, err error) {
		if err := seal.Consistent(c, f.config, f.sudoPasswordFile); err != nil {
			return nil, err
		}
		if !seal.HasKey() {
			seal.Recipients = in.Spec.Snapshots.Recipients()
		}
		o := destination(args)
		if o.Passphrase, o.Recipients, err = seal.Lock(ctx, h); err != nil {
			return nil, err
		}
		return cluster.SaveSnapshot(ctx, in, o)
	})
	return f.register(c, cli.Vars{
		"passphrase-file": &seal.PassphraseFile, "recipient": &seal.Recipients, "recipients-file": &seal.RecipientFiles,
	})
}

func newSnapshotList(h *cli.Program) *cobra.Command {
	f := &flags{}
	return f.register(&cobra.Command{
		Use:     "list",
		Short:   "List the snapshots on the hosts and in the file's bucket, the latest first",
		Example: "  hactl cluster snapshot list",
		RunE: f.runs(h, func(ctx context.Context, in cluster.Input, _ []string) (render.Result, error) {
			return cluster.ListSnapshots(ctx, in)
		}),
	}, nil)
}

func newSnapshotFetch(h *cli.Program) *cobra.Command {
	f, key := &flags{}, &cli.CopyFlags{}
	c := &cobra.Command{
		Use:   "fetch NAME|latest [FILE]",
		Short: "Bring a snapshot from the hosts or the bucket to this machine",
		Long: cli.Text(`
			Copy a snapshot that hactl cluster snapshot list shows to FILE, or into this
			directory. The file appears only once all of it has arrived and is checked.

			An encrypted snapshot keeps its key. Any other is first encrypted on its host, for
			the recipients that you name, or else for those of the cluster's file. Without
			any, hactl asks for a passphrase. Only --plain leaves it unencrypted.
		`),
		Example: cli.Examples(`
			hactl cluster snapshot fetch latest
			hactl cluster snapshot fetch latest monday.snapshot --recipient age1…
		`),
		Args: cli.Arguments(1, 2, "a snapshot, and at most one file", "see which there are: hactl cluster snapshot list"),
	}
	c.RunE = f.runs(h, func(ctx context.Context, in cluster.Input, args []string) (render.Result, error) {
		if err := key.Consistent(c, f.config, f.sudoPasswordFile); err != nil {
			return nil, err
		}
		isKeyUnused := key.HasKey()
		if !key.HasKey() {
			key.Recipients = in.Spec.Snapshots.Recipients()
		}
		o := destination(args[1:])
		o.Plain = key.Plain
		o.Lock = func() (config.Secret, []string, error) {
			isKeyUnused = false
			f.flush()
			return key.Lock(ctx, h)
		}
		received, err := cluster.FetchSnapshot(ctx, in, args[0], o)
		if err == nil && isKeyUnused {
			f.warn("the snapshot was encrypted already, so its own key opens it, and not the one that you have named")
		}
		return received, err
	})
	return f.register(c, key.Vars())
}

func newSnapshotVerify(h *cli.Program) *cobra.Command {
	f := &flags{}
	var snapshot snapshotFlags
	return f.register(&cobra.Command{
		Use:   "verify FILE|NAME|latest",
		Short: "Rehearse a restore of a snapshot",
		Long: cli.Text(`
			Have a host restore a local file, or a snapshot that hactl cluster snapshot list
			shows, into a temporary etcd, and read every object. The cluster is not changed.
			The exit code is 1 if a restore would not bring back all of it.

			That host gets the passphrase or, with --identity, the key of this one snapshot,
			in memory. Your private key stays on this machine. To check a file without giving
			anything away, run hactl etcd snapshot inspect on this machine.
		`),
		Example: cli.Examples(`
			hactl cluster snapshot verify latest
			hactl cluster snapshot verify monday.snapshot --identity key.txt
		`),
		Args: cli.Arguments(1, 1, "exactly one snapshot", "see which there are: hactl cluster snapshot list"),
		RunE: f.runs(h, func(ctx context.Context, in cluster.Input, args []string) (render.Result, error) {
			snapshot.file = args[0]
			from, err := f.readSnapshot(ctx, h, snapshot)
			if err != nil {
				return nil, err
			}
			return cluster.VerifySnapshot(ctx, in, from)
		}),
	}, cli.Vars{"passphrase-file": &snapshot.passphraseFile, "identity": &snapshot.identity})
}
