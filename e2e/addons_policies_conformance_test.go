//go:build linux && e2e && soak

package e2e

import "testing"

// TestUpstreamPolicies runs Kubernetes' own tests of NetworkPolicies on the README's cluster, except those that need
// SCTP in the kernel.
func TestUpstreamPolicies(t *testing.T) {
	const listed = 46 // Kubernetes v1.37.1, test/e2e/network/netpol/network_policy.go
	c := startConformance(t, "upstream-policies", 1)
	c.createAsInREADME(t)
	c.keepPullsInLab(t)
	specs := c.runSuite(t, conformancePart{
		filter: "Feature: containsAny NetworkPolicy && !(Feature: containsAny SCTPConnectivity)", processes: 3,
	})
	for _, spec := range specs {
		if spec.State != "passed" {
			t.Errorf("%s: %s: %s", spec.State, spec.name(), spec.Failure.Message)
		}
	}
	if len(specs) < listed {
		t.Errorf("%d tests have run, want %d", len(specs), listed)
	}
	t.Log(c.onLaptop(t, "hactl cluster check 2>&1; hactl cluster status 2>&1"))
}
