package main

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"
)

// divide returns parts of about the same time, which have each shard once, except for those that run on demand.
func divide(shards []shard, passes map[string]pass, count int) [][]shard {
	shards = slices.DeleteFunc(slices.Clone(shards), func(s shard) bool { return s.tier == onDemand })
	slices.SortStableFunc(shards, func(a, b shard) int { return cmp.Compare(b.expectedTime(passes), a.expectedTime(passes)) })
	parts := make([][]shard, count)
	times := make([]time.Duration, count)
	for _, s := range shards {
		shortest := slices.Index(times, slices.Min(times))
		parts[shortest] = append(parts[shortest], s)
		times[shortest] += s.expectedTime(passes)
	}
	return parts
}

// readPart returns the shards of a part such as 3/8. It divides them by the committed passes, because each run
// changes the file, and all parts of a commit must agree.
func readPart(text string) ([]shard, error) {
	shards, err := readShards()
	if err != nil {
		return nil, err
	}
	first, second, _ := strings.Cut(text, "/")
	number, _ := strconv.Atoi(first) // zero is refused below
	count, _ := strconv.Atoi(second)
	if number < 1 || number > count || count > len(shards) {
		return nil, fmt.Errorf("PART is %q, want a part such as 3/8, of at most %d", text, len(shards))
	}
	committed, err := git("show", "HEAD:"+passesFile)
	if err != nil {
		return nil, err
	}
	passes, err := parsePasses(parseTable(committed))
	if err != nil {
		return nil, err
	}
	part := divide(shards, passes, count)[number-1]
	return part, list(os.Stdout, part, passes)
}

// soakPart runs the shards of a part, also after one has failed. With onlyFailed, it leaves out what has passed
// with the same product.
func soakPart(text string, onlyFailed bool) error {
	part, err := readPart(text)
	if err != nil {
		return err
	}
	passes, err := readPasses()
	if err != nil {
		return err
	}
	var failures []error
	for _, s := range part {
		last, hasPassed := passes[s.name]
		_, noFailureSince := os.Stat(progressFile(s.name))
		isDone := hasPassed && noFailureSince != nil && sameProduct(last.commit) == nil
		if !onlyFailed || !isDone {
			failures = append(failures, s.soak(onlyFailed))
		}
	}
	return errors.Join(failures...)
}
