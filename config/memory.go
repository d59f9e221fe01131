package config

import "k8s.io/apimachinery/pkg/api/resource"

// PodMemory has the memory requests of the static pods, as quantities such as "512Mi". "" leaves a pod's default.
type PodMemory struct {
	APIServer, Etcd, ControllerManager, Scheduler string
}

// The bounds of a request, in bytes. Others come from a wrong unit, such as 512m.
const (
	minMemoryRequest = 1 << 20
	maxMemoryRequest = 1 << 40
)

func (v *validator) memoryRequests(m PodMemory) {
	for _, r := range []struct{ field, text string }{
		{"apiServer", m.APIServer}, {"etcd", m.Etcd}, {"controllerManager", m.ControllerManager}, {"scheduler", m.Scheduler},
	} {
		if r.text != "" && !isMemoryRequest(r.text) {
			v.add("memoryRequests."+r.field, "write an amount such as 512Mi or 2Gi", "%.40q is not from 1Mi to 1Ti", r.text)
		}
	}
}

// memoryShape excludes exponents, for which a quantity can take any time to parse.
var memoryShape = expression(`^[0-9]{1,13}(\.[0-9]{1,3})?([KMGT]i|[kMGT])?$`)

func isMemoryRequest(text string) bool {
	if !memoryShape().MatchString(text) {
		return false
	}
	amount, err := resource.ParseQuantity(text)
	return err == nil && amount.CmpInt64(minMemoryRequest) >= 0 && amount.CmpInt64(maxMemoryRequest) <= 0
}
