package cluster_test

import "testing"

// Before a recovery, the operator gives the lost host's address to the control plane that remains.
func TestABorrowedAddressIsNotLostWithoutAQuorum(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.createBehind("10.0.0.11:6443")
		s.Machines["cp-1"].Off = true
		s.Machines["cp-2"].Off = true
		s.diagnose().exits(1, "belongs to cp-1", lostEndpointSteps)
		s.Borrowed = true
		s.diagnose().exits(1, "etcd has no quorum").lacks("belongs to cp-1", lostEndpointSteps)
	})
}
