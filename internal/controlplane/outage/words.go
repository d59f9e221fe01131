package outage

import (
	"slices"

	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/controlplane/survival"
)

// Describe says what a verdict other than Yes means while this machine does something, such as "reboots".
func Describe(v survival.Verdict, verb string) (what string, fixes []string) {
	reason := textfile.Foreign(v.Why)
	switch {
	case v.Need == survival.Quorum && v.Answer == survival.Unknown:
		return "cannot tell whether etcd needs this machine's member: " + reason, append(slices.Clone(v.Fixes), "see why: hactl etcd status")
	case v.Need == survival.Quorum:
		return "etcd would lose its quorum while a member " + verb + ": " + reason, v.Fixes
	case v.Need == survival.Endpoint && v.Answer == survival.Unknown:
		return reason + ", so clients may lose the API while this machine " + verb, v.Fixes
	}
	return reason + ", so clients cannot reach the API while this machine " + verb, v.Fixes
}
