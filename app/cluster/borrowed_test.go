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

// lendEndpoint loses cp-1, whose address is the endpoint, and gives that address to cp-2.
func (s *site) lendEndpoint() {
	s.createBehind("10.0.0.11:6443")
	s.Machines["cp-1"].Off = true
	s.Machines["cp-2"].Addresses = append(s.Machines["cp-2"].Addresses, "10.0.0.11")
}

// giveUpLender prepares the run that replaces cp-1.
func (s *site) giveUpLender() {
	s.markAbsent("cp-1")
	s.add("cp-4", "control-plane")
	s.in.Lost = []string{"cp-1"}
}

func (o outcome) keptEndpoint() {
	o.Helper()
	if !o.Leads(o.Endpoint()) {
		o.Fatalf("the endpoint is lost again; the plan had promised %v:\n%s", o.promised, o.text)
	}
}

func TestTheBorrowerOfTheEndpointDoesNotLeaveWithTheLostHost(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.lendEndpoint()
		s.giveUpLender()
		s.markAbsent("cp-2")
		s.add("cp-5", "control-plane")
		s.apply().exits(5, "cp-2: it would stop serving the endpoint").keptEndpoint()
	})
}

func TestTheBorrowerOfTheEndpointIsNotRebooted(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.lendEndpoint()
		s.giveUpLender()
		s.apply().exits(0)
		s.rebootAll().exits(5, "cp-2", "--allow-outage").keptEndpoint()
	})
}

// SSH accepts the borrower at the lost host's address once the operator has removed the old key, as status advises.
func TestABorrowerThatAnswersTwiceIsNoSplit(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.lendEndpoint()
		s.diagnose().lacks("etcd has split", "cluster recover")
		s.apply().exits(5, "the same machine", "set absent: true for that host, and name it in --lost")
	})
}

// A reinstalled host cannot join through its own address.
func TestTheReinstalledHostOfTheEndpointIsSentToTheStepsForALostOne(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.createBehind("10.0.0.11:6443")
		s.wipe("cp-1")
		s.repair().exits(5, lostEndpointSteps).lacks("set controlPlaneEndpoint")

		s.Machines["cp-1"].Off = true
		s.Machines["cp-2"].Addresses = append(s.Machines["cp-2"].Addresses, "10.0.0.11")
		s.giveUpLender()
		s.apply().exits(0)
		s.edit("10.0.0.11:6443", "balancer.example.com:6443")
		s.apply().exits(0).keptEndpoint()
	})
}
