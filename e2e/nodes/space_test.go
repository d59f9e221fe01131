//go:build linux

package nodes

import "testing"

func TestEnoughSpace(t *testing.T) {
	for _, c := range []struct {
		size, free float64
		enough     bool
	}{{270e9, 5e9, false}, {270e9, 28e9, false}, {270e9, 33e9, true}, {40e9, 10e9, true}} {
		err := enoughSpace("/var/lib", c.size, c.free)
		if (err == nil) != c.enough {
			t.Errorf("%+v: %v", c, err)
		}
	}
}
