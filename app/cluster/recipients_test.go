package cluster_test

import (
	"testing"

	"filippo.io/age"

	"github.com/hactl/hactl/app/cluster"
	"github.com/hactl/hactl/internal/faults"
)

func TestKeysOfTwoKindsAreRefusedBeforeAnyChange(t *testing.T) {
	const cause = "cannot be mixed with other age keys"
	identity, err := age.GenerateHybridIdentity()
	noError(t, err)
	postQuantum := identity.Recipient().String()
	simulate(t, "stacked", func(s *site) {
		s.set("Hosts", "snapshots: {recipients: ["+recipient+"]}")
		s.createAt("v1.36.5")
		s.in.Recipients = []string{postQuantum}
		s.apply().exits(faults.CodeUsage, cause).unchanged()

		s.edit(recipient, recipient+", "+postQuantum)
		_, err := cluster.Load("cluster.yaml", s.dir, []byte(s.file))
		s.saw(nil, err).exits(faults.CodeUsage, "snapshots.recipients[1]", cause)
	})
}
