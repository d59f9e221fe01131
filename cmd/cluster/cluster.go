// Package cluster has the commands of hactl cluster, and shows their progress on many hosts.
package cluster

import (
	"bytes"
	"context"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/hactl/hactl/app/cluster"
	"github.com/hactl/hactl/cmd/cli"
	"github.com/hactl/hactl/cmd/render"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/workflow"
)

// New returns hactl cluster.
func New(h *cli.Program) *cobra.Command {
	return cli.Group("cluster", "Manage a whole cluster from one file, over SSH",
		newNew(h), newPlan(h), newApply(h), newImport(h), newStatus(h), newCheck(h), newRepair(h), newKubeconfig(h),
		newRenew(h), newRotateCA(h), newEncryption(h), newReboot(h), newRecover(h), newReset(h),
		newSnapshot(h), newDiff(h), newLogs(h), newSSH(h), newSupport(h), newBundle(h), newExport(h))
}

// flags are those that the commands share.
type flags struct {
	cluster.Input
	format           string
	ssh              cluster.SSHOptions
	config, bundle   string
	sudoPasswordFile string
	binaries         []string
	yes              bool
	// brief says that a plan on standard output lacks its commands.
	brief bool
	// byName makes the user confirm with the cluster's name.
	byName bool
	// hasFile says that the command reads a cluster's file.
	hasFile bool
	// streams says that standard output belongs to a host, so that no progress is shown.
	streams bool
	// warn shows a warning while the use case runs.
	warn func(string)
	// flush ends the display of progress, before a question.
	flush func()
}

// register adds the flags of every command that reads the file, and the command's own.
func (f *flags) register(c *cobra.Command, own cli.Vars) *cobra.Command {
	f.registerFile(c)
	f.registerAccess(c, own)
	f.completeHostFlags(c)
	return c
}

func (f *flags) registerFile(c *cobra.Command) {
	f.hasFile = true
	cli.Describe(c.Flags(), cli.Vars{"config of cluster": &f.config})
}

func (f *flags) registerAccess(c *cobra.Command, own cli.Vars) *cobra.Command {
	cli.Describe(c.Flags(), own)
	cli.Describe(c.Flags(), cli.Vars{
		"accept-new-host-keys": &f.ssh.AcceptNewHostKeys,
		"sudo-password-file":   &f.sudoPasswordFile,
		"node-binary":          &f.binaries,
	})
	return c
}

// useCase runs with the complete input, and the arguments of the command.
type useCase func(ctx context.Context, in cluster.Input, args []string) (render.Result, error)

// runs returns the RunE of a command.
func (f *flags) runs(h *cli.Program, use useCase) func(*cobra.Command, []string) error {
	return h.Runs(func(c *cobra.Command, args []string, r render.Renderer) (_ render.Result, err error) {
		if err := f.read(c, h, r); err != nil {
			return nil, err
		}
		if f.bundle != "" {
			done, err := f.UseBundle(c.Context(), f.bundle)
			if err != nil {
				return nil, err
			}
			defer done()
		}
		f.format = cli.OutputFormat(c)
		v := newView(h.Streams, cli.OutputFormat(c))
		v.complete = f.completer(c).text
		defer v.Close()
		f.flush = v.Flush
		f.warn = func(text string) {
			v.Flush()
			cli.Warn(r, text)
		}
		notify := func(cluster.Event) {}
		if !f.streams {
			notify = v.Event
			defer context.AfterFunc(c.Context(), v.Interrupted)()
		}
		if f.Access, err = cluster.OverSSH(f.ssh, f.binaries, notify); err != nil {
			return nil, err
		}
		f.Access.Version = c.Root().Version
		f.Access.Lacks = func(flag string) bool { return c.Flags().Lookup(flag) == nil }
		answers := h.Streams
		answers.In = oneByOne(h.Streams.In)
		if !f.yes && cli.OutputFormat(c) != render.JSON {
			f.ConfirmDowngrade = func(ctx context.Context, _ *cluster.Result) error { return confirmDowngrade(ctx, answers, r) }
			f.ConfirmDataLoss = func(ctx context.Context, _ *cluster.Result) error { return confirmDataLoss(ctx, answers, r) }
			f.ConfirmTakeover = func(ctx context.Context, _ *cluster.Result) error { return confirmTakeover(ctx, answers, r) }
		}
		f.Confirm = func(ctx context.Context, plan *cluster.Result) error {
			v.Flush()
			if cli.OutputFormat(c) == render.JSON && !f.yes {
				return needsYes()
			}
			plan.Brief = isBrief(c, h.Streams.Err)
			return f.confirm(ctx, answers, r, plan)
		}
		f.brief = isBrief(c, h.Streams.Out)
		result, err := use(c.Context(), f.Input, args)
		if repair, is := result.(*cluster.RepairResult); is && err == nil {
			repair.Brief = f.brief
		}
		return result, err
	})
}

// isBrief reports whether a plan is shown without its commands: on a terminal, unless -v asks for them.
func isBrief(c *cobra.Command, to io.Writer) bool {
	file, isFile := to.(*os.File)
	return !cli.IsVerbose(c) && isFile && term.IsTerminal(int(file.Fd()))
}

// read reads the files that the flags name.
func (f *flags) read(c *cobra.Command, h *cli.Program, r render.Renderer) error {
	if err := f.chooseFile(c, r); err != nil {
		return err
	}
	if reworder, can := r.(render.Reworder); can {
		reworder.Reword(f.completer(c).text)
	}
	if err := cli.OneInput(f.config, f.sudoPasswordFile); err != nil {
		return err
	}
	if err := f.readSudoPassword(h); err != nil || f.config == "" {
		return err
	}
	data, err := h.ReadInput(f.config)
	if err != nil {
		return err
	}
	if len(bytes.TrimSpace(data)) == 0 { // as a cluster new that has failed leaves it
		return cli.Usage(cli.Name(f.config)+" is empty", "write a first file: hactl cluster new --help", "or that of a running cluster: hactl cluster import --help")
	}
	if f.Spec, err = cluster.Load(cli.Name(f.config), filepath.Dir(f.config), data); err != nil {
		return err
	}
	cli.Warn(r, f.Spec.Warnings...)
	f.ssh.User, f.ssh.ConfigFile = f.Spec.SSH.User, f.Spec.SSH.ConfigFile
	return nil
}

// chooseFile finds the file of a command without --config, and says which one that is.
func (f *flags) chooseFile(c *cobra.Command, r render.Renderer) error {
	if !f.hasFile || f.config != "" {
		return nil
	}
	if c.Flags().Changed("config") {
		return cli.Usage("--config is empty", "name a file; if a shell variable names it, check that the variable is set")
	}
	file, reason, err := findFile()
	if err != nil {
		return err
	}
	f.config = file
	taken := "using " + file + ", " + reason
	if cli.OutputFormat(c) == render.JSON {
		r.Event(workflow.Event{Phase: "config", Kind: workflow.Progress, At: time.Now(), Reason: taken})
	}
	r.Title(taken)
	return nil
}

func (f *flags) readSudoPassword(h *cli.Program) error {
	if f.sudoPasswordFile == "" {
		return nil
	}
	data, err := h.ReadInput(f.sudoPasswordFile)
	if err != nil {
		return err
	}
	password := textfile.Line(data)
	if password == "" || strings.ContainsAny(password, "\r\n") { // a second line would reach the commands
		return cli.Usage(cli.Name(f.sudoPasswordFile)+" does not have exactly one line", "write only the password into it")
	}
	f.ssh.SudoPassword = config.Secret(password)
	return nil
}
