package token

import (
	"cmp"
	"slices"

	"github.com/spf13/cobra"

	"github.com/hactl/hactl/app/token"
	"github.com/hactl/hactl/cmd/cli"
	"github.com/hactl/hactl/cmd/render"
	"github.com/hactl/hactl/config"
)

// createFlags are the flags of token create, named as in kubeadm.
type createFlags struct {
	*cli.AccessFlags

	token                      config.Token
	config, certificateKeyFile string
	certificateKey             config.Secret
	printJoin, controlPlane    bool
	ignore                     []string
}

func newCreate(h *cli.Program, access *cli.AccessFlags) *cobra.Command {
	f := &createFlags{AccessFlags: access}
	c := &cobra.Command{
		Use:   "create [TOKEN]",
		Short: "Create a bootstrap token in the cluster",
		Long: cli.Text(`
			Create a bootstrap token in the cluster and print it. Your own TOKEN must have
			the form [a-z0-9]{6}.[a-z0-9]{16}; - reads it from standard input, so that it is
			not visible in the process list.

			With --print-join-command, print the command that joins a worker or, with a
			certificate key, a control plane whose certificates are already uploaded.
			With --control-plane, upload the certificates of this node with a new key, and
			print the complete command that joins a control plane.
		`),
		Example: cli.Examples(`
			# Create a token for one day and print the command for workers
			hactl token create --print-join-command

			# Print the command for a control plane, on a control-plane node
			hactl token create --control-plane

			# Create a token that never expires
			hactl token create --ttl 0 --description "for the image builder"
		`),
		Args: cli.Arguments(0, 1, "at most one token"),
		RunE: h.Runs(func(c *cobra.Command, args []string, r render.Renderer) (render.Result, error) {
			in, err := f.input(c, h, r, args)
			if err != nil {
				return nil, err
			}
			result, err := token.Create(c.Context(), h.App, in, r.Event)
			if err == nil && result.DryRun == nil {
				if result.Expires != nil {
					h.NoteExpiry("The token", *result.Expires, "hactl token create")
				}
				if result.CertificatesExpire != nil {
					h.NoteExpiry("The certificate key", *result.CertificatesExpire, "hactl token create --control-plane")
				}
			}
			return result, named(err, map[string]string{
				"token.token": "the token", "token.ttl": "--ttl", "token.usages": "--usages", "token.groups": "--groups",
			})
		}),
	}
	cli.Describe(c.Flags(), cli.Vars{
		"certificate-key of token create":      &f.certificateKey,
		"certificate-key-file of token create": &f.certificateKeyFile, "config of token create": &f.config,
		"control-plane of token create": &f.controlPlane, "description": &f.token.Description,
		"groups": &f.token.Groups, "print-join-command": &f.printJoin, "ttl": &f.token.TTL, "usages": &f.token.Usages,
		"ignore-preflight-errors of token create": &f.ignore,
	})
	return c
}

func (f *createFlags) input(c *cobra.Command, h *cli.Program, r render.Renderer, args []string) (in token.Input, err error) {
	in = token.Input{Access: f.Access(), Join: f.kind(), CertificateKey: f.certificateKey, Ignore: f.ignore}
	if err := h.SecretFlag(c.Flags(), "certificate-key-file", &in.CertificateKey); err != nil {
		return in, err
	}
	if err := f.together(c, args, r); err != nil {
		return in, err
	}
	if f.config != "" {
		file, err := h.InitFile(f.config, r)
		if err != nil {
			return in, err
		}
		in.Tokens = file.Tokens
		if len(in.Ignore) == 0 {
			in.Ignore = file.Node.IgnorePreflight
		}
		if in.Join == token.UploadedJoin {
			in.CertificateKey = cmp.Or(in.CertificateKey, file.CertificateKey)
		}
		return in, nil
	}
	t := f.token
	if !c.Flags().Changed("groups") && !slices.Contains(t.Usages, "authentication") {
		t.Groups = nil // groups only matter with authentication
	}
	if len(args) > 0 {
		t.Value, err = cli.TypedSecret(args[0], h)
	}
	in.Tokens = []config.Token{t}
	return in, err
}

func (f *createFlags) kind() token.JoinKind {
	switch {
	case f.controlPlane:
		return token.UploadedJoin
	case f.printJoin && f.givesKey():
		return token.ControlPlaneJoin
	case f.printJoin:
		return token.WorkerJoin
	}
	return token.NoJoin
}

func (f *createFlags) givesKey() bool { return f.certificateKey != "" || f.certificateKeyFile != "" }

// together refuses flags that contradict each other.
func (f *createFlags) together(c *cobra.Command, args []string, r render.Renderer) error {
	if f.config != "" {
		unused, err := cli.RefuseWithConfig(c.Flags(), "control-plane")
		if err != nil {
			return err
		}
		cli.Warn(r, unused...)
	}
	switch {
	case f.config != "" && len(args) > 0:
		return cli.Usage("a token cannot be given together with --config, which has its own", "set it in the file: bootstrapTokens, or leave --config out")
	case f.certificateKey != "" && f.certificateKeyFile != "":
		return cli.Usage("--certificate-key and --certificate-key-file cannot be used together", "leave out --certificate-key")
	case f.givesKey() && f.kind() == token.NoJoin:
		return cli.Usage("a certificate key has no effect without a join command", "add --print-join-command or --control-plane")
	case len(f.token.Usages) == 0:
		return cli.Usage("--usages is empty, but a token without usages cannot be used", "use signing, authentication")
	}
	return cli.OneInput(append(args, f.config, f.certificateKeyFile)...)
}
