package cluster_test

import "testing"

// It is the member that needs the quorum, whatever the API says about its Node.
func TestResetLeavesTheQuorumToAnUnlistedMemberWithoutANode(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.apply().exits(0)
		s.file = withoutLine(s.file, "name: cp-3,")
		delete(s.Nodes, "cp-3")
		s.reset().exits(0).neverRan("--skip-phases")
		equal(s, "the members", "cp-3", keys(s.Members))
	})
}
