package spec

import (
	"cmp"
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/kubeadm/wire"
)

// destination leaves out what a shell would interpret: ssh passes the host and the user to
// ProxyCommand as they are (CVE-2023-51385).
var destination = regexp.MustCompile(`^[\w:][\w.@:/\[\]-]{0,254}$`)

// IsDestination reports whether a text may be passed to ssh as a destination or a user.
func IsDestination(s string) bool { return destination.MatchString(s) && !strings.Contains(s, "@-") }

// withPort matches [USER@]HOST:PORT, which ssh would take for the name of a host.
var withPort = regexp.MustCompile(`^([^:/]+|[^:/]*\[.+\]):\d+$`)

// HasPort reports whether a destination has a port, but lacks the ssh:// that this needs.
func HasPort(s string) bool { return withPort.MatchString(s) }

// IsName reports whether a text can name a host.
func IsName(s string) bool { return len(validation.IsDNS1123Subdomain(s)) == 0 }

func (l *loader) readHosts(hosts []wire.Host) {
	if len(hosts) > MaxHosts {
		l.problem("hosts", "let another engine manage the workers: hactl cluster export --help",
			"has %d entries; the limit is %d", len(hosts), MaxHosts)
		return
	}
	first := map[[2]string]string{}
	for i, w := range hosts {
		at := fmt.Sprintf("hosts[%d]", i)
		unique := func(field, value string) {
			key := [2]string{field, value}
			if other, seen := first[key]; seen && value != "" {
				l.problem(at+"."+field, "list each machine once", "%q is also used by %s", value, other)
			}
			first[key] = cmp.Or(first[key], at)
		}
		h := l.readHost(at, w)
		unique("name", h.Name)
		unique("ssh", w.SSH)
		if h.Address.IsValid() {
			unique("address", h.Address.String())
		}
		l.Hosts = append(l.Hosts, h)
	}
	if len(l.Present(ControlPlane)) == 0 {
		l.problem("hosts", "add a host with role: control-plane", "has no control plane")
	}
}

func (l *loader) readHost(at string, w wire.Host) Host {
	h := Host{Name: w.Name, Role: cmp.Or(l.role(at, w.Role), Worker), Absent: w.Absent}
	if !IsName(w.Name) {
		l.problem(at+".name", "use lower-case letters, digits, - and .", "%q is not a node name", w.Name)
	}
	if a, err := netip.ParseAddr(w.Address); err == nil && a.Zone() == "" && a.IsGlobalUnicast() {
		h.Address = a.Unmap()
	} else {
		l.problem(at+".address", "write one such as 10.0.0.11; a host name belongs in the field ssh",
			"%q is not an IP address that other hosts can reach", w.Address)
	}
	h.Destination = cmp.Or(w.SSH, h.Address.String())
	if w.SSH != "" && !IsDestination(w.SSH) {
		l.problem(at+".ssh", "write [USER@]HOST or ssh://[USER@]HOST:PORT; options belong in ssh.configFile",
			"%q is not an SSH destination", w.SSH)
	} else if HasPort(w.SSH) {
		l.problem(at+".ssh", "write ssh://"+w.SSH, "ssh takes a port only in a URL")
	}
	if w.HostSettings != nil {
		h.own = *w.HostSettings
		l.checkSettings(at+".", h.Role, h.own)
	}
	if w.Node != nil {
		h.registration = *w.Node
		if h.Role == Etcd || h.Role == LoadBalancer {
			l.problem(at+".nodeRegistration", "remove it", "a host with the role %s is not a node", h.Role)
		}
	}
	return h
}

func (l *loader) role(at, name string) Role {
	if !slices.Contains([]Role{"", ControlPlane, Worker, Etcd, LoadBalancer}, Role(name)) {
		l.problem(at+".role", "use control-plane, worker, etcd or load-balancer", "%q is not a role", name)
	}
	return Role(name)
}

// checkRegistrations validates each host's own settings as a join would.
func (l *loader) checkRegistrations() {
	var noDefaults Spec
	for i, h := range l.Hosts {
		h.own = wire.HostSettings{} // checkSettings has seen these
		join := config.JoinNode{Node: noDefaults.Registration(h)}
		join.Default()
		for _, p := range join.Validate() {
			if p.Path == "nodeRegistration.name" {
				if IsName(h.Name) {
					l.problem(fmt.Sprintf("hosts[%d].name", i), "choose a shorter name", "%s", p.What)
				}
			} else if strings.HasPrefix(p.Path, "nodeRegistration.") {
				l.problem(fmt.Sprintf("hosts[%d].%s", i, p.Path), p.Fix, "%s", p.What)
			}
		}
	}
}

// warnOfTwoMembers is for a file with more hosts than one, and no more safety.
func (l *loader) warnOfTwoMembers() {
	if len(l.Present(ControlPlane)) == 2 && l.Stacked() {
		l.Warnings = append(l.Warnings, "with two control planes, neither may fail, because etcd needs a majority; use one or three")
		l.Documents.Warnings = l.Warnings
	}
}
