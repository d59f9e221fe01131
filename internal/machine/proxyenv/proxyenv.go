// Package proxyenv says which addresses an environment sends to an HTTP proxy.
package proxyenv

import (
	"cmp"
	"errors"
	"net"
	"net/netip"
	"net/url"
	"slices"
	"strings"

	"golang.org/x/net/http/httpproxy"

	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/faults"
)

// CheckName is what --ignore-preflight-errors calls Exempt.
const CheckName = "HTTPProxy"

// variable returns the value that Go's programs use: that of the upper-case name comes first.
func variable(environ []string, name string) string {
	values := map[string]string{}
	for _, line := range environ {
		key, value, _ := strings.Cut(line, "=")
		values[key] = value
	}
	return cmp.Or(values[strings.ToUpper(name)], values[name])
}

// For returns the proxy of HTTPS requests to a name or an address, nil if there is none.
func For(environ []string, host string) *url.URL {
	settings := httpproxy.Config{HTTPSProxy: variable(environ, "https_proxy"), NoProxy: variable(environ, "no_proxy")}
	proxy, _ := settings.ProxyFunc()(&url.URL{Scheme: "https", Host: net.JoinHostPort(host, "443")}) // an invalid one is not used
	return proxy
}

// Exempt returns a *faults.Fault with the line to change unless no_proxy exempts all of the cluster's
// names, addresses and networks. A network is tried with the address that it is written with.
func Exempt(environ []string, inCluster ...string) error {
	var missing []string
	var proxy *url.URL
	for _, entry := range inCluster {
		sample := entry
		if network, err := netip.ParsePrefix(entry); err == nil {
			sample, entry = network.Addr().String(), network.Masked().String()
		}
		if p := For(environ, sample); entry != "" && p != nil && !slices.Contains(missing, entry) {
			proxy, missing = p, append(missing, entry)
		}
	}
	if proxy == nil {
		return nil
	}
	line := strings.TrimPrefix(variable(environ, "no_proxy")+","+strings.Join(missing, ","), ",")
	return faults.CodePreflight.Fault("no_proxy lacks the cluster's own addresses: "+strings.Join(missing, ", "),
		errors.New("the components would send their requests to each other to the proxy "+textfile.Foreign(proxy.Host)),
		"on each host, set no_proxy and NO_PROXY where the proxy is set, such as in /etc/environment, and log in again: no_proxy="+line,
		"or, if the proxy does reach them, add "+CheckName+" to --ignore-preflight-errors or nodeRegistration.ignorePreflightErrors")
}
