package check

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hactl/hactl/internal/port/cri"
	"github.com/hactl/hactl/internal/port/cri/critest"
)

// pausedProxy is a node whose kube-proxy writes the rules of the new Service after a pause, or when it starts.
type pausedProxy struct {
	*critest.Memory
	Network
	wakes time.Time
	// staysDown says that the kubelet does not start it again.
	staysDown bool
	restarted bool
}

func (n *pausedProxy) run(id string, created time.Time) {
	n.SetContainer(cri.Container{ID: id, Namespace: "kube-system", Name: proxyName, State: cri.Running, CreatedAt: created})
}

func (n *pausedProxy) StopContainer(ctx context.Context, id string, grace time.Duration) error {
	n.restarted = true
	if !n.staysDown {
		time.AfterFunc(2*time.Second, func() { n.run("new", time.Now()) })
	}
	return n.Memory.StopContainer(ctx, id, grace)
}

func (n *pausedProxy) Dial(ctx context.Context, _, _ string) (net.Conn, error) {
	if all, _ := n.Containers(ctx, cri.Filter{}); len(all) > 1 || !time.Now().Before(n.wakes) {
		conn, other := net.Pipe()
		return conn, other.Close()
	}
	<-ctx.Done()
	return nil, ctx.Err()
}

func TestOnlyALateProxyIsRestarted(t *testing.T) {
	const long = 45 * time.Second
	for name, c := range map[string]struct {
		pause               time.Duration
		fails               Kind
		notAllowed, isYoung bool
		staysDown           bool
		restarts            bool
		// most is how long the Service may take to work.
		most time.Duration
	}{
		"Late":       {pause: long, restarts: true, most: 8 * time.Second},
		"StaysDown":  {pause: long, staysDown: true, restarts: true, most: 70 * time.Second},
		"InTime":     {pause: 4 * time.Second, most: 5 * time.Second},
		"NotAllowed": {pause: long, notAllowed: true, most: time.Minute},
		"Young":      {pause: long, isYoung: true, most: time.Minute},
		"NoEndpoint": {pause: long, fails: Endpoint, most: time.Minute},
		"NoServer":   {pause: long, fails: PodToAPI, most: time.Minute},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				began := time.Now()
				node := &pausedProxy{Memory: critest.NewMemory(), wakes: began.Add(c.pause), staysDown: c.staysDown}
				created := began.Add(-time.Hour)
				if c.isYoung {
					created = began.Add(-10 * time.Second)
				}
				node.run("old", created)
				p := &prober{Task: &Task{Node: "n", Runtime: node, Limit: 5 * time.Minute, RestartProxy: !c.notAllowed}, pod: node}
				p.Setup.Service = netip.MustParseAddrPort("10.96.0.9:443")
				direct := func(path Path) attempt {
					return attempt{path, func(context.Context) error {
						if path.Kind == c.fails {
							return errors.New("no answer")
						}
						return nil
					}}
				}
				service := attempt{Path{Kind: Service}, func(ctx context.Context) error {
					_, err := node.Dial(ctx, "tcp", "")
					return err
				}}
				attempts := []attempt{direct(Path{Kind: Endpoint}), direct(Path{Kind: PodToAPI, To: "cp-1"}), service}
				broken := p.restartLateProxy(t.Context(), attempts)
				if node.restarted != c.restarts || (len(broken) > 0) != c.staysDown {
					t.Errorf("restarted: %t; broken: %v", node.restarted, broken)
				}
				path := p.tryAllAndCatchUp(t.Context(), []attempt{service})[0]
				t.Logf("the Service took %s", time.Since(began))
				if path.State != Works || time.Since(began) > c.most {
					t.Errorf("after %s: %+v", time.Since(began), path)
				}
			})
		})
	}
}
