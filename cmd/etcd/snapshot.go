package etcd

import (
	"cmp"

	"github.com/spf13/cobra"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/etcd"
	"github.com/hactl/hactl/app/recover"
	"github.com/hactl/hactl/cmd/cli"
	"github.com/hactl/hactl/cmd/render"
	"github.com/hactl/hactl/config"
)

func newSnapshot(h *cli.Program) *cobra.Command {
	c := cli.Group("snapshot", "Save, verify and remove snapshots of a cluster",
		newSnapshotSave(h), newSnapshotList(h), newSnapshotInspect(h), newSnapshotVerify(h), newSnapshotGet(h), newSnapshotCopy(h),
		newSnapshotDelete(h), newSnapshotPrune(h), newSnapshotSchedule(h))
	c.Long = cli.Text(`
		Save, verify and remove snapshots. A snapshot is one file with the cluster's data,
		keys and configuration: the etcd database, certificates, the API server's encryption
		configuration, manifests and patches. Run these commands on a control plane or on
		an etcd host; from your own machine, use hactl cluster snapshot.
	`)
	return c
}

func newSnapshotSave(h *cli.Program) *cobra.Command { return NewSave(h, etcd.SnapshotSaveInput{}) }

// NewSave returns the command that saves what in says.
func NewSave(h *cli.Program, in etcd.SnapshotSaveInput) *cobra.Command {
	seal, storage := &cli.SealFlags{}, &app.S3{}
	c := &cobra.Command{
		Use:   "save [FILE]",
		Short: "Save a snapshot of this node's cluster",
		Long: cli.Text(`
			Save a snapshot of the cluster to FILE, or to a new file in --directory. Both can be
			in a bucket of an S3-compatible storage.

			The database is copied from a healthy voting member, this node's first, and
			verified. This also works without quorum. A file that exists is never replaced.

			The snapshot is encrypted in the age format (https://age-encryption.org/v1), with
			a passphrase, which is read from the terminal or a file, or for the recipients'
			public keys. Only --plain and --keyless leave it unencrypted.
		`),
		Example: cli.Examples(`
			# For a key that age-keygen generated on another machine
			hactl etcd snapshot save --recipient age1…

			# To another disk, with a passphrase
			hactl etcd snapshot save /mnt/backup/monday.snapshot --passphrase-file passphrase

			# To an AWS bucket, with the credentials in ~/.aws/credentials
			hactl etcd snapshot save --directory s3://backup/production --recipient age1…
		`),
		Args: cli.Arguments(0, 1, "at most one file"),
		RunE: h.Runs(func(c *cobra.Command, args []string, r render.Renderer) (_ render.Result, err error) {
			hasKey := seal.PassphraseFile != "" || len(seal.Recipients)+len(seal.RecipientFiles) > 0
			if in.Plain && hasKey {
				return nil, cli.Usage("--plain cannot be used with --passphrase-file, --recipient or --recipients-file", "remove one of them")
			}
			if err := seal.Consistent(c); err != nil {
				return nil, err
			}
			if len(args) > 0 {
				if c.Flags().Changed("directory") {
					return nil, cli.Usage("FILE cannot be used with --directory", "remove one of them")
				}
				in.File = cli.Location(args[0])
			}
			in.Directory = cli.Location(in.Directory)
			switch {
			case in.Keyless:
				err = checkKeyless(hasKey || in.Plain, cmp.Or(in.File, in.Directory))
			case !in.Plain:
				in.Passphrase, in.Recipients, err = seal.Lock(c.Context(), h)
			}
			if err != nil {
				return nil, err
			}
			return etcd.SnapshotSave(c.Context(), h.With(*storage), in, r.Event)
		}),
	}
	cli.Describe(c.Flags(), cli.Vars{
		"passphrase-file": &seal.PassphraseFile, "recipient": &seal.Recipients, "recipients-file": &seal.RecipientFiles, "plain": &in.Plain,
		"directory of etcd snapshot": &in.Directory, "keyless": &in.Keyless,
	})
	if !in.Datastore {
		cli.Describe(c.Flags(), cli.Vars{"own-member": &in.OwnMember})
	}
	cli.DescribeS3(c, storage)
	return c
}

func newSnapshotList(h *cli.Program) *cobra.Command {
	dir, storage := "", &app.S3{}
	c := &cobra.Command{
		Use:   "list",
		Short: "List the snapshots in a directory, the latest first",
		Example: cli.Examples(`
			hactl etcd snapshot list
			hactl etcd snapshot list --directory /mnt/backup
			hactl etcd snapshot list --directory s3://backup/production
		`),
		RunE: h.Runs(func(c *cobra.Command, _ []string, _ render.Renderer) (render.Result, error) {
			return etcd.SnapshotList(c.Context(), h.With(*storage), cli.Location(dir))
		}),
	}
	cli.Describe(c.Flags(), cli.Vars{"directory of etcd snapshot": &dir})
	cli.DescribeS3(c, storage)
	return c
}

func newSnapshotInspect(h *cli.Program) *cobra.Command {
	open, storage := &cli.OpenFlags{}, &app.S3{}
	c := &cobra.Command{
		Use:   "inspect FILE",
		Short: "Verify a snapshot and show what is in it",
		Long: cli.Text(`
			Verify a snapshot completely and show what is in it: the hash of each part, and
			whether etcd can read the database. This works on any machine. It needs as much
			space below /var/tmp as the snapshot has.
		`),
		Example: "  hactl etcd snapshot inspect monday.snapshot --identity key.txt",
		Args:    cli.Arguments(1, 1, "exactly one snapshot", "see which there are: hactl etcd snapshot list"),
		RunE: h.Runs(func(c *cobra.Command, args []string, _ render.Renderer) (render.Result, error) {
			if err := cli.OneInput(open.Files()...); err != nil {
				return nil, err
			}
			passphrase, identities, err := open.Key(c.Context(), h)
			if err != nil {
				return nil, err
			}
			return etcd.SnapshotInspect(c.Context(), h.With(*storage), cli.Location(args[0]), passphrase, identities)
		}),
	}
	open.Register(c.Flags())
	cli.DescribeS3(c, storage)
	return c
}

