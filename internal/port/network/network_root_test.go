//go:build root && linux

package network_test

import (
	"context"
	"errors"
	"net/netip"
	"os/exec"
	"syscall"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/port/network"
)

// In a new namespace the loopback is down, so a ping that passes there has left from the test's own.
func TestNamespaceIsEntered(t *testing.T) {
	sleep := exec.CommandContext(t.Context(), "sleep", "600")
	sleep.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET}
	if err := sleep.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = sleep.Wait() })
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	loopback := netip.MustParseAddr("127.0.0.1")
	if err := network.OfProcess(sleep.Process.Pid).Ping(ctx, loopback, 0); !errors.Is(err, syscall.ENETUNREACH) {
		t.Errorf("in the new namespace: %v", err)
	}
	var own network.Namespace
	route, err := own.Route(loopback)
	if err := errors.Join(err, own.Ping(ctx, loopback, route.Interface.MTU), own.Knock(ctx, loopback)); err != nil {
		t.Errorf("in the test's namespace: %v", err)
	}
}
