package idletimeout

import (
	"regexp"
	"slices"
	"time"
)

// nginxDefault is that of proxy_timeout (ngx_stream_proxy_module).
const nginxDefault = 10 * time.Minute

var nginxDirective = regexp.MustCompile(`\b(listen|server|proxy_pass|proxy_timeout)\s+([^\s;{]+)`)

// Nginx returns the timeout of a route in an nginx.conf that has no other route, and otherwise none.
func Nginx(file []byte, r Route) []Timeout {
	values := map[string][]string{}
	for _, directive := range nginxDirective.FindAllStringSubmatch(comment.ReplaceAllString(string(file), ""), -1) {
		values[directive[1]] = append(values[directive[1]], directive[2])
	}
	listens := slices.ContainsFunc(values["listen"], func(address string) bool { return hasPort(address, r.Port) })
	targets := slices.Concat(values["server"], values["proxy_pass"])
	serves := slices.ContainsFunc(targets, func(address string) bool { return hasPort(address, r.ServerPorts...) })
	timeouts := values["proxy_timeout"]
	isOnlyRoute := len(values["proxy_pass"]) == 1 && len(timeouts) <= 1
	if !listens || !serves || !isOnlyRoute {
		return nil
	}
	if len(timeouts) == 0 {
		return []Timeout{{Name: "proxy_timeout", After: nginxDefault}}
	}
	after, valid := duration(timeouts[0], "s")
	if !valid {
		return nil
	}
	return []Timeout{{Name: "proxy_timeout", After: after}}
}
