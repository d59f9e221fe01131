package etcd

import (
	"os"

	"github.com/spf13/cobra"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/etcd"
	"github.com/hactl/hactl/app/recover"
	"github.com/hactl/hactl/cmd/cli"
	"github.com/hactl/hactl/cmd/render"
)

func newSnapshotSchedule(h *cli.Program) *cobra.Command {
	c := cli.Group("schedule", "Save snapshots automatically", newSnapshotScheduleEnable(h), newSnapshotScheduleDisable(h), newSnapshotScheduleRun(h))
	c.Long = cli.Text(`
		Save snapshots with a systemd timer. Enable it on each control plane: they take
		turns, so that one of them saves a snapshot in each period, and another one does if
		that node is down. hactl status shows the latest one.
	`)
	return c
}

func newSnapshotScheduleEnable(h *cli.Program) *cobra.Command {
	s := &scheduleFlags{}
	c := &cobra.Command{
		Use:   "enable",
		Short: "Save snapshots of this node's cluster automatically",
		Long: cli.Text(`
			Write and start the timer hactl-snapshots.timer, and save the first snapshot unless
			another control plane has just done so. Old snapshots of this node are removed, and
			none is saved that would bring the disk near the kubelet's threshold for evictions.
			For every 7th snapshot of the cluster, a restore is rehearsed, as by hactl etcd
			snapshot verify; hactl status shows the result.

			Without --directory, the snapshots are on the disks of the control planes: copy them
			to a place that survives the machines. They are encrypted for the recipients' public
			keys, or with a passphrase in a file that only root can read. With --keyless, the
			timer is the one that init and join install, and --every defaults to 12h.
		`),
		Example: cli.Examples(`
			# For a key that age-keygen generated on another machine
			hactl etcd snapshot schedule enable --every 12h --recipient age1…

			# To a bucket
			hactl etcd snapshot schedule enable --recipient age1… \
			  --directory s3://backup/production --s3-credentials-file /etc/hactl/s3-credentials
		`),
		RunE: h.Runs(func(c *cobra.Command, _ []string, r render.Renderer) (render.Result, error) {
			in, err := s.input(c, h)
			if err != nil {
				return nil, err
			}
			return etcd.SnapshotSchedule(c.Context(), h.With(s.storage), in, r.Event)
		}),
	}
	s.register(c)
	cli.Describe(c.Flags(), cli.Vars{"dry-run": &s.in.DryRun})
	return c
}

func newSnapshotScheduleDisable(h *cli.Program) *cobra.Command {
	in := etcd.SnapshotScheduleInput{Disable: true}
	c := &cobra.Command{
		Use:   "disable",
		Short: "Stop saving snapshots on this node automatically",
		Long: cli.Text(`
			Remove the timer from this node, which then does not get it back by default. The
			snapshots stay, and the other control planes continue.
		`),
		Example: "  hactl etcd snapshot schedule disable",
		RunE: h.Runs(func(c *cobra.Command, _ []string, r render.Renderer) (render.Result, error) {
			return etcd.SnapshotSchedule(c.Context(), h.App, in, r.Event)
		}),
	}
	cli.Describe(c.Flags(), cli.Vars{"dry-run": &in.DryRun})
	return c
}

func newSnapshotScheduleRun(h *cli.Program) *cobra.Command {
	s := &scheduleFlags{}
	c := &cobra.Command{
		Use:   "run",
		Short: "Save a snapshot if it is this node's turn",
		Long: cli.Text(`
			Save a snapshot as the timer does: if no control plane has saved one in this period,
			and it is this node's turn. If no API server answers, each node saves its own.
		`),
		Example: "  hactl etcd snapshot schedule run --recipient age1…",
		RunE: h.Runs(func(c *cobra.Command, _ []string, r render.Renderer) (render.Result, error) {
			in, err := s.input(c, h)
			if err != nil {
				return nil, err
			}
			return etcd.SnapshotScheduleRun(c.Context(), h.With(s.storage), in, r.Event)
		}),
	}
	s.register(c)
	return c
}

// scheduleFlags say how often snapshots are saved, where, and what encrypts them.
type scheduleFlags struct {
	seal    cli.SealFlags
	storage app.S3
	in      etcd.SnapshotScheduleInput
}

func (s *scheduleFlags) register(c *cobra.Command) {
	cli.Describe(c.Flags(), cli.Vars{
		"every": &s.in.Every, "keep": &s.in.Keep, "verify-every": &s.in.VerifyEvery, "plain": &s.in.Plain, "keyless": &s.in.Keyless,
		"passphrase-file": &s.seal.PassphraseFile, "recipient": &s.seal.Recipients, "recipients-file": &s.seal.RecipientFiles,
		"directory of etcd snapshot": &s.in.Directory, "metrics-dir": &s.in.Metrics,
	})
	cli.DescribeS3(c, &s.storage)
}

func (s *scheduleFlags) input(c *cobra.Command, h *cli.Program) (in etcd.SnapshotScheduleInput, err error) {
	in = s.in
	in.Check = recover.Check
	in.Directory, in.Metrics, in.Environ = cli.Location(in.Directory), cli.Absolute(in.Metrics), os.Environ()
	given := s.seal.PassphraseFile != "" || len(s.seal.Recipients)+len(s.seal.RecipientFiles) > 0
	if in.Keyless {
		if !c.Flags().Changed("every") {
			in.Every = etcd.KeylessEvery
		}
		return in, checkKeyless(given || in.Plain, in.Directory)
	}
	if given == in.Plain || s.seal.PassphraseFile == "-" {
		return in, cli.Usage("a timer needs exactly one of --recipient or --recipients-file, --passphrase-file with a file, --keyless and --plain",
			"use the public key that age-keygen prints: --recipient age1…")
	}
	if err := s.seal.Consistent(c); err != nil || in.Plain {
		return in, err
	}
	in.PassphraseFile = cli.Absolute(s.seal.PassphraseFile)
	in.Passphrase, in.Recipients, err = s.seal.Lock(c.Context(), h)
	return in, err
}

// checkKeyless refuses what contradicts --keyless.
func checkKeyless(hasOtherChoice bool, dir string) error {
	if hasOtherChoice {
		return cli.Usage("--keyless cannot be used with --plain, --passphrase-file, --recipient or --recipients-file", "remove one of them")
	}
	if dir != etcd.SnapshotDir {
		return cli.Usage("keyless snapshots stay in "+etcd.SnapshotDir+", under names that hactl chooses",
			"for another place, use the public key that age-keygen prints: --recipient age1…")
	}
	return nil
}
