// Package resolver reads resolv.conf, and says whether cluster DNS can work with a machine's.
package resolver

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/host"
)

const (
	// File is where programs look for their name servers.
	File = "/etc/resolv.conf"
	// CheckName is what --ignore-preflight-errors calls Loop.
	CheckName = "Resolver"

	resolvedFile = "/run/systemd/resolve/resolv.conf"
	sizeLimit    = 64 << 10
)

// Config is the content of a resolv.conf.
type Config struct {
	Servers []netip.Addr
	Search  []string
}

// Read reads the first 64 KiB of a file, and ignores what it does not know (resolv.conf(5)).
func Read(ctx context.Context, files host.Files, file string) (c Config, err error) {
	data, err := files.ReadHead(ctx, file, sizeLimit)
	for line := range strings.Lines(string(data)) {
		switch words := strings.Fields(line); {
		case len(words) < 2:
		case words[0] == "search":
			c.Search = words[1:]
		case words[0] == "nameserver":
			if server, err := netip.ParseAddr(words[1]); err == nil {
				c.Servers = append(c.Servers, server)
			}
		}
	}
	return c, err
}

// Loop returns a fault if CoreDNS would forward to itself on this machine, because the kubelet gives
// it a name server on the loopback. Configured is the kubelet's resolvConf, nil for the default.
func Loop(ctx context.Context, h host.Host, configured *string) *faults.Fault {
	file := File
	if configured != nil {
		file = *configured
	} else if status, err := h.Services().Status(ctx, "systemd-resolved.service"); err == nil && status.Active {
		file = resolvedFile
	}
	c, _ := Read(ctx, h, cmp.Or(file, "/dev/null")) // without a file, there is nothing to forward to
	i := slices.IndexFunc(c.Servers, func(a netip.Addr) bool { return a.IsLoopback() || a.IsUnspecified() })
	if i < 0 {
		return nil
	}
	return faults.CodePreflight.Fault(fmt.Sprintf("%s has the line \"nameserver %s\", which pods cannot use", file, c.Servers[i]),
		errors.New("CoreDNS would forward names to itself, and stop"),
		"replace that line with a name server that is not on the loopback, such as this machine's own address",
		"or write such a server into another file on each node, and name that in a KubeletConfiguration: resolvConf: /etc/resolv-pods.conf")
}
