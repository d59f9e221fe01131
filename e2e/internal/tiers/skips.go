package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strings"
)

// expectedSkips matches "PACKAGE TEST" of the tests that root may skip, too.
var expectedSkips = regexp.MustCompile(strings.Join([]string{
	// TestLocalMounts runs these cases on the real file system.
	`/internal/port/host TestConformance/\w+/(Mounted|Unmount)$`,
	// It needs a machine without systemd.
	`/internal/port/host TestLocalWithoutSystemd$`,
}, "|"))

// refuseSkips reads the output of "go test -json". Its error names every unexpected skip.
func refuseSkips(events io.Reader) error {
	var skipped []error
	for decoder := json.NewDecoder(events); decoder.More(); {
		var e struct{ Action, Package, Test string }
		if err := decoder.Decode(&e); err != nil {
			return fmt.Errorf("read the test events: %w", err)
		}
		name := e.Package + " " + e.Test
		if e.Action == "skip" && e.Test != "" && !expectedSkips.MatchString(name) {
			skipped = append(skipped, fmt.Errorf("%s was skipped, but root must run it", name))
		}
	}
	return errors.Join(skipped...)
}
