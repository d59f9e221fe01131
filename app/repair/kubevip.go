package repair

import (
	"context"

	"github.com/hactl/hactl/internal/nodeinfo"
)

// moveAddress only warns if the address of kube-vip stays, because the repair may be what lets it move.
func (s *session) moveAddress(ctx context.Context) error {
	if s.task.Role != nodeinfo.ControlPlane {
		return nil
	}
	r, err := s.m.Restarter(ctx, s.task.CertDir, true)
	if err != nil {
		return err
	}
	return r.MoveAddress(ctx)
}
