package encryption

import (
	"fmt"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/internal/certs/rotation"
	"github.com/hactl/hactl/internal/controlplane/atrest"
)

// on runs an action on control planes, by their numbers.
func (c *cluster) on(action Action, planes ...int) {
	c.t.Helper()
	for _, n := range planes {
		c.must(c.run(c.planes[n-1], Request{Action: action}, nil))
	}
}

func (c *cluster) complete(action Action) string {
	c.t.Helper()
	c.on(action, 1)
	c.must(c.finish())
	return c.settled()
}

func (c *cluster) fails(err error, text string) {
	c.t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		c.t.Fatalf("got %v, want an error with %q", err, text)
	}
}

func (c *cluster) replaceKeys(p *plane, ring atrest.Keyring) {
	c.write(p, keyFile, ring.Encode())
	p.running = ring
}

func TestLifecycle(t *testing.T) {
	withCluster(t, 3, func(c *cluster) {
		first, again, second, last := c.complete(Enable), c.complete(Enable), c.complete(Rotate), c.complete(Disable)
		if first == atrest.Plain || again != first || second == first || second == atrest.Plain || last != atrest.Plain {
			t.Errorf("the keys were %s, %s, %s, %s", first, again, second, last)
		}
	})
}

func TestRollback(t *testing.T) {
	for action, order := range map[Action][]int{Enable: {1, 2, 3, 1}, Rotate: {1, 2, 3, 1}, Disable: {1, 2}} {
		for runs := range order {
			withCluster(t, 3, func(c *cluster) {
				want := atrest.Plain
				if action != Enable {
					want = c.complete(Enable)
				}
				c.on(action, order[:runs+1]...)
				c.store(c.planes[order[runs]-1], "meanwhile")
				c.must(c.run(c.planes[2], Request{Action: action, Rollback: true}, nil))
				c.must(c.finish())
				if got := c.settled(); got != want {
					t.Errorf("%s, rolled back after %d runs: the key is %s, want %s", action, runs+1, got, want)
				}
			})
		}
	}
}

func TestRefusedWithoutChange(t *testing.T) {
	foreign := atrest.NewKeyring(atrest.NewKey())
	mirror := func(container corev1.Container) func(*cluster) {
		return func(c *cluster) { c.must(c.api.Set(c.planes[1].mirror(container))) }
	}
	for name, tc := range map[string]struct {
		says     string
		rollback bool
		arrange  func(*cluster)
	}{
		"NodeOff":        {"do not: cp-2", false, func(c *cluster) { c.planes[1].off = true }},
		"OtherKeysHere":  {"cp-1 has other", false, func(c *cluster) { c.replaceKeys(c.planes[0], foreign) }},
		"OtherKeysThere": {"cp-2 has other", false, func(c *cluster) { c.replaceKeys(c.planes[1], foreign) }},
		"OtherKeysLater": {"cp-1 has other", false, func(c *cluster) { c.on(Rotate, 2); c.replaceKeys(c.planes[0], foreign) }},
		"Edited":         {"not as hactl wrote", false, func(c *cluster) { c.write(c.planes[0], keyFile, []byte("resources: []")) }},
		"FlagRemoved":    {"does not use its key", false, func(c *cluster) { c.write(c.planes[0], manifestFile, []byte(manifest)) }},
		"UsersOwn":       {"cp-2 has its own", false, mirror(corev1.Container{Args: []string{"--" + atrest.Flag, "/kms.yaml"}})},
		"OtherAction":    {"must wait", false, func(c *cluster) { c.on(Disable, 2) }},
		"NothingBegun":   {"nothing to roll back", true, func(*cluster) {}},
		"TooLate":        {"too late", true, func(c *cluster) { c.on(Rotate, 1, 2, 1) }},
		"CARotation": {"CA rotation", false, func(c *cluster) {
			c.must(rotation.Store{API: c.api}.Begin(c.t.Context(), &rotation.Record{Kind: rotation.CA, Stages: []string{"trust"}}))
		}},
		"NodeDeleted": {"at 192.0.2.2 would not", false, func(c *cluster) {
			c.must(c.api.Delete(c.t.Context(), &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "cp-2"}}))
		}},
	} {
		t.Run(name, func(t *testing.T) {
			withCluster(t, 2, func(c *cluster) {
				c.complete(Enable)
				tc.arrange(c)
				c.fails(c.run(c.planes[0], Request{Action: Rotate, Rollback: tc.rollback}, func() error {
					t.Error("the run changes something")
					return nil
				}), tc.says)
			})
		})
	}
}

func TestRefusedRewriteKeepsKey(t *testing.T) {
	withCluster(t, 2, func(c *cluster) {
		c.complete(Enable)
		c.on(Rotate, 1)
		c.denied = "planted"
		c.fails(c.finish(), "default/planted")
		c.readable()
	})
}

// A server that has gone back to the old key is found, although its node has acknowledged the stage.
func TestWritersAreProven(t *testing.T) {
	withCluster(t, 2, func(c *cluster) {
		old := c.complete(Enable)
		c.on(Rotate, 1, 2)
		c.planes[1].running.Write = old
		c.fails(c.finish(), fmt.Sprintf("cp-2 writes with key %q", old))
		c.must(c.finish())
		c.settled()
	})
}

func TestOldDataInLastStage(t *testing.T) {
	withCluster(t, 2, func(c *cluster) {
		old := c.complete(Enable)
		c.on(Rotate, 1, 2, 1)
		c.stored["default/planted"] = old
		c.must(c.finish())
		c.settled()
	})
}

func TestRecordDeleted(t *testing.T) {
	withCluster(t, 2, func(c *cluster) {
		c.on(Enable, 1)
		c.must(c.api.Delete(c.t.Context(), &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Namespace: "kube-system", Name: rotation.ConfigMap}}))
		c.fails(c.run(c.planes[0], Request{Action: Enable, Continue: true}, nil), "incomplete")
		c.complete(Enable)
	})
}

func TestServingKeyReplacedMeanwhile(t *testing.T) {
	withCluster(t, 2, func(c *cluster) {
		c.on(Enable, 1)
		p := c.planes[1]
		p.serving = c.newKey()
		c.writeKey(p, "/pki/apiserver.key", p.serving)
		c.fails(c.finish(), "cp-2 cannot open")
		c.complete(Enable)
	})
}

// The backup of an external datastore has no keys.
func TestHistoryOpensOldBackup(t *testing.T) {
	withCluster(t, 2, func(c *cluster) {
		c.complete(Enable)
		backup := c.keys()
		c.complete(Rotate)
		c.complete(Rotate)
		c.stored = backup
		history, err := atrest.Read(c.t.Context(), c.planes[0].disk, "/pki/"+atrest.HistoryName)
		c.must(err)
		for _, p := range c.planes {
			c.replaceKeys(p, history)
		}
		c.readable()
		c.complete(Enable)
	})
}

// A restore copies the history over the key file, also after an enable that dropped no key.
func TestHistoryHasCurrentKey(t *testing.T) {
	withCluster(t, 2, func(c *cluster) {
		first := c.complete(Enable)
		c.complete(Disable)
		current := c.complete(Enable)
		for _, p := range c.planes {
			history, err := atrest.Read(c.t.Context(), p.disk, "/pki/"+atrest.HistoryName)
			if err != nil || !history.Reads(first) || history.Write != current {
				t.Errorf("the history of %s has %q and writes with %s: %v", p.name, history.Names(), history.Write, err)
			}
		}
	})
}
