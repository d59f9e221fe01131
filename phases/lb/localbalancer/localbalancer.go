// Package localbalancer is the phase family of the node-local balancer: a proxy on the
// loopback address of a node, through which the kubelet reaches any API server that
// works. It follows the cluster's API servers and keeps their list for the next start.
//
// It opens its own connections, without a port.
package localbalancer

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"syscall"
	"time"

	"k8s.io/client-go/rest"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/machine/units"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/port/wait"
)

// The unit, and the list of API servers.
const (
	Unit     = "hactl-lb-agent.service"
	ListFile = "/var/lib/hactl/lb-agent/servers.json"

	unitFile = units.Dir + Unit
)

// kubeletConf is the kubeconfig of the kubelet.
var kubeletConf = nodefiles.Conf("kubelet.conf")

// keepLeft is how long an API server stays in the list after the cluster has stopped
// listing it. The cluster does so after 15 s without a sign of life, so the ones that work
// next time may all be among them. They are the last to be tried.
const keepLeft = time.Hour

// Server is an API server of the list.
type Server struct {
	Address netip.AddrPort `json:"address"`
	// Left is when the cluster stopped listing it, nil if it lists it.
	Left *time.Time `json:"left,omitempty"`
}

// list is the content of ListFile.
type list struct {
	Servers []Server `json:"servers"`
}

// readList returns the API servers that the agent knows. It returns none if there is no
// file yet.
func readList(ctx context.Context, files host.Files) ([]Server, error) {
	data, err := nodefiles.ReadIfExists(ctx, files, ListFile)
	if err != nil || data == nil {
		return nil, err
	}
	var l list
	if err := json.Unmarshal(data, &l); err != nil {
		return nil, fmt.Errorf("read %s: %w", ListFile, err)
	}
	for _, s := range l.Servers {
		if err := usable(s.Address); err != nil {
			return nil, fmt.Errorf("read %s: %w", ListFile, err)
		}
	}
	return l.Servers, nil
}

func writeList(ctx context.Context, files host.Files, servers []Server) error {
	data, err := json.Marshal(list{servers})
	if err != nil {
		return err
	}
	return files.WriteFile(ctx, ListFile, append(data, '\n'), 0o644)
}

// usable returns an error for an address that another machine cannot have. One of this
// machine could lead back to the balancer itself.
func usable(a netip.AddrPort) error {
	if ip := a.Addr(); !a.IsValid() || a.Port() == 0 || ip.Zone() != "" || ip.IsLoopback() || ip.IsUnspecified() || ip.IsMulticast() {
		return fmt.Errorf("%s is not the address of an API server", a)
	}
	return nil
}

// endpoints is the object that lists the cluster's API servers. A kubelet may read it, but
// not the EndpointSlice with the same content (kubernetes v1.37,
// plugin/pkg/auth/authorizer/rbac/bootstrappolicy, NodeRules). The API server answers from
// its memory.
const endpoints = "/api/v1/namespaces/default/endpoints/kubernetes?resourceVersion=0"

// maxServers is the most API servers that are accepted from a cluster.
const maxServers = 64

// ask returns the API servers of the cluster. It returns an error rather than an empty list.
func ask(ctx context.Context, api kube.API) ([]netip.AddrPort, error) {
	data, err := api.Raw(ctx, endpoints)
	if err != nil {
		return nil, err
	}
	var answer struct {
		Subsets []struct {
			Addresses []struct{ IP string }
			Ports     []struct {
				Name string
				Port uint16
			}
		}
	}
	if err := json.Unmarshal(data, &answer); err != nil {
		return nil, fmt.Errorf("decode the API servers: %w", err)
	}
	var found []netip.AddrPort
	for _, subset := range answer.Subsets {
		for _, port := range subset.Ports {
			if port.Name != "https" && len(subset.Ports) > 1 {
				continue
			}
			for _, a := range subset.Addresses {
				ip, err := netip.ParseAddr(a.IP)
				if err != nil {
					return nil, fmt.Errorf("the cluster lists an API server at %q: %w", a.IP, err)
				}
				server := netip.AddrPortFrom(ip.Unmap(), port.Port)
				if err := usable(server); err != nil {
					return nil, err
				}
				found = append(found, server)
			}
		}
	}
	if len(found) == 0 {
		return nil, errors.New("the cluster lists no API server")
	}
	if len(found) > maxServers {
		return nil, fmt.Errorf("the cluster lists more than %d API servers", maxServers)
	}
	slices.SortFunc(found, netip.AddrPort.Compare)
	return slices.Compact(found), nil
}

// Access returns a load function for kube.NewClient that leads to the API server at an
// address, or to the one behind a balancer there, with the credentials of the kubelet.
func Access(files kube.Reader, address string) func(context.Context) (*rest.Config, error) {
	load := kube.FromKubeconfig(files, "https://"+address, kubeletConf)
	return func(ctx context.Context) (*rest.Config, error) {
		c, err := load(ctx)
		if err == nil {
			c.ServerName, c.Dial = config.ServerName, dial
		}
		return c, err
	}
}

// dial connects to a server. The connection ends when the server's kernel has acknowledged nothing
// for wait.Connect. It does so for a slow API server too, until its buffer is full.
func dial(ctx context.Context, network, address string) (net.Conn, error) {
	probes := net.KeepAliveConfig{Enable: true, Idle: time.Second, Interval: time.Second, Count: 3}
	d := net.Dialer{Timeout: wait.Connect, KeepAliveConfig: probes}
	conn, err := d.DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
	const tcpUserTimeout = 18 // see tcp(7); hactl runs on Linux only
	raw, err := conn.(*net.TCPConn).SyscallConn()
	if err == nil {
		err = raw.Control(func(fd uintptr) {
			_ = syscall.SetsockoptInt(int(fd), syscall.IPPROTO_TCP, tcpUserTimeout, int(wait.Connect.Milliseconds()))
		})
	}
	if err != nil {
		return nil, errors.Join(err, conn.Close())
	}
	return conn, nil
}
