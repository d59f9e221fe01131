//go:build root && linux

package network_test

import (
	"context"
	"net/netip"
	"os/exec"
	"strconv"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/port/network"
)

// Both ends of the link are in a new namespace. Nothing there has the address to which the tunnel sends.
const tunnelSetup = `outer=$0 inner=$1
	echo 0 >/proc/sys/net/ipv6/conf/default/accept_dad
	ip link add near up arp off type veth peer name far
	ip link set far up
	ip address add ${outer}1/24 dev near
	ip link add tunnel up arp off type vxlan id 1 local ${outer}1 remote ${outer}2 dstport 8472
	for n in 1 2; do ip address add $inner$n dev tunnel; done
	sleep 1
	for n in 1 2; do ip route add $inner$n$n dev tunnel src $inner$n; done`

func TestTheSenderOfATunneledPacket(t *testing.T) {
	for outer, inner := range map[string]string{"192.0.2.": "10.244.0.", "fd77::": "fd00:10::"} {
		sleep := exec.CommandContext(t.Context(), "sleep", "600")
		sleep.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET}
		if err := sleep.Start(); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = sleep.Wait() })
		setup := exec.CommandContext(t.Context(), "nsenter", "-n", "-t", strconv.Itoa(sleep.Process.Pid), "sh", "-ec", tunnelSetup, outer, inner)
		if out, err := setup.CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		n := network.OfProcess(sleep.Process.Pid)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		var senders sync.WaitGroup
		for _, to := range []string{"11", "22"} {
			senders.Go(func() { _ = n.Knock(ctx, netip.MustParseAddr(inner+to)) }) // it repeats its packet until the end
		}
		want := network.Tunneled{From: netip.MustParseAddr(inner + "2"), Sender: netip.MustParseAddr(outer + "1")}
		count := 0
		err := n.WatchTunnel(ctx, 8472, netip.MustParseAddr(inner+"22"), func(got network.Tunneled) {
			if got != want {
				t.Errorf("got %v, want %v", got, want)
			}
			if count++; count == 2 {
				cancel()
			}
		})
		cancel()
		senders.Wait()
		if err != nil || count < 2 {
			t.Errorf("%s: %d packets: %v", inner, count, err)
		}
	}
}
