//go:build linux && e2e

package e2e

import (
	"github.com/hactl/hactl/e2e/load"
	"github.com/hactl/hactl/e2e/nodes"
	"github.com/hactl/hactl/internal/testing/lifetest"
)

// lifeLab is a cluster with an application, a local volume and the lab's operator, which goes through a life.
type lifeLab struct {
	*fleetLab
	life lifetest.Life
	site lifetest.Site
	// charts is the directory of packCharts, and helm its program if the mirror lacks that.
	charts, helm string

	// now is the cluster after the last step, and settings are those of its processes.
	now      lifetest.Cluster
	settings map[string]processSettings
	clients  *load.Load
	ledger   load.Ledger
}

func (l *lifeLab) plane() *nodes.Node { return l.hosts(lifetest.ControlPlane)[0] }
