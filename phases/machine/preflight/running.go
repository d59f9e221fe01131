package preflight

import (
	"context"
	"errors"

	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/requirements"
)

// OfRunning returns what the checks of a new node would refuse in one that has joined, as far as that
// needs no configuration. It changes nothing. Of Task it needs Host, Now and Worker; KubernetesVersion
// may be "".
func (t *Task) OfRunning(ctx context.Context) (list []*faults.Fault) {
	i := t.withDefaults().inspect(ctx, true)
	r := requirements.OfKernel(ctx, t.Host)
	found := []error{i.clock(ctx), requirements.Controllers(r.MissingControllers...)}
	for _, tool := range []string{"losetup", "mount", "cp"} {
		found = append(found, i.inPath(ctx, tool))
	}
	if !t.Worker {
		found = append(found, requirements.Memory(r))
	}
	if t.KubernetesVersion != "" {
		found = append(found, i.kubeletFits(ctx))
	}
	kubelet, err := i.kubelet()
	if err == nil && r.CgroupV1 && !t.CgroupV1Allowed && kubelet.Minor() >= 35 {
		found = append(found, requirements.CgroupV1(kubelet.String()))
	}
	for _, err := range found {
		f, failed := errors.AsType[*faults.Fault](err)
		if failed {
			list = append(list, f)
		}
	}
	return list
}
