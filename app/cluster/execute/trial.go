package execute

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hactl/hactl/app/cluster/advice"
	"github.com/hactl/hactl/app/cluster/failure"
	"github.com/hactl/hactl/app/cluster/fleet"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/machine/firewall"
	"github.com/hactl/hactl/internal/report"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/machine/trynetwork"
)

// tryNetwork returns a fault with what does not pass between the hosts. Only what fails again, with
// more time, counts.
func (x *executor) tryNetwork(ctx context.Context, host string, orders map[string]*trynetwork.Order) (err error) {
	for _, patience := range []time.Duration{2 * time.Second, 10 * time.Second} {
		var reports map[string]*trynetwork.Report
		err = x.persist(ctx, host, func() (err error) {
			reports, err = x.trial(ctx, orders, patience)
			return err
		})
		if err == nil {
			err = judgeTrial(orders, reports)
		}
		if err == nil || ctx.Err() != nil || fleet.IsSilence(err) {
			break
		}
	}
	return err
}

// trial lets all hosts send once all listen, and ends when all have sent.
func (x *executor) trial(ctx context.Context, orders map[string]*trynetwork.Order, patience time.Duration) (map[string]*trynetwork.Report, error) {
	ctx, cancel := context.WithTimeout(ctx, settleTimeout)
	defer cancel()
	token := rand.Text()
	var listening, sent, ended sync.WaitGroup
	listening.Add(len(orders))
	sent.Add(len(orders))
	var problems failure.List
	silences := make(chan error, len(orders))
	reports := map[string]*trynetwork.Report{}
	for name, order := range orders {
		own, result := *order, &trynetwork.Report{}
		own.Token, own.Patience, reports[name] = token, patience, result
		passed := map[string]func(){trynetwork.Listen: sync.OnceFunc(listening.Done), trynetwork.Send: sync.OnceFunc(sent.Done)}
		input, feed := io.Pipe()
		ended.Go(func() {
			// A write fails only after the command has ended, with an error of its own.
			_ = json.NewEncoder(feed).Encode(own)
			listening.Wait()
			_, _ = io.WriteString(feed, "\n")
			sent.Wait()
			_ = feed.Close()
		})
		ended.Go(func() {
			data, err := x.fleet.Host(name).Run(ctx, fleet.Call{Argv: []string{"hactl", "node", "try-network"}, Stdin: input, Harmless: true, Events: func(e fleet.Event) {
				if pass := passed[e.Phase]; pass != nil && e.Kind == workflow.Finished {
					pass()
				}
			}})
			_ = input.Close()
			for _, pass := range passed {
				pass()
			}
			if err == nil {
				err = json.Unmarshal(data, result)
			}
			problems.Add(name, err)
			if fleet.IsSilence(err) {
				silences <- err
			}
		})
	}
	ended.Wait()
	if len(silences) > 0 { // the list keeps only the text of an error
		return nil, errors.Join(problems.Err(), <-silences)
	}
	return reports, problems.Err()
}

// blockage is traffic that does not reach a host.
type blockage struct {
	to   string
	what firewall.Opening
}

func judgeTrial(orders map[string]*trynetwork.Order, reports map[string]*trynetwork.Report) error {
	nameOf := map[netip.Addr]string{}
	for name, o := range orders {
		nameOf[o.Address] = name
	}
	var blocked []blockage
	senders, why := map[blockage][]string{}, map[blockage]string{}
	for _, from := range slices.Sorted(maps.Keys(orders)) {
		if r := reports[from]; r.Taken != "" && orders[from].Free.IsValid() {
			return faults.CodePreflight.Fault(fmt.Sprintf("the virtual address %s is not free", orders[from].Free),
				errors.New("seen from "+from+", "+textfile.Foreign(r.Taken)), "choose an address that no machine has, and that DHCP does not hand out")
		}
		for _, peer := range orders[from].Peers {
			for _, lost := range lostTraffic(orders[from].Address, peer, reports[from], reports[nameOf[peer.Address]]) {
				b := blockage{nameOf[peer.Address], lost.What}
				if senders[b] == nil {
					blocked = append(blocked, b)
				}
				senders[b], why[b] = append(senders[b], from), textfile.Foreign(lost.Error)
			}
		}
	}
	if len(blocked) == 0 {
		return nil
	}
	var lines []string
	for _, b := range blocked[:min(len(blocked), report.Most)] {
		lines = append(lines, fmt.Sprintf("%s from %s to %s: %s", b.what, report.Names(senders[b], report.Most), b.to, why[b]))
	}
	if more := len(blocked) - len(lines); more > 0 {
		lines = append(lines, fmt.Sprintf("and %d more", more))
	}
	return faults.CodePreflight.Fault("traffic that the cluster needs does not pass between the hosts",
		errors.New(strings.Join(lines, "\n")), trialFixes(blocked, orders, reports)...)
}

// lostTraffic believes a host only about traffic that it had to send.
func lostTraffic(from netip.Addr, peer trynetwork.Peer, sender, receiver *trynetwork.Report) (lost []trynetwork.Traffic) {
	expected := append([]firewall.Opening{trynetwork.FullSize}, peer.Send...)
	for _, port := range peer.TCP {
		expected = append(expected, firewall.TCP(int(port)))
	}
	for _, what := range expected {
		i := slices.IndexFunc(sender.Failed, func(t trynetwork.Traffic) bool { return t.Peer == peer.Address && t.What == what })
		if i >= 0 {
			lost = append(lost, sender.Failed[i])
		} else if slices.Contains(peer.Send, what) && !slices.Contains(receiver.Heard, trynetwork.Traffic{Peer: from, What: what}) {
			lost = append(lost, trynetwork.Traffic{What: what, Error: "nothing arrives"})
		}
	}
	return lost
}

func trialFixes(blocked []blockage, orders map[string]*trynetwork.Order, reports map[string]*trynetwork.Report) (fixes []string) {
	add := func(fix string) {
		if !slices.Contains(fixes, fix) && len(fixes) < report.Most {
			fixes = append(fixes, fix)
		}
	}
	closed := map[string][]firewall.Opening{}
	for _, b := range blocked {
		if b.what == trynetwork.FullSize {
			add("give all hosts an MTU that the network between them carries; see: " + advice.On(advice.SomeHost, "ip link"))
			continue
		}
		closed[b.to] = append(closed[b.to], b.what)
	}
	for _, host := range slices.Sorted(maps.Keys(closed)) {
		switch r := reports[host]; {
		case r.Firewall == firewall.Firewalld || r.Firewall == firewall.UFW:
			add("let hactl open the ports in " + string(r.Firewall) + ": add openFirewall: true to the Hosts document")
			openings := slices.Clone(closed[host])
			if i := slices.Index(openings, firewall.VRRP); i >= 0 {
				openings[i] = firewall.VRRPFor(orders[host].Address)
			}
			add("or, on " + host + ": " + r.Firewall.Command(openings...))
		case len(r.Filters) > 0:
			add("on " + host + ", allow that traffic: " + textfile.Foreign(r.Filters[0]))
		default:
			add("allow that traffic in the firewalls of the senders and of the network, such as a cloud's security groups")
		}
		if slices.Contains(closed[host], firewall.VRRP) {
			add("if the network carries no multicast, set unicast: true for the virtual address; in a cloud, use its load balancer instead")
		}
	}
	return append(fixes, "to go on without this trial, and without the check at the end: --skip-check")
}
