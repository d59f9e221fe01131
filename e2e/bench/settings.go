//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/hactl/hactl/e2e/nodes"
)

// A balancer is what clients find at the endpoint of the cluster. All but a virtual
// address are the lab's HAProxy with another configuration.
type balancer struct {
	name, title string
	virtual     bool
	change      *regexp.Regexp // the part of the lab's configuration that differs, nil for none
	to          string         // what it is replaced with
}

// String returns the name.
func (b balancer) String() string { return b.name }

var balancers = []balancer{
	{name: "readyz", title: "HAProxy that checks `/readyz`"},
	// This is how many guides for kubeadm configure it. A server is used ten seconds
	// after its port is open, and then gets few connections at first: others wait.
	{name: "tcp", title: "HAProxy that checks only the port",
		change: regexp.MustCompile(`(?s)option httpchk.*?default-server [^\n]*`),
		to:     "option tcp-check\n    default-server check inter 10s downinter 5s rise 2 fall 2 slowstart 60s maxconn 250 maxqueue 256 weight 100"},
	// No request has a megabyte at its start, so a connection that was accepted too early
	// is never forwarded.
	{name: "silent", title: "a balancer that never answers early connections",
		change: regexp.MustCompile(`bind :6443`),
		to:     "bind :6443\n    tcp-request inspect-delay 1h\n    tcp-request content accept if { nbsrv(control-planes) gt 0 }\n    tcp-request content accept if { req.len gt 1000000 }"},
	{name: "virtual", title: "no balancer: an address on the first control plane", virtual: true},
}

// A speed is the share of the machine that the nodes get.
type speed struct {
	name, title string
	share       float64
}

// String returns the name.
func (s speed) String() string { return s.name }

var speeds = []speed{
	{name: "as-is", share: 1},
	{name: "half", title: "half the processor time", share: 0.5},
}

// A setting is one row of the summary.
type setting struct {
	balancer
	speed
}

// settings returns the selected balancers, all with the first of the selected speeds,
// and then the first balancer with the other speeds. Both lists are separated by commas.
func settings(balancerList, speedList string) ([]setting, error) {
	chosen, err1 := choose("--balancers", balancerList, balancers)
	paces, err2 := choose("--machines", speedList, speeds)
	if err := errors.Join(err1, err2); err != nil {
		return nil, err
	}
	var list []setting
	for _, b := range chosen {
		list = append(list, setting{b, paces[0]})
	}
	for _, s := range paces[1:] {
		list = append(list, setting{chosen[0], s})
	}
	return list, nil
}

// choose returns the elements whose names are in the value of a flag, a list separated by
// commas, in their own order. An empty list selects all.
func choose[T fmt.Stringer](flag, list string, all []T) ([]T, error) {
	if list == "" {
		return all, nil
	}
	wanted := strings.Split(list, ",")
	for _, name := range wanted {
		if !slices.ContainsFunc(all, func(one T) bool { return one.String() == name }) {
			return nil, fmt.Errorf("%s: %q is unknown; want some of %s", flag, name, names(all))
		}
	}
	return slices.DeleteFunc(slices.Clone(all), func(one T) bool { return !slices.Contains(wanted, one.String()) }), nil
}

// names returns the names of the elements, separated by commas.
func names[T fmt.Stringer](all []T) string {
	var list []string
	for _, one := range all {
		list = append(list, one.String())
	}
	return strings.Join(list, ",")
}

// endpoint returns the address and port of the cluster.
func (b balancer) endpoint(lab *nodes.Lab) string {
	if b.virtual {
		return nodes.SpareAddress.String() + ":6443"
	}
	return lab.Endpoint()
}

// setUp prepares clean nodes. HAProxy, if the lab has it, has noticed that no server is ready.
func (b balancer) setUp(ctx context.Context, lab *nodes.Lab) error {
	if b.virtual {
		_, err := lab.Node("cp-1").Run(ctx, "ip", "address", "add", nodes.SpareAddress.String()+"/32", "dev", "host0")
		return err
	}
	host := lab.Node("lb-1")
	if host == nil {
		return nil
	}
	if b.change != nil {
		conf, err := host.ReadFile(ctx, haproxyFile)
		if err != nil {
			return err
		}
		changed, err := b.configure(string(conf))
		if err != nil {
			return err
		}
		if err := host.WriteFile(ctx, haproxyFile, []byte(changed), 0o644); err != nil {
			return err
		}
	}
	_, err := host.Run(ctx, "sh", "-ec", `systemctl restart haproxy
for server in cp-1 cp-2 cp-3; do echo "set server control-planes/$server health down" | socat - /run/haproxy/admin.sock; done`)
	return err
}

const haproxyFile = "/etc/haproxy/haproxy.cfg"

// configure changes the lab's configuration of HAProxy.
func (b balancer) configure(conf string) (string, error) {
	if len(b.change.FindAllString(conf, -1)) != 1 {
		return "", fmt.Errorf("balancer %s: the lab's configuration of HAProxy does not have %s once", b.name, b.change)
	}
	return b.change.ReplaceAllLiteralString(conf, b.to), nil
}
