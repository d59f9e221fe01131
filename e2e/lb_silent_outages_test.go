//go:build linux && e2e && soak

package e2e

import (
	"errors"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/e2e/internal/delay"
	"github.com/hactl/hactl/e2e/load"
	"github.com/hactl/hactl/e2e/nodes"
	"github.com/hactl/hactl/internal/controlplane/apiprobe"
)

// TestOutages takes API servers away without a word, and measures how soon clients are rid of them.
func TestOutages(t *testing.T) {
	s := startAttended(t, "outages")
	s.edit(t, "networking:", graceful+"networking:")
	s.operate(t, "apply")
	t.Run("Shutdown", s.shutdowns)
	for range 3 {
		t.Run("BlackHole", func(t *testing.T) {
			n := s.bystander(t)
			s.outage(t, n, 3*time.Second, 5*time.Second, func() error { return n.CutOff(t.Context()) }, func() error { return n.Reconnect(t.Context()) })
		})
	}
	t.Run("Frozen", func(t *testing.T) {
		n := s.bystander(t)
		signal := func(name string) func() error {
			return func() error {
				_, err := n.Run(t.Context(), "pkill", name, "-x", "kube-apiserver")
				return err
			}
		}
		s.outage(t, n, 5*time.Second, 30*time.Second, signal("-STOP"), signal("-CONT"))
	})
	t.Run("PowerCut", func(t *testing.T) {
		n := s.holder(t)
		// The lab's kernel would close the connections of a node that goes off.
		cut := func() error { return errors.Join(n.CutOff(t.Context()), n.PowerOff(t.Context())) }
		s.outage(t, n, 3*time.Second, 5*time.Second, cut, func() error { return n.Boot(t.Context()) })
	})
}

const graceful = `apiServer:
  extraArgs:
  - {name: shutdown-delay-duration, value: 4s}
  - {name: shutdown-watch-termination-grace-period, value: 1s}
`

// shutdowns compares the API server's own graceful shutdown with hactl's drain, at twice the load.
func (s *attended) shutdowns(t *testing.T) {
	defer func(p load.Profile) { s.profile = p }(s.profile)
	s.profile.Pace /= 2
	inTurn := func(script string) func() {
		return func() {
			for _, n := range s.hosts {
				s.clients.Note(n.Name() + " restarts")
				must(t, n, "timeout", "120", "sh", "-ec", script+"; until curl -skf https://127.0.0.1:6443/readyz; do sleep 0.5; done; sleep 3")
			}
		}
	}
	t.Log("by itself")
	s.watch(t, inTurn(`p=$(pgrep -x kube-apiserver); kill $p; while [ -e /proc/$p ]; do sleep 0.2; done`))
	t.Log("drained")
	s.unnoticed(t, inTurn(`f=/etc/kubernetes/pki/sa.pub; p=$(pgrep -x kube-apiserver); touch $f; hactl node reload $f; [ ! -e /proc/$p ]`))
}

// outage checks when the last new connection fails after a fault of a node, and when one that was
// open to its API server ends.
func (s *attended) outage(t *testing.T, n *nodes.Node, fresh, open time.Duration, begin, end func() error) {
	var held *apiprobe.Held
	eventually(t, time.Minute, "a connection to "+n.Name(), func() (bool, string) {
		var err error
		if held, err = apiprobe.Hold(t.Context(), s.Dial, s.endpoint, s.vip); err != nil {
			return false, err.Error()
		}
		name := load.NodeOf(held.Leaf.DNSNames)
		if name != n.Name() {
			held.Close()
		}
		return name == n.Name(), name
	})
	defer held.Close()
	var began time.Time
	r := s.watch(t, func() {
		time.Sleep(2 * time.Second)
		defer time.AfterFunc(2*open, held.Close).Stop()
		began = time.Now()
		if err := begin(); err != nil {
			t.Error(err)
		}
		err := held.Ask()
		if t.Logf("an open connection ended after %.1f s: %v", time.Since(began).Seconds(), err); err == nil || time.Since(began) > open {
			t.Errorf("the limit for open connections is %s", open)
		}
		time.Sleep(4 * time.Second)
	})
	var last time.Duration
	for _, f := range r.Failures {
		if f.Client == 0 && f.Class != load.LeaderMove {
			last = max(last, f.At.Sub(began))
		}
	}
	if t.Logf("the last request that failed on a new connection began after %.1f s", last.Seconds()); last > fresh {
		t.Errorf("the limit for new connections is %s", fresh)
	}
	if err := end(); err != nil {
		t.Fatal(err)
	}
	eventually(t, 2*time.Minute, n.Name()+" to serve again", func() (bool, string) {
		o := run(t, n, "curl", "-skf", "--max-time", "3", "https://127.0.0.1:6443/readyz")
		return o.code == 0, o.stdout
	})
}

// TestFarApart creates, renews and upgrades control planes with slow disks, whose packets to each
// other take 100 ms there and back.
func TestFarApart(t *testing.T) {
	s := startAttended(t, "far")
	for _, n := range s.hosts {
		line, err := delay.Packets(n, 50*time.Millisecond)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = line.Close() })
		for _, other := range s.hosts {
			if other != n {
				// On the sender, TCP would count the waiting packets as unsent, and send two at a time.
				must(t, n, append([]string{"iptables", "-t", "mangle", "-A", "PREROUTING", "-s", other.Address().String()}, delay.Target()...)...)
			}
		}
		if err := n.SlowDisk(t.Context(), 100); err != nil {
			t.Fatal(err)
		}
	}
	warnings := s.operate(t, "apply")
	s.isFarAndSlow(t)
	s.profile = load.Light()
	t.Run("Renew", func(t *testing.T) {
		s.unnoticed(t, func() { warnings = append(warnings, s.operate(t, "renew all")...) })
	})
	t.Run("Upgrade", func(t *testing.T) { s.unnoticed(t, func() { warnings = append(warnings, s.upgrade(t)...) }) })
	for _, w := range warnings {
		if regexp.MustCompile(`drained|not answer|outage|roll`).MatchString(w) {
			t.Errorf("something slow was taken for dead: %s", w)
		}
	}
	for _, n := range s.hosts {
		runsRelease(t, n, s.Next())
		// A server that restarts refuses connections.
		for _, line := range regexp.MustCompile(`k8s-api-backend/\S+ is DOWN, reason: [^,]*timeout.*`).FindAllString(must(t, n, "journalctl", "-u", "haproxy", "-o", "cat"), -1) {
			t.Errorf("the balancer of %s: %s", n.Name(), line)
		}
	}
}

// isFarAndSlow checks the conditions of the test, as etcd has measured them.
func (s *attended) isFarAndSlow(t *testing.T) {
	metrics := must(t, s.hosts[0], "curl", "-sS", "http://127.0.0.1:2381/metrics")
	total := func(name string) (sum float64) {
		for line := range strings.Lines(metrics) {
			if fields := strings.Fields(line); strings.HasPrefix(line, name) {
				value, _ := strconv.ParseFloat(fields[len(fields)-1], 64)
				sum += value
			}
		}
		return sum
	}
	for name, least := range map[string]float64{"etcd_disk_wal_fsync_duration_seconds": 0.01, "etcd_network_peer_round_trip_time_seconds": 0.1} {
		mean := total(name+"_sum") / total(name+"_count")
		if t.Logf("%s: %.3f on average", name, mean); !(mean >= least) {
			t.Errorf("the test needs at least %.2f s", least)
		}
	}
}
