package plan

import (
	"encoding/json"

	"github.com/hactl/hactl/app/cluster/plan/step"
	"github.com/hactl/hactl/app/cluster/plan/view"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/report"
)

// ConfigureCommand returns the one that reads a host's settings from standard input.
func ConfigureCommand() []string { return []string{"hactl", "node", "configure", "--config", "-"} }

func (b *builder) configureHost(h spec.Host, s *nodeinfo.Settings) step.Step {
	return command(h, ConfigureCommand()...).does(step.RestartsServices).Reading(b.encoded(json.Marshal(s)))
}

// setUp returns the steps that give a new host its software and its settings.
func (b *builder) setUp(h spec.Host, cluster *config.Cluster) (steps []step.Step) {
	s, used := b.Spec.Settings(h), b.Facts(h).Files[nodeinfo.SettingsFile] != ""
	if s.Proxy != nil || used { // the downloads need the proxy, and the other settings need the software
		steps = append(steps, b.configureHost(h, &nodeinfo.Settings{Proxy: s.Proxy, Address: s.Address, CRISocket: s.CRISocket}))
	}
	steps = append(steps, b.software(h, cluster))
	if !s.Empty() {
		steps = append(steps, b.configureHost(h, s))
	}
	if due := b.outdated(h); len(due) > 0 && !b.Facts(h).Joined() { // node prepare keeps what a host has
		steps = append(steps, b.updateHost(h, due))
	}
	return steps
}

func changesOf(f *view.HostState) string {
	return textfile.Foreign(report.Names(f.Settings.Changes, report.Most))
}
