package health

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/report"
)

// Host is a row of the brief text: one machine, with all that it runs.
type Host struct {
	Name, Role, Address string
	// Remarks follow the "ok" of its state.
	Remarks []string

	version, etcd string
}

// IsInOrder reports whether the tables of PrintDetails would show nothing that is wrong or unknown. That is more than
// Healthy: a part that could not be read needs no attention, but must be seen.
func (r *Status) IsInOrder() bool {
	isUnread := cmp.Or(r.Nodes.Error, r.Etcd.Error, r.APIServers.Error, r.Certificates.Error, r.Tokens.Error) != ""
	if len(r.Findings) > 0 || r.Incomplete || isUnread {
		return false
	}
	nodeFails := slices.ContainsFunc(r.Nodes.Items, func(n Node) bool { return !n.Ready })
	memberFails := slices.ContainsFunc(r.Etcd.Members, func(m Member) bool { return m.Error != "" })
	serverFails := slices.ContainsFunc(r.APIServers.Items, func(s APIServer) bool { return s.State != OK })
	kubeVIPFails := slices.ContainsFunc(r.KubeVIP, func(k nodeinfo.KubeVIP) bool { return !k.Works })
	return !nodeFails && !memberFails && !serverFails && !kubeVIPFails
}

// PrintBrief takes the place of PrintDetails for a status that IsInOrder. Its one table has a row for each machine:
// first the listed ones, and then the other nodes and members of etcd.
func (r *Status) PrintBrief(p *report.Printer, listed []Host) {
	r.printViewpoint(p)
	p.Line("")
	printHosts(p, r.hosts(listed))
	if r.Datastore == nil {
		r.Etcd.printQuorum(p, r.Needed)
	} else {
		p.Line("")
		r.Datastore.print(p)
	}
	p.Line("")
	r.printFirstExpiry(p)
	if len(r.Tokens.Items) > 0 {
		r.printTokens(p)
	}
	if r.Uploaded.There {
		r.printUploaded(p)
	}
	if r.Snapshots != nil {
		r.Snapshots.Print(p, r.At)
	}
	r.losses(p)
	p.Line("for all details        add -v 1")
	r.attention(p)
}

// hosts joins the listed hosts, the nodes and the members of etcd.
func (r *Status) hosts(listed []Host) []Host {
	hosts := slices.Clone(listed)
	rows := map[string]int{}
	for i, h := range hosts {
		rows[h.Name] = i
	}
	rowOf := func(h Host) *Host {
		if _, known := rows[h.Name]; !known {
			rows[h.Name] = len(hosts)
			hosts = append(hosts, h)
		}
		return &hosts[rows[h.Name]]
	}
	for _, n := range r.Nodes.Items {
		role := nodeinfo.Worker
		if n.ControlPlane() {
			role = nodeinfo.ControlPlane
		}
		h := rowOf(Host{Name: n.Name, Role: string(role), Address: n.Address})
		h.version = n.Version
		holds := func(k nodeinfo.KubeVIP) bool { return k.Node == n.Name && k.Holds }
		if slices.ContainsFunc(r.KubeVIP, holds) {
			h.Remarks = append(h.Remarks, "holds kube-vip's address")
		}
		if n.Cordoned {
			h.Remarks = append(h.Remarks, "cordoned")
		}
	}
	for _, m := range r.Etcd.Members {
		name := m.Title()
		_, isKnown := rows[name]
		// Other installers do not name a member after its host.
		if i := slices.IndexFunc(hosts, func(h Host) bool { return h.Address == m.Address && h.etcd == "" }); !isKnown && i >= 0 {
			name = hosts[i].Name
		}
		rowOf(Host{Name: name, Role: "etcd", Address: m.Address}).etcd = m.Role
	}
	return hosts
}

// printHosts leaves out the workers of a large cluster about which there is nothing to say.
func printHosts(p *report.Printer, hosts []Host) {
	shown := hosts
	if len(hosts) > mostRows {
		isPlain := func(h Host) bool { return h.Role == string(nodeinfo.Worker) && len(h.Remarks) == 0 }
		shown = slices.DeleteFunc(slices.Clone(hosts), isPlain)
	}
	plain := len(hosts) - len(shown)
	hidden := max(len(shown)-mostRows, 0)
	p.Table("HOST\tROLE\tADDRESS\tVERSION\tETCD\tSTATE", func(row func(...string)) {
		for _, h := range shown[:len(shown)-hidden] {
			state := strings.Join(append([]string{"ok"}, h.Remarks...), ", ")
			row(h.Name, h.Role, cmp.Or(h.Address, "-"), cmp.Or(h.version, "-"), cmp.Or(h.etcd, "-"), state)
		}
	})
	if hidden > 0 {
		p.Line("and %d more; to see all: --output json", hidden+plain)
	} else if plain > 0 {
		p.Line("and %s ok", count(plain, "more worker, which is", "more workers, which are"))
	}
}

// printFirstExpiry writes one line for all certificates. One that is near its end is a finding.
func (r *Status) printFirstExpiry(p *report.Printer) {
	if len(r.Certificates.Items) == 0 || r.Certificates.Items[0].Expires == nil {
		return
	}
	text := fmt.Sprintf("valid for %s on %s", remaining(r.Certificates.Items[0].Expires.Sub(r.At)), r.Node)
	if r.Renewal != nil && r.Renewal.Enabled {
		text += "; renewal is on"
	} else if r.Renewal != nil {
		text += "; renewal is off"
	}
	p.Line("certificates           %s", text)
}
