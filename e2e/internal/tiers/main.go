// Command tiers helps the Makefile, from the root of the repository: it runs shards of the long tests and
// the release check, names the shards that a change touches, and finds skipped tests. Its tests check
// that every test and every package has a target.
package main

import (
	"errors"
	"fmt"
	"os"
	"strings"
)

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func run(args []string) error {
	switch {
	case len(args) > 0 && args[0] == "soak":
		return soak(strings.Join(args[1:], " "), false)
	case len(args) == 2 && args[0] == "failed":
		return soak(args[1], true)
	case len(args) == 2 && args[0] == "part":
		return soakPart(args[1], false)
	case len(args) == 2 && args[0] == "failed-part":
		return soakPart(args[1], true)
	case len(args) > 0 && args[0] == "release-check":
		return checkRelease(args[1:])
	case len(args) == 2 && args[0] == "touched":
		return printTouched(os.Stdout, args[1])
	case len(args) == 2 && args[0] == "skips":
		events, err := os.Open(args[1])
		if err != nil {
			return err
		}
		defer events.Close()
		return refuseSkips(events)
	}
	return errors.New("usage: tiers soak [SHARD] | failed SHARD | part 3/8 | failed-part 3/8 | release-check [STEP...] | " +
		"touched COMMIT | skips FILE")
}
