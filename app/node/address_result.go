package node

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/etcd/etcdmember"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/report"
	"github.com/hactl/hactl/phases/node/readdress"
	"github.com/hactl/hactl/templates/staticpod"
)

// AddressResult is the result of SetAddress.
type AddressResult struct {
	Node string `json:"node"`
	From string `json:"from,omitempty"`
	To   string `json:"to"`
	// Files and ConfigMaps were changed. Backup is the directory with their previous content.
	Files      []string `json:"files,omitempty"`
	ConfigMaps []string `json:"configMaps,omitempty"`
	Backup     string   `json:"backup,omitempty"`
	// Leftovers still name the old address, and are not hactl's to change.
	Leftovers []string `json:"leftovers,omitempty"`
	// Next is what other machines need.
	Next   []string       `json:"next,omitempty"`
	DryRun *report.DryRun `json:"dryRun,omitempty"`
}

func addressResult(ctx context.Context, m *app.Machine, t *readdress.Task) *AddressResult {
	c := t.Change
	r := &AddressResult{Node: t.Name, To: t.To.String(), Files: c.Files, ConfigMaps: c.ConfigMaps, Backup: c.Backup, DryRun: m.Report()}
	if len(c.Moves) > 0 {
		r.From, r.Leftovers = "the old addresses", t.Leftovers(ctx)
		return r
	}
	if len(c.Old) == 0 {
		return r
	}
	r.From, r.Leftovers = c.Old[0].String(), t.Leftovers(ctx)
	if r.DryRun != nil && len(c.Files) > 0 {
		r.DryRun.Machine = append(r.DryRun.Machine,
			report.MachineChange{Action: "restart", Target: config.KubeletUnit},
			report.MachineChange{Action: "restart", Target: "static pods that use these files, and DaemonSet pods on the host network"})
	}
	if !c.ControlPlane {
		return r
	}
	wasEndpoint := slices.Contains(c.Files, nodefiles.Conf("admin.conf"))
	if wasEndpoint || len(c.ConfigMaps) > 0 {
		r.Next = append(r.Next, "on every other node: hactl node set-address "+r.To+" --from "+r.From,
			"in copies of admin.conf and other kubeconfigs: replace "+r.From+" with "+r.To)
	}
	r.Next = append(r.Next, "in load balancers that do not follow the cluster, firewalls and the DNS: replace "+r.From+" with "+r.To)
	if r.DryRun == nil {
		return r
	}
	// The cluster may be down until the real run, so a dry run does not ask it.
	if slices.Contains(c.Files, staticpod.Path(config.ManifestsDir, etcdmember.PodName)) {
		r.DryRun.Objects = append(r.DryRun.Objects, report.ObjectChange{Verb: "update", Kind: "etcd member", Name: t.Name})
	}
	for _, name := range readdress.ConfigMaps() {
		o := report.ObjectChange{Verb: "update", Kind: "ConfigMap", Diff: "[only if it names " + r.From + "]\n"}
		o.Namespace, o.Name, _ = strings.Cut(name, "/")
		r.DryRun.Objects = append(r.DryRun.Objects, o)
	}
	return r
}

// Text writes the result for people.
func (r *AddressResult) Text(w io.Writer) error {
	p := report.To(w)
	section := func(title string, lines []string) {
		if len(lines) > 0 {
			p.Line("")
			p.Line("%s", title)
		}
		for _, line := range lines {
			p.Line("  %s", line)
		}
	}
	switch {
	case r.DryRun != nil:
		r.DryRun.Print(p)
	case len(r.Files) == 0:
		p.Line("")
		p.Line("Nothing was changed: the files of %s do not name %s.", r.Node, cmp.Or(r.From, "a lost address"))
	default:
		section(fmt.Sprintf("%s now uses %s instead of %s, in:", r.Node, r.To, r.From), r.Files)
		section("So do these ConfigMaps:", r.ConfigMaps)
		section("The previous content, which includes credentials, is in:", []string{r.Backup})
	}
	section("These still name "+r.From+"; correct them yourself:", r.Leftovers)
	section("Next:", r.Next)
	return p.Err
}
