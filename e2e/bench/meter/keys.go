//go:build linux

package meter

import (
	"context"
	"crypto/rand"
	"crypto/rsa"
	"fmt"
	"strconv"

	"golang.org/x/sync/errgroup"

	"github.com/hactl/hactl/e2e/nodes"
)

const (
	// KeysCommand is the subcommand that generates keys.
	KeysCommand = "keys"
	// keyCount is large because the time for one key varies a lot.
	keyCount = 100
	KeyBits  = 2048
)

// The number of RSA keys that a command of either tool generates if the
// configuration names no algorithm: on a first control plane three CAs, the key for
// service accounts, seven certificates and five kubeconfig files; on a further one
// the same certificates and three kubeconfig files.
const (
	KeysOfInit = 16
	KeysOfJoin = 10
)

// MakeKeys generates keyCount keys, as many at a time as the argument says.
func MakeKeys(atOnce string) error {
	workers, err := strconv.Atoi(atOnce)
	if err != nil || workers < 1 {
		return fmt.Errorf("invalid number of keys at a time: %q", atOnce)
	}
	var group errgroup.Group
	group.SetLimit(workers)
	for range keyCount {
		group.Go(func() error {
			_, err := rsa.GenerateKey(rand.Reader, KeyBits)
			return err
		})
	}
	return group.Wait()
}

// KeyTime returns the CPU time per key, in seconds, on an idle node that generates
// atOnce keys at a time. Processors that share a core or its memory take longer per
// key if all of them generate keys.
func KeyTime(ctx context.Context, n *nodes.Node, atOnce int) (float64, error) {
	m, err := Measure(ctx, n, []string{Path, KeysCommand, strconv.Itoa(atOnce)})
	if err == nil && m.Code != 0 {
		err = fmt.Errorf("keys: exit code %d\n%s", m.Code, m.Stderr)
	}
	return m.CPU / keyCount, err
}
