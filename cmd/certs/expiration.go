package certs

import (
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/hactl/hactl/app/certs"
	"github.com/hactl/hactl/cmd/cli"
	"github.com/hactl/hactl/cmd/render"
)

func newExpiration(h *cli.Program) *cobra.Command {
	var file, within string
	in := certs.ExpirationInput{}
	c := &cobra.Command{
		Use:   "check-expiration",
		Short: "Show when certificates expire",
		Long: cli.Text(`
			Show when certificates expire: first kubeadm's tables, then the certificates of the
			kubelet and the load balancer, then those that the servers on all nodes present.
			Problems are listed too: missing SANs, a certificate that expires after its CA,
			or a server that does not use the certificate on disk.

			The command works without an API server and after everything has expired. The
			configuration is read from the cluster, or else from the files of this node. A
			server that does not answer within three seconds has no date.

			The exit code is 0, even for expired certificates. With --within, it is 1 if
			a certificate expires within this time or has expired, or if one that this
			node needs is missing or cannot be read.
		`),
		Example: cli.Examples(`
			hactl certs check-expiration

			# For monitoring: fails if a certificate expires within 30 days
			hactl certs check-expiration --within 30d -o json
		`),
		RunE: h.Runs(func(c *cobra.Command, _ []string, r render.Renderer) (_ render.Result, err error) {
			in := in
			in.CertDir, in.Kubeconfig = cli.Absolute(in.CertDir), cli.Absolute(in.Kubeconfig)
			if within != "" {
				d, err := parseSpan(within)
				if err != nil || d < 0 {
					return nil, cli.Usage("--within is not a length of time: "+strconv.Quote(within), "write it as 30d or 12h")
				}
				in.Within = &d
			}
			if file != "" {
				if in.Config, err = h.InitFile(file, r); err != nil {
					return nil, err
				}
			}
			return certs.Expiration(c.Context(), h.App, in)
		}),
	}
	cli.Describe(c.Flags(), cli.Vars{
		"config": &file, "cert-dir of certs": &in.CertDir, "local": &in.Local, "within": &within,
		"allow-missing-template-keys": new(bool), "show-managed-fields": new(bool),
	})
	cli.NodeKubeconfig(c, &in.Kubeconfig)
	return c
}

// parseSpan parses a length of time. In addition to the units of time.ParseDuration,
// it may begin with days.
func parseSpan(s string) (time.Duration, error) {
	number, rest, ok := strings.Cut(s, "d")
	if !ok {
		return time.ParseDuration(s)
	}
	days, err := strconv.ParseUint(number, 10, 16)
	if err != nil || rest == "" {
		return time.Duration(days) * 24 * time.Hour, err
	}
	d, err := time.ParseDuration(rest)
	return time.Duration(days)*24*time.Hour + d, err
}
