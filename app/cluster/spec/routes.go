package spec

import (
	"fmt"
	"net/netip"

	"github.com/hactl/hactl/internal/addons/vxlanguard"
)

// readRoutes needs the pod network.
func (l *loader) readRoutes(entries []string) {
	const field = "routeToPodsFrom"
	if entries == nil {
		return
	}
	if l.PodNetwork == "" {
		l.problem(field, "remove it", "is only for the flannel that hactl installs: podNetwork: flannel")
	}
	var sources []netip.Prefix
	for i, text := range limited(l, field, entries) {
		source, err := vxlanguard.ParseSource(text)
		if err != nil {
			l.problem(fmt.Sprintf("%s[%d]", field, i), "", "%v", err)
			continue
		}
		sources = append(sources, source)
	}
	l.Routes = vxlanguard.RoutesFrom(sources)
}