func newSnapshotVerify(h *cli.Program) *cobra.Command {
	open, storage := &cli.OpenFlags{}, &app.S3{}
	c := &cobra.Command{
		Use:   "verify FILE",
		Short: "Rehearse a restore of a snapshot",
		Long: cli.Text(`
			Restore a snapshot into a temporary directory and start an etcd from it, with the
			etcd binary that this machine runs. Then read every object, decrypt the encrypted
			ones with the encryption configuration in the snapshot, and check that CAs, keys
			and database belong together. The exit code is 1 if something is missing.

			This changes nothing: the etcd runs in a network namespace of its own, and nothing
			is left of it. It needs twice the space of the snapshot below /var/tmp.
		`),
		Example: "  hactl etcd snapshot verify monday.snapshot --identity key.txt",
		Args:    cli.Arguments(1, 1, "exactly one snapshot", "see which there are: hactl etcd snapshot list"),
		RunE: h.Runs(func(c *cobra.Command, args []string, r render.Renderer) (render.Result, error) {
			if err := cli.OneInput(open.Files()...); err != nil {
				return nil, err
			}
			passphrase, identities, err := open.Key(c.Context(), h)
			if err != nil {
				return nil, err
			}
			in := etcd.SnapshotVerifyInput{
				File: cli.Location(args[0]), Passphrase: passphrase, Identities: identities, Check: recover.Check,
			}
			return etcd.SnapshotVerify(c.Context(), h.With(*storage), in, r.Event)
		}),
	}
	open.Register(c.Flags())
	cli.DescribeS3(c, storage)
	return c
}

func newSnapshotCopy(h *cli.Program) *cobra.Command {
	key, storage := &cli.CopyFlags{}, &app.S3{}
	c := &cobra.Command{
		Use:   "copy FROM TO",
		Short: "Copy a snapshot to a new file, out of a bucket or into one, and check it",
		Long: cli.Text(`
			Copy a snapshot to a new file, out of a bucket or into one, and check it. An encrypted
			snapshot keeps its key. The copy of any other is encrypted with a passphrase or for
			recipients, unless you add --plain.
		`),
		Example: "  hactl etcd snapshot copy s3://backup/production/cp-1-20300102T030405Z.snapshot monday.snapshot",
		Args:    cli.Arguments(2, 2, "a snapshot and a new file"),
		RunE: h.Runs(func(c *cobra.Command, args []string, r render.Renderer) (render.Result, error) {
			if err := key.Consistent(c); err != nil {
				return nil, err
			}
			in := etcd.SnapshotCopyInput{From: cli.Location(args[0]), To: cli.Location(args[1]), Plain: key.Plain}
			in.Lock = func() (config.Secret, []string, error) { return key.Lock(c.Context(), h) }
			return etcd.SnapshotCopy(c.Context(), h.With(*storage), in, r.Event)
		}),
	}
	cli.Describe(c.Flags(), key.Vars())
	cli.DescribeS3(c, storage)
	return c
}

func newSnapshotDelete(h *cli.Program) *cobra.Command {
	storage, in := &app.S3{}, etcd.SnapshotRemoveInput{}
	c := &cobra.Command{
		Use:   "delete NAME",
		Short: "Delete a snapshot of this node's cluster",
		Long: cli.Text(`
			Delete a snapshot of this node's cluster. The last one that is not damaged is
			never deleted.
		`),
		Example: "  hactl etcd snapshot delete cp-1-20300102T030405Z.snapshot",
		Args:    cli.Arguments(1, 1, "exactly one snapshot", "see which there are: hactl etcd snapshot list"),
		RunE: h.Runs(func(c *cobra.Command, args []string, r render.Renderer) (render.Result, error) {
			in.Name, in.Directory = args[0], cli.Location(in.Directory)
			return etcd.SnapshotRemove(c.Context(), h.With(*storage), in, r.Event)
		}),
	}
	cli.Describe(c.Flags(), cli.Vars{"directory of etcd snapshot": &in.Directory, "dry-run": &in.DryRun})
	cli.DescribeS3(c, storage)
	return c
}

func newSnapshotPrune(h *cli.Program) *cobra.Command {
	storage, in := &app.S3{}, etcd.SnapshotRemoveInput{}
	c := &cobra.Command{
		Use:   "prune",
		Short: "Delete all snapshots of this node but the latest",
		Long: cli.Text(`
			Delete all snapshots that this node has saved of its cluster, except the latest
			ones. If these are damaged, the latest good one stays, too. Snapshots of other
			nodes and clusters and all other files stay.
		`),
		Example: cli.Examples(`
			# Show what would be deleted
			hactl etcd snapshot prune --keep 3 --dry-run
		`),
		RunE: h.Runs(func(c *cobra.Command, _ []string, r render.Renderer) (render.Result, error) {
			in.Directory = cli.Location(in.Directory)
			return etcd.SnapshotRemove(c.Context(), h.With(*storage), in, r.Event)
		}),
	}
	cli.Describe(c.Flags(), cli.Vars{"directory of etcd snapshot": &in.Directory, "dry-run": &in.DryRun, "keep": &in.Keep})
	cli.DescribeS3(c, storage)
	return c
}
