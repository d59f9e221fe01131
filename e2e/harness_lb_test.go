//go:build linux && e2e

package e2e

import (
	"bufio"
	"strings"
	"sync"
	"testing"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/e2e/internal/budget"
	"github.com/hactl/hactl/e2e/nodes"
)

// withBalancerPort adds the port that hactl cluster new, the examples and the manual give a virtual address.
func withBalancerPort(host string) string {
	return config.HostPort{Host: host, Port: config.BalancerPort}.String()
}

// virtualEndpoint returns the endpoint of a cluster whose control planes hold the lab's spare address.
func virtualEndpoint() string { return withBalancerPort(nodes.SpareAddress.String()) }

type balancers struct {
	lab           *nodes.Lab
	cp            *nodes.Node
	hosts         []*nodes.Node
	vip, endpoint string
	result        initResult
	doc           *page
}

// holder returns the host that has the address, or nil.
func (b *balancers) holder(t *testing.T) *nodes.Node {
	t.Helper()
	for _, n := range b.hosts {
		if n.Running() && strings.Contains(must(t, n, "ip", "-o", "address"), " "+b.vip+"/") {
			return n
		}
	}
	return nil
}

// gap is how long clients were cut off, and the result of the check.
type gap struct {
	Seconds float64
	answer  string
	code    int
	open    bool // clients were still cut off at the end
}

// limitFailover is how long clients may be cut off when a load balancer fails.
const limitFailover = 5.0

// check fails the test if the address did not come back, and a benchmark if it came back late.
func (g gap) check(t *testing.T) {
	t.Helper()
	if g.Seconds > limitFailover && (g.open || budget.Strict()) {
		t.Errorf("clients were cut off for %.1f s (still at the end: %t), the limit is %.1f s", g.Seconds, g.open, limitFailover)
	}
}

// measure runs a check with --failover, and calls fail when it has begun.
func (b *balancers) measure(t *testing.T, fail func()) gap {
	t.Helper()
	c, err := b.cp.Command(t.Context(), "hactl", "lb", "check", b.endpoint, "--failover=20s", "-o", "json")
	if err != nil {
		t.Fatal(err)
	}
	out, err := c.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := c.Start(); err != nil {
		t.Fatal(err)
	}
	var all strings.Builder
	var failed sync.WaitGroup
	for lines := bufio.NewScanner(out); lines.Scan(); {
		all.WriteString(lines.Text() + "\n")
		if strings.Contains(lines.Text(), "measuring for") {
			failed.Go(fail)
		}
	}
	failed.Wait()
	if err := c.Wait(); err != nil && c.ProcessState == nil {
		t.Fatal(err)
	}
	var r checkResult
	result(t, all.String(), &r)
	return gap{r.Failover.Seconds, r.Answer, c.ProcessState.ExitCode(), r.Failover.Open}
}
