// Package outage gathers the picture for the rule of package survival on a node, from what etcd and the
// API show, and words the rule's refusals. It changes nothing.
package outage

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strconv"

	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/controlplane/survival"
)

// Etcd is what has been seen of an etcd cluster.
type Etcd struct {
	Report etcd.Report
	// Err is why there is no report.
	Err error

	links    links
	answered map[uint64]bool // in any report
}

// Confirm asks etcd, and asks again while members are silent.
func Confirm(ctx context.Context, cluster etcd.Reporter) Etcd {
	all := witness{cluster, map[uint64]bool{}}
	report, err := etcd.ConfirmHealth(ctx, all)
	if err != nil {
		return Etcd{Err: err}
	}
	seen := Glance(ctx, cluster, report)
	seen.answered = all.answered
	return seen
}

// witness remembers who has answered, because a slow member may miss just the last question.
type witness struct {
	etcd.Reporter
	answered map[uint64]bool
}

func (w witness) Health(ctx context.Context) (etcd.Report, error) {
	report, err := w.Reporter.Health(ctx)
	for _, m := range report.Members {
		w.answered[m.ID] = w.answered[m.ID] || m.Err == nil
	}
	return report, err
}

// Picture has the voting members. Those that isOn selects get the host; it may be nil.
func (e Etcd) Picture(host string, isOn func(etcd.Member) bool) survival.Picture {
	var p survival.Picture
	for _, m := range e.Report.Members {
		if m.Learner {
			continue
		}
		member := survival.Member{
			Name: e.Name(m.Member), Cluster: strconv.FormatUint(e.Report.ClusterID, 16),
			State: survival.Down, Leader: m.Leader, Led: m.Led, Peers: e.PeersOf(m.ID),
		}
		if m.Err == nil {
			member.State = survival.Up
		} else if e.answered[m.ID] {
			member.State = survival.Unsure
		}
		if isOn != nil && isOn(m.Member) {
			member.Host = host
		}
		p.Members = append(p.Members, member)
	}
	return p.Reconciled()
}

// Name returns what a picture calls a member: its title, with the ID if another has the same.
func (e Etcd) Name(m etcd.Member) string {
	isTwin := func(other etcd.MemberHealth) bool { return other.ID != m.ID && other.Title() == m.Title() }
	if slices.ContainsFunc(e.Report.Members, isTwin) {
		return fmt.Sprintf("%s (%x)", m.Title(), m.ID)
	}
	return m.Title()
}

// PeersOf returns the names of the members that answer and to which a member is connected, nil if it has not told them.
func (e Etcd) PeersOf(id uint64) []string {
	peers, told := e.links[id]
	if !told {
		return nil
	}
	names := []string{}
	for _, m := range e.Report.Members {
		if hasPeer(peers, m.ID) {
			names = append(names, e.Name(m.Member))
		}
	}
	return names
}

// PictureOn is Picture for a host that has a member, whether etcd lists it or not. Silence alone proves no
// death, so mayWork is then asked for another sign of that member's life.
func (e Etcd) PictureOn(host string, isOwn func(etcd.Member) bool, mayWork func() bool) survival.Picture {
	if slices.ContainsFunc(etcd.Others(e.Report.Members, 0), isOwn) {
		return e.Picture(host, isOwn)
	}
	own := survival.Member{Name: host, Host: host, State: survival.Down}
	if mayWork() {
		own.State = survival.Unsure
	}
	why := "etcd does not list this machine's member"
	if e.Err != nil {
		why = e.Err.Error()
	}
	return survival.Picture{Members: []survival.Member{own}, Unlisted: why}
}

// UsedBy returns the names of the voting members behind the --etcd-servers of the API server at an address.
// It returns nil, which means any, if a URL is of none of them, as with a proxy or another name.
func (e Etcd) UsedBy(urls []string, serverAddress string) (names []string) {
	for _, url := range urls {
		host := etcd.HostOf(url)
		if address, _ := netip.ParseAddr(host); address.IsLoopback() || host == "localhost" {
			host = serverAddress
		}
		isThere := func(clientURL string) bool { return etcd.HostOf(clientURL) == host }
		i := slices.IndexFunc(e.Report.Members, func(m etcd.MemberHealth) bool { return slices.ContainsFunc(m.ClientURLs, isThere) })
		if i < 0 {
			return nil
		}
		names = append(names, e.Name(e.Report.Members[i].Member))
	}
	return names
}
