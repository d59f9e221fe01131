package main

import (
	"fmt"
	"log"
	"net"
	"os"
	"os/exec"
	"sync"
	"syscall"
)

// plugin gives a pod an interface with the MTU 1500, a route with a lower one, and a rule that drops
// fragments, as Cilium does.
const plugin = `#!/bin/sh
set -e
"${0%%/*}/bridge"
[ "$CNI_COMMAND" = ADD ] || exit 0
nsenter --net="$CNI_NETNS" sh -ec 'ip route change $(ip route show default) mtu %s
	iptables -t raw -A PREROUTING -f -j DROP' >&2
`

const configuration = `{"cniVersion": "1.0.0", "name": "lab-network", "plugins": [{"type": "lab-network", "bridge": "lab0",
	"isDefaultGateway": true, "hairpinMode": true, "ipam": {"type": "host-local", "ranges": [[{"subnet": %q}]]}}]}
`

type nodeList struct {
	Items []struct {
		Metadata struct{ Name string }
		Spec     struct{ PodCIDR string }
		Status   struct {
			Addresses []struct{ Type, Address string }
		}
	}
}

func newAgent(api *client) func() error {
	routed := map[string]string{} // the address for each range, which a later node may get
	becomeReady := sync.OnceFunc(func() {
		listener, err := net.Listen("tcp", ":9099")
		if err != nil {
			log.Fatal(err)
		}
		go answerProbes(listener)
	})
	return func() error {
		nodes, err := get[nodeList](api, "/api/v1/nodes")
		if err != nil {
			return err
		}
		for _, n := range nodes.Items {
			for _, a := range n.Status.Addresses {
				if a.Type != "InternalIP" || n.Spec.PodCIDR == "" || routed[n.Spec.PodCIDR] == a.Address {
					continue
				}
				if err := connect(n.Metadata.Name, n.Spec.PodCIDR, a.Address); err != nil {
					return err
				}
				routed[n.Spec.PodCIDR] = a.Address
			}
		}
		becomeReady()
		return nil
	}
}

func answerProbes(listener net.Listener) {
	for {
		conn, err := listener.Accept()
		if err != nil {
			log.Fatal(err)
		}
		conn.Close()
	}
}

// connect gives this node what it needs for the pods of a node.
func connect(node, pods, address string) error {
	if node == os.Getenv("NODE") {
		if err := replace("/host/opt/cni/bin/lab-network", fmt.Sprintf(plugin, os.Getenv("MTU"))); err != nil {
			return err
		}
		return replace("/cni/10-lab-network.conflist", fmt.Sprintf(configuration, pods))
	}
	route := []string{pods, "via", address}
	if os.Getenv("ISOLATE") == "true" {
		route = []string{"blackhole", pods}
	}
	ip := exec.Command("/bin/ip", append([]string{"route", "replace"}, route...)...)
	ip.SysProcAttr, ip.Dir = &syscall.SysProcAttr{Chroot: "/host"}, "/"
	if out, err := ip.CombinedOutput(); err != nil {
		return fmt.Errorf("ip route replace %s: %w: %s", route, err, out)
	}
	return nil
}

func replace(file, text string) error {
	if err := os.WriteFile(file+".new", []byte(text), 0o755); err != nil {
		return err
	}
	return os.Rename(file+".new", file)
}
