package certs

import (
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/hactl/hactl/app/certs"
	"github.com/hactl/hactl/cmd/cli"
	"github.com/hactl/hactl/cmd/render"
)

// renewFlags are those of certs renew.
type renewFlags struct {
	config, past string
	in           certs.RenewInput
}

func newRenew(h *cli.Program) *cobra.Command {
	all := newRenewItem(h, "all", nil)
	all.Short = "Renew all certificates of this node"
	all.Long = cli.Text(`
		Renew all certificates of this control-plane node, whether or not they have
		expired. The CAs are not renewed. The kubelet's certificates are renewed only if
		the kubelet has failed to rotate them.

		New certificates keep the subject and the names of the old ones, and get the
		names, the key algorithm and the validity of the cluster's configuration. The old
		files are backed up below /etc/kubernetes/tmp; hactl certs restore rolls back to
		them. Components that read their certificate only at startup are restarted, and
		hactl checks that this node's servers present the new certificates. After an
		interruption, run the same command again.

		This also works when everything has expired and no API server answers: run it on
		each control plane, in any order.
	`) + "\nPhases:\n" + cli.PhaseList(certs.RenewPhases())
	all.Example = cli.Examples(`
		hactl certs renew all

		# Only certificates that are past 70% of their lifetime
		hactl certs renew all --past 70%

		# With an external CA
		hactl certs renew all --csr-dir /root/requests
		hactl certs renew all --from /root/requests
	`)
	c := cli.Group("renew", "Renew certificates", append(newRenewCAs(h), all)...)
	for _, name := range certs.RenewableItems() {
		c.AddCommand(newRenewItem(h, name, []string{name}))
	}
	return c
}

func newRenewItem(h *cli.Program, name string, items []string) *cobra.Command {
	f := &renewFlags{in: certs.RenewInput{Items: items}}
	c := &cobra.Command{
		Use: name, Short: "Renew " + name, Args: cobra.NoArgs,
		Long:    "Renew " + name + " on this node. For details, see hactl certs renew all --help.\n",
		Example: "  hactl certs renew " + name,
		RunE: h.Runs(func(c *cobra.Command, _ []string, r render.Renderer) (_ render.Result, err error) {
			in, err := f.input(h, r)
			if err != nil {
				return nil, err
			}
			return certs.Renew(c.Context(), h.App, in, r.Event)
		}),
	}
	cli.Describe(c.Flags(), cli.Vars{
		"config": &f.config, "cert-dir of certs": &f.in.CertDir, "kubeconfig of reset": &f.in.Kubeconfig, "dry-run": &f.in.DryRun,
		"exact": &f.in.Exact, "past": &f.past, "csr-dir": &f.in.Requests, "from": &f.in.From,
	})
	return c
}

func (f *renewFlags) input(h *cli.Program, r render.Renderer) (in certs.RenewInput, err error) {
	in = f.in
	in.CertDir, in.Kubeconfig, in.Requests, in.From = cli.Absolute(in.CertDir), cli.Absolute(in.Kubeconfig), cli.Absolute(in.Requests), cli.Absolute(in.From)
	if in.Requests != "" && in.From != "" {
		return in, cli.Usage("--csr-dir and --from exclude each other", "make the requests first, and install the signed certificates with a second command")
	}
	if f.past != "" {
		percent, err := strconv.ParseFloat(strings.TrimSuffix(f.past, "%"), 64)
		if err != nil || percent < 0 || percent > 100 {
			return in, cli.Usage("--past is not a part of the validity: "+strconv.Quote(f.past), "write it as 70%")
		}
		in.Past = percent / 100
	}
	if f.config != "" {
		in.Config, err = h.InitFile(f.config, r)
	}
	return in, err
}

func newRestore(h *cli.Program) *cobra.Command {
	in := certs.RenewInput{}
	c := &cobra.Command{
		Use:   "restore [DIRECTORY]",
		Short: "Roll back a certificate renewal",
		Long: cli.Text(`
			Restore the certificates that hactl certs renew replaced on this node, from the
			newest backup in /etc/kubernetes/tmp or from DIRECTORY. Certificates that have
			expired or that belong to another cluster are refused. The current files are
			backed up first.
		`),
		Example: "  hactl certs restore",
		Args:    cli.Arguments(0, 1, "at most one directory"),
		RunE: h.Runs(func(c *cobra.Command, args []string, r render.Renderer) (render.Result, error) {
			return certs.Restore(c.Context(), h.App, in, cli.Absolute(strings.Join(args, "")), r.Event)
		}),
	}
	cli.Describe(c.Flags(), cli.Vars{"cert-dir of certs": &in.CertDir, "dry-run": &in.DryRun})
	return c
}
