package lifetest

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
)

// Origin is the tool that creates a cluster.
type Origin string

// The origins.
const (
	Today    Origin = "today's hactl"
	Released Origin = "the released hactl"
	Kubeadm  Origin = "kubeadm"
)

// Length is the number of steps that Draw chooses.
const Length = 20

// Life is a cluster and what happens to it.
type Life struct {
	Seed   uint64
	Origin Origin
	Start  Cluster
	Steps  []Step
}

// begin lets six seeds in a row have each origin with and without load balancer hosts.
func begin(seed uint64) Life {
	l := Life{Seed: seed, Origin: []Origin{Kubeadm, Today, Released}[seed%3]}
	l.Start.addUsual(ControlPlane)
	l.Start.addUsual(Worker)
	if seed%2 == 0 {
		l.Start.addUsual(LoadBalancer)
	}
	return l
}

// Before returns the cluster before the step with that index.
func (l Life) Before(index int) Cluster {
	if index == 0 {
		return l.Start
	}
	return l.Steps[index-1].Cluster.Tidied()
}

// Operations returns the names of the steps.
func (l Life) Operations() (names []string) {
	for _, s := range l.Steps {
		names = append(names, s.Operation)
	}
	return names
}

// extend adds a step. Its details depend only on the seed and the operations so far.
func (l *Life) extend(o operation) {
	random := rand.New(rand.NewPCG(l.Seed, uint64(len(l.Steps))+1))
	s := Step{Operation: o.name, Action: o.action, Cluster: l.Before(len(l.Steps)).Tidied(), Variant: random.IntN(1000)}
	if random.IntN(3) == 0 {
		s.KillAt = 1 + random.IntN(12)
	}
	o.plan(&s, random)
	l.Steps = append(l.Steps, s)
}

// Replay returns the life of a seed that has these operations.
func Replay(seed uint64, names []string) (Life, error) {
	l := begin(seed)
	for i, name := range names {
		choices := allowed(l.Before(i))
		at := slices.IndexFunc(choices, func(o operation) bool { return o.name == name })
		if at < 0 {
			return Life{}, fmt.Errorf("step %d: %q is no operation that is possible then", i+1, name)
		}
		l.extend(choices[at])
	}
	return l, nil
}

// Coverage counts the operations of some lives, and the ordered pairs of those that follow each other.
type Coverage struct {
	Operations map[string]int
	Pairs      map[[2]string]int
}

// NewCoverage returns that of no life.
func NewCoverage() Coverage {
	c := Coverage{Operations: map[string]int{}, Pairs: map[[2]string]int{}}
	for _, o := range operations() {
		c.Operations[o.name] = 0
	}
	return c
}

// Add counts the operations of one life.
func (c Coverage) Add(names []string) {
	previous := ""
	for _, name := range names {
		c.count(previous, name)
		previous = name
	}
}

func (c Coverage) count(previous, name string) {
	c.Operations[name]++
	if previous != "" {
		c.Pairs[[2]string{previous, name}]++
	}
}

// Draw returns the life of a seed. It prefers pairs of operations that no life with a lower seed has had,
// and then the rarest operation. Of those lives, the record's count instead of what would be drawn today.
func Draw(seed uint64, record Record) Life {
	seen := NewCoverage()
	for earlier := uint64(1); earlier < seed; earlier++ {
		if names, recorded := record[earlier]; recorded {
			seen.Add(names)
		} else {
			seen.draw(earlier)
		}
	}
	return seen.draw(seed)
}

func (c Coverage) draw(seed uint64) Life {
	l, random, previous := begin(seed), rand.New(rand.NewPCG(seed, 0)), ""
	for i := range Length {
		choices := allowed(l.Before(i))
		random.Shuffle(len(choices), func(i, j int) { choices[i], choices[j] = choices[j], choices[i] })
		chosen := slices.MinFunc(choices, func(a, b operation) int {
			pairs := cmp.Compare(c.Pairs[[2]string{previous, a.name}], c.Pairs[[2]string{previous, b.name}])
			return cmp.Or(pairs, cmp.Compare(c.Operations[a.name], c.Operations[b.name]))
		})
		l.extend(chosen)
		c.count(previous, chosen.name)
		previous = chosen.name
	}
	return l
}
