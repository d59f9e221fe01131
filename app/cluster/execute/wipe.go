package execute

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/hactl/hactl/app/cluster/plan/step"
	"github.com/hactl/hactl/app/cluster/plan/view"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/phases/health"
)

// worksWithout requires that the cluster has forgotten a host, and that an API server is known to work.
func worksWithout(h spec.Host) condition {
	return func(s *health.Status) error {
		isMember := slices.ContainsFunc(s.Etcd.Members, func(m health.Member) bool { return m.Address == h.Address.String() })
		if view.Knows(s, h.Name) || h.Role == spec.Etcd && isMember {
			return errors.New("the cluster still lists " + h.Name)
		}
		works := func(server health.APIServer) bool { return server.Name != "" && server.State == health.OK }
		if !slices.ContainsFunc(s.APIServers.Items, works) {
			return errors.New("no API server is known to work")
		}
		return nil
	}
}

// wipe runs its step, and has the result of the run say what the host still has.
func (x *executor) wipe(ctx context.Context, s step.Step) error {
	out, err := x.command(ctx, s)
	if err != nil {
		return err
	}
	var result nodeinfo.Wiped
	if err := json.Unmarshal(out, &result); err != nil {
		return fmt.Errorf("read what the host has kept: %w", err)
	}
	for _, k := range result.Kept {
		step.AddCaveat(x.plan, textfile.Foreign(fmt.Sprintf("%s keeps %s: %s", s.Host, k.Path, k.Content)))
	}
	if len(result.Kept) > 0 {
		step.AddCaveat(x.plan, "before you give "+s.Host+" away, save what you need of that, and delete it there")
	}
	return nil
}
