package encryption

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/hactl/hactl/internal/controlplane/atrest"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/nodefiles"
)

// FuzzSecretsStayReadable runs random commands on random nodes, also within each other, amid
// kills, reboots and writes. Afterwards, the printed commands must finish what was begun.
func FuzzSecretsStayReadable(f *testing.F) {
	for seed := range uint64(12) {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, seed uint64) {
		withCluster(t, 1+int(seed%3), func(c *cluster) {
			s := &storm{c, rand.New(rand.NewPCG(seed, 0)), map[*plane]bool{}}
			for range 30 {
				s.command()
			}
			c.denied = ""
			c.must(c.finish())
			c.settled()
		})
	})
}

type storm struct {
	*cluster
	random *rand.Rand
	locked map[*plane]bool
}

func (s *storm) plane() *plane    { return s.planes[s.random.IntN(len(s.planes))] }
func (s *storm) oneIn(n int) bool { return s.random.IntN(n) == 0 }

func (s *storm) command() {
	p, r := s.plane(), Request{Action: []Action{Enable, Rotate, Disable}[s.random.IntN(3)]}
	if s.locked[p] {
		return
	}
	s.locked[p] = true
	defer delete(s.locked, p)
	if record := s.record(); record != nil && !s.oneIn(8) {
		r = Request{Action: Action(record.Data[dataAction]), Rollback: s.oneIn(10)}
		r.Continue = !r.Rollback && !s.oneIn(3)
	}
	if earlier, err := p.disk.ReadFile(s.t.Context(), keptFile); err == nil && s.oneIn(2) { // as Restarter.Recover may
		s.write(p, manifestFile, earlier)
		s.must(p.disk.Remove(s.t.Context(), keptFile))
		p.running = s.onDisk(p)
	}
	var death error
	err := s.run(p, r, func() error {
		if death == nil {
			death = s.disturb()
		}
		return death
	})
	s.t.Logf("%s %+v: %v", p.name, r, err)
	if _, fault := errors.AsType[*faults.Fault](err); err != nil && death == nil && !fault && !errors.Is(err, faults.ErrUnfinished) {
		s.t.Errorf("an error without a fix: %v", err)
	}
	s.readable()
}

func (s *storm) disturb() error {
	s.readable()
	switch p := s.plane(); s.random.IntN(20) {
	case 0:
		return errKilled
	case 1:
		s.command()
	case 2:
		p.running = s.onDisk(p)
	case 3:
		s.denied = "planted" // a rewrite stops halfway
	case 4, 5, 6, 7:
		s.denied = ""
		s.store(p, fmt.Sprint("user-", s.random.IntN(3)))
	}
	return nil
}

// readable checks that each API server reads what is stored and what any other may write, now
// and after a restart. The latter also holds for a snapshot of its node.
func (c *cluster) readable() {
	needed := slices.Collect(maps.Values(c.keys()))
	var rings []atrest.Keyring
	for _, p := range c.planes {
		next := c.onDisk(p)
		rings, needed = append(rings, p.running, next), append(needed, p.running.Write, next.Write)
	}
	for i, ring := range rings {
		for _, key := range needed {
			if !ring.Reads(key) {
				c.t.Errorf("%s cannot read with %s", c.planes[i/2].name, key)
			}
		}
	}
}

// settled checks that the whole cluster has one key, or none, and returns its name.
func (c *cluster) settled() string {
	c.t.Helper()
	ring := c.planes[0].running
	on := ring.Write != atrest.Plain
	for _, p := range c.planes {
		if !p.running.Equal(ring) || !c.onDisk(p).Equal(ring) || len(ring.Keys) > 1 || nodefiles.Any(c.t.Context(), p.disk, keyFile) != on {
			c.t.Errorf("%s runs with %q and has %q; want only %s", p.name, p.running.Names(), c.onDisk(p).Names(), ring.Write)
		}
	}
	for name, key := range c.keys() {
		if key != ring.Write {
			c.t.Errorf("%s is stored with %s, want %s", name, key, ring.Write)
		}
	}
	stale, err := atrest.Unpublished(c.t.Context(), c.api, c.planes[0].disk)
	if _, shared := c.keys()[title(atrest.Secret())]; err != nil || stale != nil || shared != on || (c.mode == atrest.Enabled) != on {
		c.t.Errorf("with key %s: mode %s, shared %t, stale %t, %v", ring.Write, c.mode, shared, stale != nil, err)
	}
	return ring.Write
}
