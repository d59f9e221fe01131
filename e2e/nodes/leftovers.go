//go:build linux

package nodes

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"time"
)

// writeLimit is how long a timer of hactl may take to write a file, such as a snapshot.
const writeLimit = 30 * time.Second

// CheckLeftovers returns an error if directories have temporary files of hactl that stay. A timer may be writing one just now.
func (n *Node) CheckLeftovers(ctx context.Context, dirs ...string) error {
	find := slices.Concat([]string{"find"}, dirs, []string{"-xdev", "-ignore_readdir_race", "-name", "*.hactl-*"})
	var left []byte
	err := until(ctx, writeLimit, "the end of hactl's writes", func() (bool, error) {
		r, err := n.Run(ctx, find...)
		left = bytes.TrimSpace(r.Stdout)
		return len(left) == 0, err
	})
	if len(left) > 0 {
		return fmt.Errorf("%s: found half-written files: %s", n.name, left)
	}
	return err
}
