package main

import (
	"regexp"
	"strings"
	"testing"
)

// shardsCell is the second cell of a table's row, if it is a list of names.
var shardsCell = regexp.MustCompile(`(?m)^\| [^|]+ \| ([a-z][a-z0-9, -]*) \|`)

func TestCoverageNamesOnlyShardsThatHavePassed(t *testing.T) {
	t.Chdir("../../..")
	passes, err := readPasses()
	if err != nil {
		t.Fatal(err)
	}
	shards, err := readShards()
	if err != nil {
		t.Fatal(err)
	}
	page, _, _ := strings.Cut(read(t, "e2e/COVERAGE.md"), "\n## What single shards need")
	rows := shardsCell.FindAllStringSubmatch(page, -1)
	if want := strings.Count(page, "\n| ") - strings.Count(page, "\n| |"); len(rows) != want || want == 0 {
		t.Fatalf("%d of %d rows name shards", len(rows), want)
	}
	for _, row := range rows {
		for name := range strings.SplitSeq(row[1], ", ") {
			if name == "e2e" {
				continue
			}
			if _, err := findShard(shards, name); err != nil {
				t.Error(err)
			} else if _, hasPassed := passes[name]; !hasPassed {
				t.Errorf("%s has no recorded pass", name)
			}
		}
	}
}
