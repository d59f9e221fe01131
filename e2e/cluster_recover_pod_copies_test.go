//go:build linux && e2e && soak

package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/hactl/hactl/e2e/nodes"
)

// watchedContainer is the name of the container in the pods that podCopies watches.
const watchedContainer = "stubborn"

// podCopies asks the runtimes of some hosts every second which pods they run. It does not depend on the API.
type podCopies struct {
	mu   sync.Mutex
	byID map[string]podCopy
	// first has the ID of each pod's container when the watch began.
	first map[string]string
}

// podCopy is a container that has surely run from one time to another. With one sighting, to is before from.
type podCopy struct {
	pod, host string
	from, to  time.Time
}

func (c podCopy) String() string {
	return fmt.Sprintf("%s on %s from %s to %s", c.pod, c.host, c.from.Format(time.TimeOnly), c.to.Format(time.TimeOnly))
}

// watchCopies watches until the test ends.
func (f *fleetLab) watchCopies(t *testing.T, hosts ...string) *podCopies {
	w := &podCopies{byID: map[string]podCopy{}, first: map[string]string{}}
	for _, name := range hosts {
		fatalIf(t, w.look(t.Context(), f.Node(name)))
	}
	for id, c := range w.byID {
		w.first[c.pod] = id
	}
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	for _, name := range hosts {
		running.Go(func() {
			for t.Context().Err() == nil {
				_ = w.look(t.Context(), f.Node(name)) // a host may be off, or its runtime may restart
				time.Sleep(time.Second)
			}
		})
	}
	return w
}

func (w *podCopies) look(ctx context.Context, n *nodes.Node) error {
	asked := time.Now()
	r, err := n.Run(ctx, "crictl", "ps", "--name", "^"+watchedContainer+"$", "--output", "json")
	if err != nil {
		return err
	}
	answered := time.Now()
	var list struct {
		Containers []struct {
			ID     string
			Labels map[string]string
		}
	}
	if err := json.Unmarshal(r.Stdout, &list); err != nil {
		return fmt.Errorf("read the containers of %s: %w", n.Name(), err)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, container := range list.Containers {
		c, isKnown := w.byID[container.ID]
		if !isKnown {
			c = podCopy{pod: container.Labels["io.kubernetes.pod.name"], host: n.Name(), from: answered}
		}
		c.to = asked
		w.byID[container.ID] = c
	}
	return nil
}

func (w *podCopies) seen() map[string]podCopy {
	w.mu.Lock()
	defer w.mu.Unlock()
	return maps.Clone(w.byID)
}

// neverOverlap checks that no pod has so far run on two hosts at once.
func (w *podCopies) neverOverlap(t *testing.T) {
	all := slices.SortedFunc(maps.Values(w.seen()), func(a, b podCopy) int { return a.from.Compare(b.from) })
	for i, earlier := range all {
		t.Log(earlier)
		for _, later := range all[i+1:] {
			if later.pod == earlier.pod && later.host != earlier.host && later.from.Before(earlier.to) {
				t.Errorf("a pod has run twice: %s, and %s", earlier, later)
			}
		}
	}
}

// awaitSuccessors waits until each pod runs in another container than at first.
func (w *podCopies) awaitSuccessors(t *testing.T, pods ...string) {
	began := time.Now()
	for _, pod := range pods {
		if w.first[pod] == "" {
			t.Fatalf("no runtime has listed %s at first", pod)
		}
		eventually(t, 2*time.Minute, "a new container of "+pod, func() (bool, string) {
			all := w.seen()
			delete(all, w.first[pod])
			runs := func(c podCopy) bool { return c.pod == pod && c.to.After(began) }
			return slices.ContainsFunc(slices.Collect(maps.Values(all)), runs), fmt.Sprint(all)
		})
	}
}
