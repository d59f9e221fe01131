package cluster

import (
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/hactl/hactl/app/cluster"
	"github.com/hactl/hactl/cmd/cli"
	"github.com/hactl/hactl/cmd/render"
	"github.com/hactl/hactl/internal/faults"
)

// Streamed is the result of a command that has written its output already.
type Streamed struct {
	ExitCode faults.Code `json:"exitCode"`
}

func (Streamed) Text(io.Writer) error { return nil }
func (s Streamed) Code() faults.Code  { return s.ExitCode }

func newSSH(h *cli.Program) *cobra.Command {
	f := &flags{streams: true}
	c := &cobra.Command{
		Use:   "ssh HOST [-- COMMAND...]",
		Short: "Log in to a host, or run a command there",
		Long: cli.Text(`
			Log in to a host with the file's user and SSH settings. With COMMAND, run that
			there as root instead, and end with its exit code. On a control plane, kubectl
			has the administrator's kubeconfig. A command in quotes is a shell script.

			HOST is a name or an address from the file, or a role: then the command runs on
			the first such host that answers.
		`),
		Example: cli.Examples(`
			hactl cluster ssh cp-1
			hactl cluster ssh control-plane -- kubectl get nodes
			hactl cluster ssh worker-1 'df -h | grep /var'
		`),
		Args: cli.Arguments(1, cli.AnyNumber, "a host"),
		ValidArgsFunction: func(c *cobra.Command, args []string, typed string) ([]string, cobra.ShellCompDirective) {
			if len(args) > 0 {
				return nil, cobra.ShellCompDirectiveNoFileComp
			}
			return f.completeHosts(c, args, typed)
		},
		RunE: f.runs(h, func(ctx context.Context, in cluster.Input, args []string) (render.Result, error) {
			s := cluster.Streams{In: h.In, Out: h.Out, Err: h.Err}
			if len(args) == 1 {
				code, err := cluster.LogIn(in.Spec, f.ssh, args[0], s)
				return Streamed{faults.Code(code)}, err
			}
			out, errOut := forTerminal(h.Out), forTerminal(h.Err)
			defer out.Close()
			defer errOut.Close()
			s.Out, s.Err = out, errOut
			code, err := cluster.RunOn(ctx, in, args[0], args[1:], s)
			return Streamed{faults.Code(code)}, err
		}),
	}
	c.SetFlagErrorFunc(func(c *cobra.Command, err error) error {
		return cli.Usage(err.Error(), "put -- before the command, as in: hactl cluster ssh cp-1 -- ls -l", cli.SeeHelp(c))
	})
	return f.register(c, nil)
}

// forTerminal returns a writer with which a host cannot control a terminal. A file or a pipe gets every byte.
func forTerminal(w io.Writer) io.WriteCloser {
	columns, _ := terminalSize(w)
	return render.NewVisibleWriter(w, columns > 0)
}

// Log has the lines of a log.
type Log struct {
	Lines []string `json:"lines"`
}

func (Log) Text(io.Writer) error { return nil }

func newLogs(h *cli.Program) *cobra.Command {
	f := &flags{streams: true}
	var o cluster.LogOptions
	c := &cobra.Command{
		Use:   "logs HOST COMPONENT",
		Short: "Show the log of a component on a host",
		Long: cli.Text(`
			Show the end of a component's log. It comes from the host's files and journal, so
			this works while the API or the container runtime is down. After a restart, the
			lines of the previous container come first.
		`) + "\nComponents: " + strings.Join(cluster.Components(nil, ""), ", ") + ".\n",
		Example: cli.Examples(`
			hactl cluster logs cp-2 etcd
			hactl cluster logs worker-1 kubelet --follow
		`),
		Args: cli.Arguments(2, 2, "a host and a component"),
		ValidArgsFunction: func(c *cobra.Command, args []string, typed string) ([]string, cobra.ShellCompDirective) {
			switch len(args) {
			case 0:
				return f.completeHosts(c, args, typed)
			case 1:
				return cluster.Components(f.specForCompletion(), args[0]), cobra.ShellCompDirectiveNoFileComp
			}
			return nil, cobra.ShellCompDirectiveNoFileComp
		},
	}
	c.RunE = f.runs(h, func(ctx context.Context, in cluster.Input, args []string) (render.Result, error) {
		o.Host, o.Component = args[0], args[1]
		r := &Log{}
		show := func(line string) { fmt.Fprintln(h.Out, render.Visible(line)) }
		if cli.OutputFormat(c) != render.Text {
			if o.Follow {
				return nil, cli.Usage("--follow has only text as its output", "leave out one of --follow and --output")
			}
			show = func(line string) { r.Lines = append(r.Lines, line) }
		}
		return r, cluster.Logs(ctx, in, o, show)
	})
	return f.register(c, cli.Vars{"lines": &o.Lines, "follow": &o.Follow})
}
