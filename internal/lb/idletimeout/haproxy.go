package idletimeout

import (
	"maps"
	"slices"
	"strings"
)

// proxy is a frontend, a backend, or both.
type proxy struct {
	name string
	// timeouts has the values by their kinds, such as "client", with those of its defaults.
	timeouts        map[string]string
	backends        []string
	listens, serves bool
}

// HAProxy returns the timeouts of a route in a haproxy.cfg, none if the file does not show them.
func HAProxy(file []byte, r Route) []Timeout {
	proxies := parseProxies(file, r)
	for _, front := range proxies {
		for _, back := range proxies {
			connected := front == back || slices.Contains(front.backends, back.name)
			if front.listens && connected && back.serves {
				return timeoutsOf(front, back)
			}
		}
	}
	return nil
}

// timeoutsOf follows HAProxy's configuration manual 2.6: timeout tunnel supersedes the two others.
func timeoutsOf(front, back *proxy) (list []Timeout) {
	values := map[string]string{"client": front.timeouts["client"], "server": back.timeouts["server"]}
	if tunnel := back.timeouts["tunnel"]; tunnel != "" {
		values = map[string]string{"tunnel": tunnel}
	}
	for _, kind := range slices.Sorted(maps.Keys(values)) {
		after, valid := duration(values[kind], "ms")
		if !valid && values[kind] != "" { // such as a variable
			return nil
		}
		list = append(list, Timeout{Name: "timeout " + kind, After: after})
	}
	return list
}

func parseProxies(file []byte, r Route) (proxies []*proxy) {
	newProxy := func() *proxy { return &proxy{timeouts: map[string]string{}} }
	current := newProxy()
	latest := newProxy()
	named := map[string]*proxy{}
	for line := range strings.Lines(comment.ReplaceAllString(string(file), "")) {
		words := append(strings.Fields(line), "", "", "", "") // so that a short line needs no check
		switch words[0] {
		case "defaults", "frontend", "backend", "listen":
			current = newProxy()
			current.name = words[1]
			if base := named[words[3]]; words[2] == "from" && base != nil {
				current.timeouts = maps.Clone(base.timeouts)
			} else if words[0] != "defaults" {
				current.timeouts = maps.Clone(latest.timeouts)
			}
			if words[0] == "defaults" {
				latest = current
				named[current.name] = current
			} else {
				proxies = append(proxies, current)
			}
		case "global", "peers", "resolvers", "mailers", "ring", "log-forward": // some have lines of the same form
			current = newProxy()
		case "timeout":
			current.timeouts[words[1]] = words[2]
		case "bind":
			current.listens = current.listens || hasPort(words[1], r.Port)
		case "server":
			current.serves = current.serves || hasPort(words[2], r.ServerPorts...)
		case "default_backend", "use_backend":
			current.backends = append(current.backends, words[1])
		}
	}
	return proxies
}
