package token

import (
	"context"
	"slices"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/faults"
)

// Secrecy returns the check that refuses a token which everyone knows.
func Secrecy(tokens []config.Token) faults.Check {
	return faults.Check{Name: config.PublicTokenCheck, Run: func(context.Context) error {
		i := slices.IndexFunc(tokens, config.Token.IsPublic)
		if i < 0 {
			return nil
		}
		what := "the bootstrap token " + ID(tokens[i].Value) + " is a published example, with which anyone could join a node"
		return faults.CodePreflight.Fault(what, nil,
			"leave the token out, so that hactl makes one", "or make your own: hactl token generate")
	}}
}
