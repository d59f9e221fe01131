package cluster_test

import (
	"strings"
	"testing"

	"github.com/hactl/hactl/app/cluster"
	"github.com/hactl/hactl/app/cluster/clustertest"
)

func (s *site) diff(o cluster.DiffOptions) outcome {
	return s.saw(cluster.Diff(s.Context(), s.input(), o))
}

func (s *site) editByHand(names ...string) {
	for _, name := range names {
		s.Machines[name].Disk[clustertest.DiffFile] = "+ --v=4\n"
	}
}

func TestDiffShowsEachChangeOnce(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.apply().exits(0)
		s.diff(cluster.DiffOptions{}).exits(0, "Nothing differs")
		s.editByHand("cp-1", "cp-3")
		o := s.diff(cluster.DiffOptions{}).exits(1, "cp-1, cp-3:\n  + --v=4", "hactl cluster diff --adopt")
		equal(s, "how often it is shown", 1, strings.Count(o.text, "--v=4"))
		s.unchanged()
		s.diff(cluster.DiffOptions{Hosts: []string{"cp-2"}}).exits(0)
		s.diff(cluster.DiffOptions{Hosts: []string{"cp-9"}}).exits(2, "no node cp-9")
	})
}

func TestDiffDoesNotCallASilentHostUnchanged(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.apply().exits(0)
		s.Machines["cp-2"].Off = true
		s.diff(cluster.DiffOptions{}).exits(1, "cp-2: not compared").lacks("Nothing differs")
	})
}

func TestDiffSettlesChangesWhereTheyAre(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.apply().exits(0)
		s.editByHand("cp-2")
		s.diff(cluster.DiffOptions{Adopt: true}).exits(0, "adopted on cp-2: kube-apiserver.yaml").ran("cp-2: diff --adopt -- kube-apiserver.yaml")
		s.neverRan("cp-1: hactl diff")

		s.editByHand("cp-1", "cp-3")
		checks := len(s.Checked)
		s.diff(cluster.DiffOptions{Drop: true}).exits(0, "reverted on cp-1, cp-3").ran("cp-1: diff --drop", "cp-3: diff --drop")
		equal(s, "the checks before, between and after", checks+3, len(s.Checked))
	})
}
