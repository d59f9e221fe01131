package status

import (
	"context"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/phases/health"
)

func reportProxy(_ context.Context, s *health.Status) {
	s.Findings = slices.Insert(s.Findings, 0, proxyFindings(s.Report, http.ProxyFromEnvironment)...)
}

// proxyFindings names the proxy if the API cannot be read and its requests go through
// one. The probes of single servers connect directly, so they may still succeed.
func proxyFindings(r *health.Report, proxy func(*http.Request) (*url.URL, error)) []faults.Finding {
	if r.Nodes.Error == "" {
		return nil
	}
	var hosts []string
	var through string
	for _, s := range r.APIServers.Items {
		server, err := url.Parse(s.URL)
		if err != nil {
			continue
		}
		if via, err := proxy(&http.Request{URL: server}); err == nil && via != nil {
			hosts, through = append(hosts, server.Hostname()), via.Host
		}
	}
	if len(hosts) == 0 {
		return nil
	}
	slices.Sort(hosts)
	return []faults.Finding{{
		Code: faults.ProxyInterferes,
		What: "requests to the API go through the proxy " + through + ", and fail",
		Fix:  faults.Words("add " + strings.Join(slices.Compact(hosts), ",") + " to NO_PROXY, or unset HTTPS_PROXY and https_proxy"),
	}}
}
