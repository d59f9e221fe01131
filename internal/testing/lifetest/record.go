package lifetest

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"
)

// Record has the operations of the lives that have passed on real nodes, by their seeds.
type Record map[uint64][]string

// ReadRecord reads a file with comments and the lines of RecordLine.
func ReadRecord(file string) (Record, error) {
	data, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	record := Record{}
	for line := range strings.Lines(string(data)) {
		words := strings.Fields(line)
		if len(words) == 0 || strings.HasPrefix(words[0], "#") {
			continue
		}
		seed, err := strconv.ParseUint(words[0], 10, 64)
		if err != nil || len(words) != 4 {
			return nil, fmt.Errorf("%s: want a seed, a duration, a commit and operations in %q", file, words)
		}
		record[seed] = strings.Split(words[3], ",")
	}
	return record, nil
}

// NextSeed returns the lowest seed whose life is not recorded.
func (r Record) NextSeed() uint64 {
	seed := uint64(1)
	for r[seed] != nil {
		seed++
	}
	return seed
}

// RecordLine describes a pass of the life.
func (l Life) RecordLine(took time.Duration, commit string) string {
	return fmt.Sprintf("%d %s %s %s\n", l.Seed, took.Round(time.Second), commit, strings.Join(l.Operations(), ","))
}
