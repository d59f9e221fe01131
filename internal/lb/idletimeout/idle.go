// Package idletimeout reads from a load balancer's configuration how long a connection to the API may be silent.
package idletimeout

import (
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Shortest is the shortest timeout that kubectl outlasts. It pings a silent connection after 30 s
// (k8s.io/apimachinery v0.37, pkg/util/net/http.go), and needs some time for the answer.
const Shortest = 35 * time.Second

// Route is the way of the API's connections: from a port of the balancer to one of the servers' ports.
type Route struct {
	Port        uint16
	ServerPorts []uint16
}

// Timeout is one setting.
type Timeout struct {
	// Name is as in the file, and After is zero if connections may be silent without end.
	Name  string
	After time.Duration
}

// Cuts reports whether it ends a command such as kubectl logs -f.
func (t Timeout) Cuts() bool { return t.After > 0 && t.After < Shortest }

var comment = regexp.MustCompile(`(?m)#.*$`)

// hasPort reports whether one of a list of addresses, which may be only ports, has one of the ports.
func hasPort(addresses string, ports ...uint16) bool {
	for address := range strings.SplitSeq(addresses, ",") {
		port, err := strconv.ParseUint(address[strings.LastIndex(address, ":")+1:], 10, 16)
		if err == nil && slices.Contains(ports, uint16(port)) {
			return true
		}
	}
	return false
}

// duration reads a number with a unit, or else with the usual one.
func duration(text, usualUnit string) (_ time.Duration, valid bool) {
	if days, err := strconv.ParseUint(strings.TrimSuffix(text, "d"), 10, 16); err == nil && strings.HasSuffix(text, "d") {
		return time.Duration(days) * 24 * time.Hour, true
	}
	if _, err := strconv.ParseUint(text, 10, 64); err == nil {
		text += usualUnit
	}
	d, err := time.ParseDuration(text)
	return d, err == nil
}
