//go:build linux

package nodes

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"runtime"

	"golang.org/x/sys/unix"
)

// Dial opens a connection inside the lab's network from the gateway's address, which
// belongs to no node. The address must be an IP address with a port: the lab has no
// DNS.
func (l *Lab) Dial(ctx context.Context, network, address string) (conn net.Conn, err error) {
	// Dialing an IP address creates the socket on this thread.
	inside := inNetwork(fmt.Sprint("/proc/", l.record.Keeper.PID), func() {
		var dialer net.Dialer
		conn, err = dialer.DialContext(ctx, network, address)
	})
	if inside != nil && conn != nil {
		err = errors.Join(err, conn.Close())
		conn = nil
	}
	return conn, errors.Join(inside, err)
}

// InNetwork calls do on a thread in the node's network namespace. Sockets that do
// creates on this thread stay in that namespace; the rest of the process is not
// affected. It returns errOff if the node is off.
func (n *Node) InNetwork(do func()) error {
	r, err := n.load()
	if err != nil {
		return err
	}
	return inNetwork(fmt.Sprint("/proc/", r.Init.PID), do)
}

// InNetworkOf is InNetwork for the namespace of a process of the node, such as a pod's. The node knows it by pid.
func (n *Node) InNetworkOf(pid string, do func()) error {
	r, err := n.load()
	if err != nil {
		return err
	}
	return inNetwork(fmt.Sprintf("/proc/%d/root/proc/%s", r.Init.PID, pid), do)
}

// inNetwork calls do in the network namespace of a process, which is given by its directory in /proc.
func inNetwork(process string, do func()) error {
	home, err := os.Open("/proc/thread-self/ns/net")
	if err != nil {
		return err
	}
	defer home.Close()
	away, err := os.Open(process + "/ns/net")
	if err != nil {
		return err
	}
	defer away.Close()
	// A namespace belongs to a thread.
	runtime.LockOSThread()
	if err := unix.Setns(int(away.Fd()), unix.CLONE_NEWNET); err != nil {
		runtime.UnlockOSThread()
		return fmt.Errorf("enter the network of %s: %w", process, err)
	}
	do()
	if err := unix.Setns(int(home.Fd()), unix.CLONE_NEWNET); err != nil {
		// The thread stays locked, so it ends with this goroutine.
		return fmt.Errorf("leave the network of %s: %w", process, err)
	}
	runtime.UnlockOSThread()
	return nil
}
