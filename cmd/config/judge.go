package config

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/bootstrap"
	"github.com/hactl/hactl/app/reset"
	"github.com/hactl/hactl/app/upgrade"
	"github.com/hactl/hactl/cmd/cli"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/kubeadm"
	"github.com/hactl/hactl/internal/workflow"
)

// judge adds the warnings of the commands that would use the file to its own. It returns
// an error if one of them would refuse it, or a component would not start.
func judge(h *cli.Program, ctx context.Context, source string, docs *kubeadm.Documents) error {
	problems := skipProblems(docs)
	var warnings []config.Problem
	if docs.Init != nil {
		found := h.App.Judge(ctx, docs.Init)
		problems = slices.Concat(problems, docs.Init.Cluster.InstallProblems(), found.Problems)
		warnings = append(found.Warnings, expiredTokens(docs.Init.Tokens, h.App.Now())...)
		if !h.Kubeadm {
			warnings = append(warnings, publicTokens(docs.Init.Tokens)...)
		}
	}
	docs.Locate(problems)
	docs.Locate(warnings)
	for _, w := range warnings {
		docs.Warnings = append(docs.Warnings, w.String())
	}
	if len(problems) > 0 {
		return &kubeadm.Error{Source: source, Problems: problems}
	}
	return nil
}

// skipProblems checks skipPhases in each document against the phases of its command.
func skipProblems(docs *kubeadm.Documents) (list []config.Problem) {
	add := func(kind string, problems []config.Problem) {
		own := *docs // several kinds have the same field
		own.Kinds = []string{kind}
		own.Locate(problems)
		list = append(list, problems...)
	}
	if c := docs.Init; c != nil {
		add(kubeadm.KindInit, unskippable("skipPhases", c.SkipPhases, bootstrap.InitPhases()))
	}
	if c := docs.Join; c != nil {
		add(kubeadm.KindJoin, unskippable("skipPhases", c.SkipPhases, bootstrap.JoinPhases()))
	}
	if c := docs.Reset; c != nil {
		add(kubeadm.KindReset, unskippable("skipPhases", c.SkipPhases, reset.Phases()))
	}
	if c := docs.Upgrade; c != nil {
		add(kubeadm.KindUpgrade, unskippable("apply.skipPhases", c.Apply.SkipPhases, upgrade.UpgradeApplyPhases()))
		add(kubeadm.KindUpgrade, unskippable("node.skipPhases", c.Node.SkipPhases, upgrade.UpgradeNodePhases()))
	}
	return list
}

func unskippable[S any](field string, names []string, all []workflow.Phase[S]) (list []config.Problem) {
	for i, name := range names {
		if _, err := app.Options(all, nil, []string{name}, nil, nil); err != nil {
			x := app.Explain(err)
			list = append(list, config.Problem{
				Path: fmt.Sprintf("%s[%d]", field, i), What: x.What, Fix: strings.Join(x.Fix.Texts(), "; "),
			})
		}
	}
	return list
}

func expiredTokens(tokens []config.Token, now time.Time) (list []config.Problem) {
	for i, t := range tokens {
		if !t.Expires.IsZero() && !t.Expires.After(now) {
			list = append(list, config.Problem{
				Path: fmt.Sprintf("bootstrapTokens[%d].expires", i),
				What: "the token has already expired, so no node can join with it",
				Fix:  "set a later time, or ttl instead",
			})
		}
	}
	return list
}

func publicTokens(tokens []config.Token) (list []config.Problem) {
	for i, t := range tokens {
		if t.IsPublic() {
			list = append(list, config.Problem{
				Path: fmt.Sprintf("bootstrapTokens[%d].token", i),
				What: "the token is a published example, which the check " + config.PublicTokenCheck + " of init refuses",
				Fix:  "leave it out, so that hactl makes one",
			})
		}
	}
	return list
}
