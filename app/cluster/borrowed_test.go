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

// These are the steps of "The endpoint is lost" in docs/recovery.md.
func TestALostEndpointIsReplacedThroughABorrowedAddress(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.createBehind("10.0.0.11:6443")
		s.Machines["cp-1"].Off = true
		s.markAbsent("cp-1")
		s.add("cp-4", "control-plane")
		s.in.Lost = []string{"cp-1"}
		s.apply().exits(5, lostEndpointSteps)

		borrower := s.Machines["cp-2"]
		borrower.Addresses = append(borrower.Addresses, "10.0.0.11")
		s.apply().exits(0)
		s.in.Lost = nil
		s.edit("- {name: cp-1, absent: true, address: 10.0.0.11, role: control-plane}\n", "")
		s.edit("10.0.0.11:6443", "balancer.example.com:6443")
		s.apply().exits(0)

		borrower.Addresses = borrower.Addresses[:1]
		s.diagnose().exits(0)
	})
}
