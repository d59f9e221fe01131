package lbcheck

import (
	"context"
	"fmt"
	"strings"

	"github.com/hactl/hactl/internal/lb/idletimeout"
)

const (
	nginxFile = "/etc/nginx/nginx.conf"
	// cutsIdle is the warning that the balancer closes connections that are only silent.
	cutsIdle Answer = "cuts-idle"
)

// idleTimeouts judges those of a balancer on this host. Trying them would take too long, so the report lists them
// as not tried for any other.
func (i *Inspection) idleTimeouts(ctx context.Context) {
	file, timeouts := i.readTimeouts(ctx)
	if len(timeouts) == 0 && len(i.seen) > 0 {
		i.report.NotTried = append(i.report.NotTried, fmt.Sprintf(
			"idle timeouts; one below %s cuts kubectl logs -f. To read those of HAProxy or nginx, run this on the balancer", idletimeout.Shortest))
	}
	var names, settings []string
	for _, t := range timeouts {
		if t.Cuts() {
			names = append(names, t.Name)
			settings = append(settings, t.Name+" "+t.After.String())
		}
	}
	if len(names) > 0 {
		i.report.add(cutsIdle.finding("this host's balancer closes silent connections, such as that of kubectl logs -f",
			fmt.Errorf("%s has %s", file, strings.Join(settings, " and ")),
			"set "+strings.Join(names, " and ")+" to 4h, then reload the balancer"))
	}
}

// readTimeouts returns none unless a file on this host passes the address's port on to API servers.
func (i *Inspection) readTimeouts(ctx context.Context) (file string, _ []idletimeout.Timeout) {
	if i.Files == nil {
		return "", nil
	}
	route := idletimeout.Route{Port: i.Address.Port, ServerPorts: i.serverPorts()}
	data, _ := i.Files.ReadHead(ctx, haproxyFile, fileLimit) // most hosts have neither file
	if timeouts := idletimeout.HAProxy(data, route); len(timeouts) > 0 {
		return haproxyFile, timeouts
	}
	data, _ = i.Files.ReadHead(ctx, nginxFile, fileLimit)
	return nginxFile, idletimeout.Nginx(data, route)
}
