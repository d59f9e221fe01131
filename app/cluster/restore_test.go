package cluster_test

import (
	"testing"

	"github.com/hactl/hactl/app/cluster/clustertest"
	"github.com/hactl/hactl/internal/faults"
)

func TestWhichSnapshotsAreForeign(t *testing.T) {
	other := "sha256:" + clustertest.Sum("another CA")
	wipeAll := func(s *site) {
		for _, name := range planes {
			s.wipe(name)
		}
	}
	for name, c := range map[string]struct {
		before  func(*site)
		allowed bool
		code    faults.Code
		says    string
	}{
		"OtherCluster": {before: func(*site) {}, code: faults.CodeUnsafe, says: "of another cluster"},
		"Allowed":      {before: func(*site) {}, allowed: true, says: "keys-before-recovery"},
		"BeforeRotation": {before: func(s *site) {
			s.wipe("cp-1")
			s.Machines["cp-3"].RotatedCACertHashes = []string{other, s.Machines["cp-3"].CACertHash}
		}},
		"WorkersAgree": {before: wipeAll, code: faults.CodeUnsafe, says: "of another cluster"},
		"OneWorker": {before: func(s *site) {
			wipeAll(s)
			s.wipe("worker-2")
		}},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, "stacked", func(s *site) {
				s.addWorkers(2)
				s.apply().exits(0)
				for _, name := range planes {
					s.spoilMember(name)
				}
				c.before(s)
				from := withPassphrase(s.writeLocal("saved", clustertest.ArchiveOf(passphrase+"\n", other)), passphrase)
				from.OtherCluster = c.allowed
				s.recover(from).exits(c.code, c.says)
			})
		})
	}
}
