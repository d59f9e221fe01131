package fleet

import (
	"github.com/hactl/hactl/app/cluster/advice"
)

// Answers reports whether a host has answered over SSH, even if it cannot be used. It is false until
// Connect returns.
func (f *Fleet) Answers(name string) bool {
	return f.connected && (f.byName[name] != nil || f.Silent[name] != nil && !IsSilence(f.Silent[name]))
}

// Origin returns that of the host's advice.
func (h *Host) Origin() advice.Origin {
	return advice.Origin{
		Speaker: h.Name, Untrusted: h.Role.Untrusted(), ControlPlanes: h.fleet.planes, Answers: h.fleet.Answers, Silent: h.fleet.isSilent,
		Listed: h.fleet.options.Listed, Recovers: h.fleet.options.Recovers, Lacks: h.fleet.options.Lacks, NoNode: !h.Role.IsNode(),
	}
}

func (f *Fleet) isSilent(name string) bool { return f.connected && IsSilence(f.Silent[name]) }
