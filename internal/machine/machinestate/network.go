package machinestate

import (
	"context"
	"regexp"
	"slices"
	"strings"
)

// podBridge has a carrier, its MTU and its hardware address only from the pods that are on it.
const podBridge = "cni0"

// The beginnings of the names of things that the comparison tells apart.
const (
	theLink            = "the link "
	theHardwareAddress = "the hardware address of "
	theAddress         = "the address "
	theRoute           = "the route "
)

// isPodLink reports whether a link comes and goes with a pod, or has the addresses of Services.
func isPodLink(name string) bool { return hasPrefix(name, "veth", "cali", "lxc", "tap", "kube-ipvs") }

// isLossOfBridge reports whether the pods' bridge, or one of its addresses or routes, is gone.
func (c Change) isLossOfBridge() bool { return c.How == Gone && c.isOfBridge() }

func (c Change) isOfBridge() bool {
	return c.isNetwork() && !c.isFilter() && slices.Contains(strings.Fields(c.Thing), podBridge)
}

// isRouteThrough reports whether a host is the gateway of a route, as it is for its pods in a network without tunnels.
// That host has no such route itself.
func (c Change) isRouteThrough(host State) bool {
	gateway := after(strings.Fields(c.Thing), "via")
	for address := range host[Addresses] {
		if c.Area == Routes && strings.HasPrefix(address, theAddress+gateway+"/") {
			return true
		}
	}
	return false
}

// awaitsFirstPod reports whether the machine has neither the bridge nor a link that belongs on it.
// That is normal after a boot, because the first pod creates the bridge.
func (r reader) awaitsFirstPod(ctx context.Context) bool {
	out, err := r.host.Probe(ctx, "ip", "-o", "link", "show")
	return err == nil && !slices.ContainsFunc(rows(string(out)), func(words []string) bool {
		return len(words) > 1 && hasPrefix(words[1], "veth", podBridge)
	})
}

// links reads the output of ip-link(8), such as "2: eth0@if5: <BROADCAST,UP,LOWER_UP> mtu 1500 qdisc noqueue".
func (r reader) links(ctx context.Context) Things {
	out, err := r.host.Probe(ctx, "ip", "-o", "link", "show")
	if err != nil {
		return nil
	}
	things, list := Things{}, rows(string(out))
	for _, words := range list {
		if len(words) < 3 || isPodLink(words[1]) {
			continue
		}
		name, _, _ := strings.Cut(strings.TrimSuffix(words[1], ":"), "@")
		flags := strings.Split(strings.Trim(words[2], "<>"), ",")
		state := "up"
		switch {
		case !slices.Contains(flags, "UP"):
			state = "down"
		case slices.Contains(flags, "NO-CARRIER") && name != podBridge:
			state = "without a carrier"
		}
		if slices.Contains(flags, "NOARP") {
			state += ", without ARP"
		}
		if master := after(words, "master"); master != "" {
			state += ", as a port of " + master
		}
		things[theLink+name], things["the MTU of "+name], things["the qdisc of "+name] = state, after(words, "mtu"), after(words, "qdisc")
		if address := after(words, "link/ether"); address != "" && name != podBridge {
			things[theHardwareAddress+name] = address
		}
	}
	// The bridge's flags do not show that its last pod has just left: the kernel updates them up to a second later.
	if !slices.ContainsFunc(list, func(words []string) bool { return after(words, "master") == podBridge }) {
		delete(things, "the MTU of "+podBridge)
	}
	return things
}

var virtualBlock = regexp.MustCompile(`virtual_ipaddress\s*\{\s*([0-9a-fA-F.:]+)`)

// withoutPassing leaves out the rows about the links of pods, about link-local addresses, and about the
// address that Keepalived moves between hosts.
func (r reader) withoutPassing(ctx context.Context, list [][]string) [][]string {
	virtual := virtualBlock.FindStringSubmatch(r.text(ctx, "/etc/keepalived/keepalived.conf"))
	passes := func(word string) bool {
		address, _, _ := strings.Cut(word, "/")
		return isPodLink(word) || hasPrefix(word, "fe80:", "ff00:") || virtual != nil && address == virtual[1]
	}
	return slices.DeleteFunc(list, func(words []string) bool {
		// A gateway is often link-local.
		return slices.ContainsFunc(words, func(word string) bool { return passes(word) && word != after(words, "via") })
	})
}

