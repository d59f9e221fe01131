package units

import (
	"cmp"
	"context"

	"github.com/hactl/hactl/config/cmdline"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/port/host"
)

// The services whose program is hactl.
const (
	certsService     = "hactl-certs.service"
	certsTimer       = "hactl-certs.timer"
	snapshotsService = "hactl-snapshots.service"
	updateService    = "hactl-update.service"
)

// Own is an installed service whose program is hactl.
type Own struct {
	Name string
	// Program is what its unit file runs: Program, unless the unit needs a migration.
	Program string
	// Trigger is the timer or path unit that starts it, "" if it always runs.
	Trigger string

	data []byte
}

// ListOwn returns the services of this machine that run hactl. It leaves out units that
// are masked, or whose command the user has wrapped in another one.
func ListOwn(ctx context.Context, files host.Files) ([]Own, error) {
	var list []Own
	for _, u := range knownServices() {
		data, err := nodefiles.ReadIfExists(ctx, files, Dir+u.name)
		if err != nil {
			return nil, err
		}
		if command := cmdline.OfUnit(data); len(command) > 1 && command[1] == u.verb {
			list = append(list, Own{Name: u.name, Program: command[0], Trigger: u.trigger, data: data})
		}
	}
	return list, nil
}

// knownService is a service with the first argument that it gives hactl.
type knownService struct{ name, verb, trigger string }

func knownServices() []knownService {
	return []knownService{
		{certsService, "certs", certsTimer},
		{"hactl-lb-agent.service", "lb", ""},
		{"hactl-lb-sync.service", "lb", ""},
		{"hactl-node-approver.service", "node", ""},
		{snapshotsService, "etcd", "hactl-snapshots.timer"},
		{updateService, "services", updatePath},
	}
}

// activeUnit returns the unit that is active while the service is in working order.
func (o Own) activeUnit() string { return cmp.Or(o.Trigger, o.Name) }
