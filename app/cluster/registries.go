package cluster

import (
	"maps"
	"slices"

	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/report"
)

// ignoredRegistries returns advice about the hosts whose containerd does not use hactl's settings.
func ignoredRegistries(facts map[string]*nodeinfo.Facts) (advice []string) {
	hosts := map[string][]string{}
	for _, name := range slices.Sorted(maps.Keys(facts)) {
		if why := textfile.Foreign(facts[name].IgnoredRegistries); why != "" {
			hosts[why] = append(hosts[why], name)
		}
	}
	for why, names := range hosts {
		advice = append(advice, report.Names(names, report.Most)+": "+why)
	}
	slices.Sort(advice)
	return advice[:min(len(advice), report.Most)]
}
