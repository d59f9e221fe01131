package holders

import (
	"slices"

	"github.com/hactl/hactl/internal/controlplane/survival"
	"github.com/hactl/hactl/internal/nodeinfo"
)

// Of returns the kube-vips that may serve an address, which has these spellings, as its holders. Each
// leads only to the API server of its own host.
func Of(list []nodeinfo.KubeVIP, spellings ...string) (found []survival.Holder) {
	isNamed := false
	for _, k := range list {
		if !k.MayServe(spellings[0]) {
			continue
		}
		isNamed = isNamed || slices.ContainsFunc(spellings, func(s string) bool { return slices.Contains(k.Addresses, s) })
		holder := survival.Holder{Host: k.Node, State: survival.Down, Holds: k.Holds, Servers: []string{k.Node}}
		if k.Works {
			holder.State = survival.Up
		}
		found = append(found, holder)
	}
	if len(found) > 0 && !isNamed { // they may serve another address
		found = append(found, survival.Holder{State: survival.Unsure})
	}
	return found
}
