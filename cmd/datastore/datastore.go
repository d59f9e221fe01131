// Package datastore has the commands hactl datastore.
package datastore

import (
	"os"

	"github.com/spf13/cobra"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/datastore"
	"github.com/hactl/hactl/app/etcd"
	"github.com/hactl/hactl/cmd/cli"
	etcdcmd "github.com/hactl/hactl/cmd/etcd"
	"github.com/hactl/hactl/cmd/render"
)

// New returns the commands that change the datastore.
func New(h *cli.Program) *cobra.Command {
	c := cli.Group("datastore", "Copy or change the datastore of a cluster", newDatastoreDump(h), newDatastoreLoad(h), newDatastoreMigrate(h))
	c.Long = cli.Text(`
		Copy the datastore of a cluster, or replace it: an etcd, or a database that the API
		servers use through kine.
	`)
	return c
}

func newDatastoreDump(h *cli.Program) *cobra.Command {
	save := etcdcmd.NewSave(h, etcd.SnapshotSaveInput{Datastore: true})
	save.Use, save.Short = "dump [FILE]", "Save a snapshot with the content of the datastore"
	save.Long = cli.Text(`
		Save a snapshot of the cluster from any kind of datastore. A database behind kine is
		read at a single revision and converted to an etcd database.

		The file has the format of hactl etcd snapshot save, so the snapshot commands can
		list, verify and delete it. hactl recover --snapshot restores it to etcd.
	`)
	save.Example = cli.Examples(`
		# For a key that age-keygen generated on another machine
		hactl datastore dump --recipient age1…
	`)
	return save
}

func newDatastoreLoad(h *cli.Program) *cobra.Command {
	open, storage, in := &cli.OpenFlags{}, &app.S3{}, datastore.LoadInput{}
	c := &cobra.Command{
		Use:   "load FILE",
		Short: "Write the content of a snapshot into an empty datastore",
		Long: cli.Text(`
			Write the keys of a snapshot into an empty datastore, and verify them. After an
			interruption, the same command continues. A datastore with the data of a cluster is
			refused.

			For an etcd on this machine, use hactl recover --snapshot instead: it also restores
			certificates and keys, and clients notice that the data is older.
		`),
		Example: cli.Examples(`
			hactl datastore load monday.snapshot --identity key.txt --etcd-endpoints https://127.0.0.1:2379
		`),
		Args: cli.Arguments(1, 1, "exactly one snapshot", "see which there are: hactl etcd snapshot list"),
		RunE: h.Runs(func(c *cobra.Command, args []string, r render.Renderer) (_ render.Result, err error) {
			if err := cli.OneInput(open.Files()...); err != nil {
				return nil, err
			}
			in.Encrypted = open.PassphraseFile != ""
			if in.Passphrase, in.Identities, err = open.Key(c.Context(), h); err != nil {
				return nil, err
			}
			in.File = cli.Location(args[0])
			for _, file := range []*string{&in.To.CAFile, &in.To.CertFile, &in.To.KeyFile} {
				*file = cli.Absolute(*file)
			}
			return datastore.Load(c.Context(), h.With(*storage), in, r.Event)
		}),
	}
	open.Register(c.Flags())
	cli.DescribeS3(c, storage)
	cli.Describe(c.Flags(), cli.Vars{
		"etcd-endpoints of datastore": &in.To.Endpoints, "etcd-cafile of datastore": &in.To.CAFile,
		"etcd-certfile of datastore": &in.To.CertFile, "etcd-keyfile of datastore": &in.To.KeyFile,
	})
	return c
}

func newDatastoreMigrate(h *cli.Program) *cobra.Command {
	to, in := "", datastore.MigrateInput{}
	c := &cobra.Command{
		Use:   "migrate --to etcd",
		Short: "Move a cluster from a database to etcd",
		Long: cli.Text(`
			Move the only control plane of a cluster from its database behind kine to an etcd
			member on this node. Then other control planes can join.

			The API server is stopped during the copy. Objects keep their resource versions, and
			new ones are higher; open watches fail with 410 Gone, so clients relist. If the API
			server does not become ready on etcd, it is rolled back to the old database. After
			an interruption, the same command continues.
		`),
		Example: "  hactl datastore migrate --to etcd",
		RunE: h.Runs(func(c *cobra.Command, _ []string, r render.Renderer) (render.Result, error) {
			if to != "etcd" {
				return nil, cli.Usage("hactl migrates to etcd only", "hactl datastore migrate --to etcd")
			}
			in.Environ = os.Environ()
			return datastore.Migrate(c.Context(), h.App, in, r.Title, r.Event)
		}),
	}
	cli.Describe(c.Flags(), cli.Vars{"to of datastore": &to, "dry-run": &in.DryRun})
	return c
}
