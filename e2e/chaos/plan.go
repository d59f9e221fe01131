//go:build linux

package main

import (
	"fmt"
	"math/rand/v2"
	"time"
)

// epoch is the number of faults per cluster. The first of them happens while
// the cluster is created.
const epoch = 25

// fault is one injected fault. It depends only on the seed and its number, so
// that it can be repeated without the faults before it.
type fault struct {
	Seed    uint64        `json:"seed"`
	Number  int           `json:"number"` // from 1
	Kind    string        `json:"kind"`
	Node    string        `json:"node"`
	Variant string        `json:"variant,omitempty"`
	Moment  float64       `json:"moment"` // the part of a command's usual time after which it happens, 0 to 1
	Held    time.Duration `json:"held"`   // how long it lasts, if it can last
}

// String names the fault in one line.
func (f fault) String() string {
	text := fmt.Sprintf("%s, %s", f.Kind, f.Node)
	if f.Variant != "" {
		text += ", " + f.Variant
	}
	return text
}

// drawFault returns the fault of that number. The first fault of an epoch is of
// a kind that needs no cluster.
func drawFault(seed uint64, number int, from []kind) (fault, error) {
	random := rand.New(rand.NewPCG(seed, uint64(number)))
	first := number%epoch == 1
	total := 0
	for _, k := range from {
		if k.first == first {
			total += k.weight
		}
	}
	if total == 0 {
		return fault{}, fmt.Errorf("fault %d: no kinds to choose from", number)
	}
	at := random.IntN(total)
	for _, k := range from {
		if k.first != first {
			continue
		}
		if at -= k.weight; at < 0 {
			return k.fault(random, seed, number), nil
		}
	}
	panic("unreachable: at is below the sum of the weights")
}

// fault draws the parameters of a fault of this kind. It always takes the same
// number of random values, so that a change of one parameter's choices does not
// affect the others.
func (k kind) fault(random *rand.Rand, seed uint64, number int) fault {
	f := fault{Seed: seed, Number: number, Kind: k.name, Moment: random.Float64()}
	node, variant, held := random.Uint64(), random.Uint64(), random.Float64()
	if n := len(k.nodes); n > 0 {
		f.Node = k.nodes[node%uint64(n)]
	}
	if n := len(k.variants); n > 0 {
		f.Variant = k.variants[variant%uint64(n)]
	}
	f.Held = k.least + time.Duration(held*float64(k.most-k.least)).Truncate(time.Millisecond)
	return f
}

// plan returns count faults, beginning with the number from.
func plan(seed uint64, from, count int, kinds []kind) ([]fault, error) {
	var list []fault
	for number := from; number < from+count; number++ {
		f, err := drawFault(seed, number, kinds)
		if err != nil {
			return nil, err
		}
		list = append(list, f)
	}
	return list, nil
}

// firstSlow is the number of the first fault of planSlow, however many others there are.
// It is the second of an epoch.
const firstSlow = 40*epoch + 2

// planSlow returns one fault of each kind that is not drawn at random.
func planSlow(seed uint64) ([]fault, error) {
	var list []fault
	for i, k := range lifeKinds() {
		f, err := drawFault(seed, firstSlow+i, []kind{k})
		if err != nil {
			return nil, err
		}
		list = append(list, f)
	}
	return list, nil
}

// kindByName returns the kind of that name.
func kindByName(kinds []kind, name string) (kind, error) {
	for _, k := range kinds {
		if k.name == name {
			return k, nil
		}
	}
	return kind{}, fmt.Errorf("unknown kind of fault %q", name)
}
