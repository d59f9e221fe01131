// Package token has the commands hactl token.
package token

import (
	"context"
	"errors"
	"strings"

	"github.com/spf13/cobra"

	"github.com/hactl/hactl/app/token"
	"github.com/hactl/hactl/cmd/cli"
	"github.com/hactl/hactl/cmd/render"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/workflow"
)

// New returns the commands about what other nodes join with.
func New(h *cli.Program) *cobra.Command {
	f := &cli.AccessFlags{}
	c := cli.Group("token", "Manage bootstrap tokens",
		newCreate(h, f), newList(h, f), newDelete(h, f), newGenerate(h), newShow(h, f), newRotate(h, f))
	c.Long = cli.Text(`
		Manage bootstrap tokens, with which nodes join a cluster. A token is stored as a
		Secret in namespace kube-system; its ID, the part before the dot, is not
		secret.
	`)
	f.Register(c.PersistentFlags())
	return c
}

func newGenerate(h *cli.Program) *cobra.Command {
	shared := false
	c := &cobra.Command{
		Use:   "generate",
		Short: "Generate a bootstrap token without adding it to a cluster",
		Example: cli.Examples(`
			hactl token generate

			# A secret with which all nodes of a new cluster join
			hactl token generate --shared >secret
		`),
		RunE: h.Runs(func(*cobra.Command, []string, render.Renderer) (render.Result, error) {
			if shared {
				return cli.Credential{"sharedSecret": token.NewSharedSecret().Reveal()}, nil
			}
			value, err := token.New()
			return cli.Credential{"token": value.Reveal()}, err
		}),
	}
	cli.Describe(c.Flags(), cli.Vars{"shared of token generate": &shared})
	return c
}

func newList(h *cli.Program, f *cli.AccessFlags) *cobra.Command {
	c := &cobra.Command{
		Use:   "list",
		Short: "List the bootstrap tokens of the cluster",
		Long: cli.Text(`
			List the bootstrap tokens of the cluster, sorted by ID. The list contains the
			complete tokens: anyone who sees it can join nodes.
		`),
		Example: cli.Examples(`
			hactl token list
			hactl token list -o json
		`),
		RunE: h.Runs(func(c *cobra.Command, _ []string, r render.Renderer) (render.Result, error) {
			return token.List(c.Context(), h.App, f.Access(), r.Event)
		}),
	}
	cli.Describe(c.Flags(), cli.Vars{"allow-missing-template-keys": new(bool), "show-managed-fields": new(bool)})
	return c
}

func newDelete(h *cli.Program, f *cli.AccessFlags) *cobra.Command {
	return &cobra.Command{
		Use:   "delete TOKEN-OR-ID…",
		Short: "Delete bootstrap tokens from the cluster",
		Long: cli.Text(`
			Delete bootstrap tokens from the cluster, given as IDs or complete tokens. Nodes
			that have joined are not affected. If a token does not exist, it is reported, the
			others are still deleted, and the exit code is 1.
		`),
		Example: cli.Examples(`
			hactl token delete abcdef
			hactl token delete abcdef 012345.0123456789abcdef
		`),
		ValidArgsFunction: cli.CompleteArguments(cli.AnyNumber, func(ctx context.Context) (map[string]string, error) {
			ids := map[string]string{}
			list, err := token.List(ctx, h.App, f.Access(), func(workflow.Event) {})
			if err == nil {
				for _, t := range list.Tokens {
					id, _, _ := strings.Cut(t.Token, ".")
					ids[id] = t.Description
				}
			}
			return ids, err
		}),
		Args: cli.Arguments(1, cli.AnyNumber, "at least one token", "see which there are: hactl token list"),
		RunE: h.Runs(func(c *cobra.Command, args []string, r render.Renderer) (render.Result, error) {
			typed := make([]config.Secret, len(args))
			for i, a := range args {
				typed[i] = config.Secret(a)
			}
			done, err := token.Delete(c.Context(), h.App, f.Access(), typed, r.Event)
			if err != nil && done != nil { // what was deleted before
				err = errors.Join(r.Result(done), err)
			}
			return done, err
		}),
	}
}

// named replaces the paths of problems with the flags that set them.
func named(err error, flags map[string]string) error {
	var invalid *config.InvalidError
	if !errors.As(err, &invalid) {
		return err
	}
	for i, p := range invalid.Problems {
		path, _, _ := strings.Cut(p.Path, "[")
		if flag, ok := flags[path]; ok {
			invalid.Problems[i].Path = flag
		}
	}
	return err
}
