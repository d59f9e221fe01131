package clustertest

import (
	"cmp"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/internal/addons/vxlanguard"
)

// setGuard completes flannel's settings with those of the command.
func (p *process) setGuard(have vxlanguard.Settings) {
	p.Guard = have.Completed()
	p.ServiceRangesChanged = false
	p.Guard.Routes = cmp.Or(vxlanguard.Routes(strings.Join(p.values("--route-to-pods-from"), ",")), have.Routes)
}

func (p *process) guardVariables() []corev1.EnvVar {
	return []corev1.EnvVar{
		{Name: vxlanguard.SwitchVariable, Value: p.Guard.Switch},
		{Name: vxlanguard.SendersVariable, Value: p.Guard.Senders},
		{Name: vxlanguard.RoutesVariable, Value: string(p.Guard.Routes)},
	}
}