func (r reader) addresses(ctx context.Context) Things {
	out, err := r.host.Probe(ctx, "ip", "-o", "address", "show")
	if err != nil {
		return nil
	}
	things := Things{}
	for _, words := range r.withoutPassing(ctx, rows(string(out))) {
		if len(words) > 3 && !slices.Contains(words, "temporary") {
			things[theAddress+words[3]+" of "+words[1]] = ""
		}
	}
	return things
}

// passingWords are the parts of a route that change by themselves.
var passingWords = regexp.MustCompile(` (expires \S+|linkdown|pref medium|nhid \d+)`)

func (r reader) routes(ctx context.Context) Things {
	out, err := r.host.Probe(ctx, "ip", "-o", "route", "show", "table", "all")
	if err != nil {
		return nil
	}
	things := Things{}
	for _, words := range r.withoutPassing(ctx, rows(string(out))) {
		// IPv6 has a local route for each temporary address.
		followsAddress := words[0] == "local" && len(words) > 1 && strings.Contains(words[1], ":")
		if !followsAddress && !slices.Contains([]string{"broadcast", "anycast", "multicast"}, words[0]) {
			things[theRoute+passingWords.ReplaceAllString(strings.Join(words, " "), "")] = ""
		}
	}
	for _, family := range []string{"4", "6"} {
		rules, _ := r.host.Probe(ctx, "ip", "-"+family, "rule", "show") // a kernel may lack the family
		for _, words := range rows(string(rules)) {
			things["the IPv"+family+" routing rule "+strings.Join(words, " ")] = ""
		}
	}
	return things
}

// neighbors returns the permanent entries, and the peers of tunnels. Those of a tunnel get another hardware
// address whenever that peer boots.
func (r reader) neighbors(ctx context.Context) Things {
	out, err := r.host.Probe(ctx, "ip", "neighbor", "show", "nud", "permanent")
	if err != nil {
		return nil
	}
	things := Things{}
	for _, words := range r.withoutPassing(ctx, rows(string(out))) {
		things["the permanent neighbor "+words[0]+" on "+after(words, "dev")] = ""
	}
	out, _ = r.host.Probe(ctx, "bridge", "fdb", "show") // it comes with ip
	for _, words := range rows(string(out)) {
		if peer := after(words, "dst"); peer != "" && slices.Contains(words, "permanent") {
			things["the tunnel to "+peer+" on "+after(words, "dev")] = ""
		}
	}
	return things
}

func (r reader) nameResolution(ctx context.Context) Things {
	const mostHostLines = 500
	things := Things{}
	settings := map[string]string{"nameserver": "the name server", "search": "the search list", "options": "the line options"}
	for _, file := range []string{"/etc/resolv.conf", "/run/systemd/resolve/resolv.conf"} {
		for _, words := range rows(r.text(ctx, file)) {
			if setting := settings[words[0]]; setting != "" {
				things.add(setting+" in "+file, strings.Join(words[1:], " "))
			}
		}
	}
	for _, words := range rows(withoutComments(r.text(ctx, "/etc/nsswitch.conf"))) {
		if words[0] == "hosts:" {
			things["the line hosts in /etc/nsswitch.conf"] = strings.Join(words[1:], " ")
		}
	}
	hosts := rows(withoutComments(r.text(ctx, "/etc/hosts")))
	for _, words := range hosts[:min(len(hosts), mostHostLines)] {
		for _, name := range words[1:] {
			things.add(name+" in /etc/hosts", words[0])
		}
	}
	return things
}

var comment = regexp.MustCompile(`#.*`)

func withoutComments(text string) string { return comment.ReplaceAllString(text, "") }
