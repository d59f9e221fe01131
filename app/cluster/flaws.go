package cluster

import (
	"time"

	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/upgrade/flaws"
)

// runtimeFlaws advises of the hosts whose containerd or runc has a known flaw or no support.
func runtimeFlaws(hosts map[string]*nodeinfo.Facts) []string {
	programs := map[string]map[string]nodeinfo.Program{}
	for name, facts := range hosts {
		programs[name] = facts.Software
	}
	return flaws.OfHosts(programs, time.Now(), flaws.InFile)
}
