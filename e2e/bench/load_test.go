//go:build linux

package main

import (
	"testing"
	"time"
)

func TestParseStat(t *testing.T) {
	c, err := parseStat("cpu  100 10 50 800 20 5 5 10 7 7\ncpu0 1 1 1 1 1 1 1 1 1 1\n")
	if want := (counters{total: 10 * time.Second, busy: 1800 * time.Millisecond}); err != nil || c != want {
		t.Errorf("got %+v, %v; want %+v", c, err, want)
	}
	if _, err := parseStat("intr 1"); err == nil {
		t.Error("no error for another file")
	}
}
