package certs

import (
	"context"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hactl/hactl/internal/workflow"
)

// With a clock that is years ahead, the first control plane gets no list of members from etcd,
// and its manifest names no other. It still has to find a control plane to compare with.
func TestClockOfFirstControlPlane(t *testing.T) {
	const own, endpoint, peer = "10.0.0.11:6443", "lb.example.com:6443", "10.0.0.12:6443"
	cases := map[string]struct {
		toSelf  int32  // how many connections to the endpoint lead to this node first
		sockets string // the output of ss
		want    string
	}{
		"EndpointInTurn":     {toSelf: 2, want: endpoint},
		"EndpointAlwaysHere": {toSelf: 1000, sockets: "TIME-WAIT 0 0 10.0.0.11:41234 10.0.0.12:2380\n", want: peer},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newRenewWorld(t)
				w.ahead = 3 * 365 * 24 * time.Hour
				w.OtherServer()
				w.Host.Handle("ss", func([]string) ([]byte, error) { return []byte(c.sockets), nil })
				a := w.app()
				dial := a.Ports.DialTCP // at the endpoint, it reaches the other server
				var connections atomic.Int32
				a.Ports.DialTCP = func(ctx context.Context, network, address string) (net.Conn, error) {
					switch {
					case address == endpoint && connections.Add(1) <= c.toSelf:
						address = own
					case address == peer:
						address = endpoint
					}
					return dial(ctx, network, address)
				}

				_, err := Renew(t.Context(), a, RenewInput{}, func(workflow.Event) {})

				if err == nil || !strings.Contains(err.Error(), "ahead of that of the control plane at "+c.want) {
					t.Errorf("got %v, want a refusal because of the clock at %s", err, c.want)
				}
			})
		})
	}
}
