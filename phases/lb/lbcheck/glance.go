package lbcheck

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/internal/controlplane/apiprobe"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/wait"
)

const (
	// beforeLimit is how long Before takes at most. The API server of another cluster
	// answers much sooner; a balancer without servers may never do so.
	beforeLimit = 500 * time.Millisecond
	// probeLimit is how long After takes at most. A balancer of hactl has seen a new
	// API server by then: after two checks, a second apart.
	probeLimit = 3 * time.Second
	// firstLimit is how long the first connection of After may take when the run is over.
	firstLimit = 250 * time.Millisecond
	// virtualLimit is that of Before for an address of this host's own
	// network, which should be unused: a host that has it answers at once.
	virtualLimit = 500 * time.Millisecond
)

// Before judges the address of a cluster that is not there yet, with one
// connection to each host that it leads to. That it does not answer yet is
// expected. Resumed says whether an earlier init of this node goes on, whose
// API server may answer. What may be in order later is a faults.WarningError, and
// nothing where the address is virtual, which no host has before this node; that
// a cluster has the address already is a *faults.Fault.
//
// A name that does not resolve is left to the check that looks for that.
func Before(ctx context.Context, i Inspection, resumed func(context.Context) (bool, error)) error {
	limit := beforeLimit
	if i.Virtual {
		limit = virtualLimit
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	i.reset()
	if !i.resolve(ctx) {
		return nil
	}
	var warnings []error
	for _, m := range i.connectAll(ctx, i.addresses()) {
		switch {
		case m.contact == nil:
			if f := i.failed(m.address, m.err); !i.expectedBefore(f.Answer) {
				f.Fix = f.Fix.And("init goes on without it, but nothing else does: before another node joins, see it with: hactl lb check " +
					i.Address.String())
				warnings = append(warnings, faults.WarningError(f.String()))
			}
		case !slices.ContainsFunc(m.contact.Leaf.DNSNames, servingName):
			names := append(slices.Clone(m.contact.Leaf.DNSNames), m.contact.Leaf.Subject.CommonName)
			f := noAPIServer(m.address, errors.New("its certificate is for "+strings.Join(names, " ")))
			warnings = append(warnings, faults.WarningError(f.String()))
		default:
			if err := i.refuseInUse(ctx, m.contact, resumed); err != nil {
				return err
			}
		}
	}
	if i.Virtual {
		return nil
	}
	return errors.Join(warnings...)
}

// expectedBefore says whether an answer is as it should be before init.
func (i *Inspection) expectedBefore(a Answer) bool {
	return a == Refused || a == NothingBehind || i.Virtual && (a == Timeout || a == Unreachable)
}

// refuseInUse refuses an address that leads to a cluster, unless this node's own
// init, which goes on, has made it.
func (i *Inspection) refuseInUse(ctx context.Context, c *apiprobe.Contact, resumed func(context.Context) (bool, error)) error {
	who := i.nameOf(c.Leaf)
	ours := len(i.CAs) > 0
	if ours {
		f := i.authority(c, who)
		ours = f == nil || f.Answer == BadCertificate
	}
	if ours {
		if same, err := resumed(ctx); same || err != nil {
			return err
		}
		return faults.CodePreflight.Fault("the cluster that has this machine's CA is up already, at "+i.Address.String(),
			fmt.Errorf("%s answers there, with a certificate of %s", who, certs.Pin(i.CAs[0])),
			"to make this machine a further control plane of it, run on one that it has: hactl token create --control-plane",
			"to make another cluster, take its files away from here, and use another --control-plane-endpoint")
	}
	return faults.CodePreflight.Fault("another cluster has the control-plane endpoint already, "+i.Address.String(),
		fmt.Errorf("%s answers there, with a certificate of another CA than this cluster's", who),
		"use an address that no other cluster has: --control-plane-endpoint",
		"or, on the load balancer, take the servers of the other cluster out of its list",
		"or, to make this machine a further control plane of that cluster, run on one that it has: hactl token create --control-plane")
}

// After waits until the address leads to the cluster that is there now, and
// no longer than a few seconds: a balancer needs a moment to see that an API
// server is up. It returns nil when a connection ended at a server of the
// cluster whose certificate is valid for the address, or when ctx ended, and
// else what is wrong. When over is closed, it returns what the first connections have shown.
func After(ctx context.Context, i Inspection, over <-chan struct{}) *Finding {
	i.isAfterInit = true
	looking, enough := context.WithCancel(ctx)
	defer enough()
	var last *Finding
	first := make(chan struct{})
	go func() {
		select {
		case <-over:
		case <-looking.Done():
		}
		select {
		case <-first:
		case <-time.After(firstLimit):
		case <-looking.Done():
		}
		enough()
	}()
	err := wait.For(looking, probeLimit, wait.Condition{
		What: i.Address.String() + " leads to the cluster",
		Check: func(limited context.Context) (bool, string, error) {
			f := i.probe(limited)
			if looking.Err() != nil {
				return false, "", nil // the connection was cut short
			}
			if last == nil {
				close(first)
			}
			if last == nil || limited.Err() == nil {
				last = f
			}
			// Time changes neither whose certificate it is nor its names.
			return f == nil || slices.Contains([]Answer{OtherCA, BadCertificate, Expired, NameMissing}, f.Answer), "", nil
		},
	})
	if err != nil && ctx.Err() != nil || last == nil {
		return nil
	}
	last.What = i.Address.String() + " does not lead to the cluster: " + last.What
	last.Fix = last.Fix.And("then see it with: hactl lb check " + i.Address.String())
	return last
}

// unlessAfterInit returns a fix that is of use only before init, or to someone who has named the CA; "" in After.
func (i *Inspection) unlessAfterInit(fix string) string {
	if i.isAfterInit {
		return ""
	}
	return fix
}

// probe makes one connection to each host at the same time. Hosts that do
// not answer count only if none does.
func (i Inspection) probe(ctx context.Context) *Finding {
	i.reset()
	if i.resolve(ctx) {
		var silent []Finding
		answered := false
		for _, m := range i.connectAll(ctx, i.addresses()) {
			if m.contact == nil {
				silent = append(silent, i.failed(m.address, m.err))
				continue
			}
			answered = true
			i.judge(m)
		}
		for _, f := range silent {
			if !answered {
				i.report.add(f)
			}
		}
	}
	i.report.close()
	if len(i.report.Problems) == 0 {
		return nil
	}
	return &i.report.Problems[0]
}

// connection is the result of one connection: a contact, an error, or both.
type connection struct {
	address string
	contact *apiprobe.Contact
	err     error
}

// addresses returns those that the name leads to, with the port.
func (i *Inspection) addresses() []string {
	list := slices.Clone(i.report.Addresses)
	for n, a := range list {
		list[n] = net.JoinHostPort(a, strconv.Itoa(int(i.Address.Port)))
	}
	return list
}

// connectAll makes one connection to each address, all at the same time.
func (i *Inspection) connectAll(ctx context.Context, addresses []string) []connection {
	all := make([]connection, len(addresses))
	var running sync.WaitGroup
	for n, a := range addresses {
		running.Go(func() { all[n] = i.connect(ctx, a) })
	}
	running.Wait()
	return all
}

func (i *Inspection) connect(ctx context.Context, address string) connection {
	c, err := apiprobe.Reach(ctx, i.Dial, address, i.Address.Host)
	return connection{address, c, err}
}

// String returns the finding in a few lines: what, why and how to fix it.
func (f Finding) String() string {
	lines := []string{f.What}
	if f.Why != "" {
		lines = append(lines, "why  "+f.Why)
	}
	for _, fix := range f.Fix.Texts() {
		lines = append(lines, "fix  "+fix)
	}
	return strings.Join(lines, "\n")
}
