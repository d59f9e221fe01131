package main

import (
	"regexp"
	"slices"
	"strings"
	"testing"
)

var evidence = regexp.MustCompile(`(Lab|No pass): ([a-z0-9, -]*[a-z0-9])`)

func TestSupportMatrixCallsLabOnlyWhatHasPassed(t *testing.T) {
	t.Chdir("../../..")
	passes, err := readPasses()
	if err != nil {
		t.Fatal(err)
	}
	shards, err := readShards()
	if err != nil {
		t.Fatal(err)
	}
	claims := evidence.FindAllStringSubmatch(read(t, "e2e/COVERAGE.md"), -1)
	if len(claims) == 0 {
		t.Fatal("the page names no tests")
	}
	for _, claim := range claims {
		for name := range strings.SplitSeq(claim[2], ", ") {
			_, passed := passes[name]
			switch {
			case name == "e2e":
			case !slices.ContainsFunc(shards, func(s shard) bool { return s.name == name }):
				t.Errorf("there is no shard %s", name)
			case claim[1] == "Lab" && !passed:
				t.Errorf("%s has no recorded pass", name)
			}
		}
	}
}
