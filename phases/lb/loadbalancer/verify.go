package loadbalancer

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"

	"github.com/hactl/hactl/internal/controlplane/apiprobe"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/wait"
	"github.com/hactl/hactl/internal/workflow"
)

// VerifyPhase asks the API through the program, as a client does. While no
// control plane answers by itself, before the first one exists for one, the
// program only has to listen. If it does not serve in time, the old file is
// brought back.
func VerifyPhase() workflow.Phase[Task] {
	return workflow.Phase[Task]{
		Name:  "verify",
		Title: "ask the API through it",
		Skip: func(t *Task) string {
			if t.DryRun {
				return "nothing was changed"
			}
			return ""
		},
		Apply: verify,
		Undo:  rollBack,
	}
}

func verify(ctx context.Context, t *Task) error {
	check, what := t.holds, fmt.Sprintf("a host holds the address %s", t.Address)
	if t.Program.Balances() {
		what = fmt.Sprintf("%s listens at port %d", t.Program, t.Port)
		check = t.listens
		if t.anyReady(ctx) {
			what = fmt.Sprintf("an API server answers through %s at port %d", t.Program, t.Port)
			check = t.serves
		} else {
			workflow.Report(ctx, "no control plane answers by itself yet: the balancer only has to listen")
		}
	}
	err := wait.For(ctx, t.Limit, wait.Condition{What: what, Check: func(ctx context.Context) (bool, string, error) {
		if err := t.alive(ctx); err != nil {
			return false, "", err
		}
		return check(ctx)
	}})
	if err == nil {
		err = t.soleHolder(ctx)
	}
	if err != nil {
		return t.notServing(err)
	}
	return t.commit(ctx)
}

// notServing explains a timeout; the old file is restored by then.
func (t *Task) notServing(err error) error {
	var late *wait.TimeoutError
	if !errors.As(err, &late) {
		return err
	}
	fixes := []string{"see its log: journalctl -u " + t.Program.Unit() + " -n 50"}
	if t.Program.Balances() {
		fixes = append(fixes, "see that this host reaches the control planes: hactl lb check 127.0.0.1:"+fmt.Sprint(t.Port))
	} else {
		fixes = append(fixes, "see that VRRP (IP protocol 112) passes between the hosts, or "+
			words(t.OfNode, "name them all: --balancer and --unicast", "let them talk to each other only: loadBalancer.unicast (--virtual-ip-unicast)"))
	}
	return faults.CodeTimeout.Fault(string(t.Program)+" does not serve with its new configuration, so the old one is brought back", err, fixes...)
}

// alive returns a fault if the program has exited.
func (t *Task) alive(ctx context.Context) error {
	status, err := t.Host.Services().Status(ctx, t.Program.Unit())
	if err != nil || status.Active || strings.HasPrefix(status.Detail, "activating") {
		return err
	}
	return faults.CodeFailed.Fault(fmt.Sprintf("%s does not stay up (%s), so the old configuration is brought back", t.Program.Unit(), status.Detail), nil,
		"see why: journalctl -u "+t.Program.Unit()+" -n 50")
}

// anyReady asks all API servers at once, without the balancer.
func (t *Task) anyReady(ctx context.Context) bool {
	var found atomic.Bool
	var group sync.WaitGroup
	for _, s := range t.Servers {
		group.Go(func() {
			if c, err := apiprobe.Reach(ctx, t.Dial, s.String(), s.Addr().String()); err == nil && c.Ready() {
				found.Store(true)
			}
		})
	}
	group.Wait()
	return found.Load()
}

// local is where the program is to be reached on its own host.
func local(port uint16) string {
	return netip.AddrPortFrom(netip.AddrFrom4([4]byte{127, 0, 0, 1}), port).String()
}

func (t *Task) serves(ctx context.Context) (bool, string, error) {
	for _, port := range t.ports() {
		c, err := apiprobe.Reach(ctx, t.Dial, local(port), "127.0.0.1")
		switch {
		case err != nil:
			return false, err.Error(), nil
		case !c.Ready():
			return false, fmt.Sprintf("/readyz answers %d", c.Status), nil
		}
	}
	return true, "", nil
}

func (t *Task) listens(ctx context.Context) (bool, string, error) {
	for _, port := range t.ports() {
		if met, status, err := t.accepts(ctx, local(port)); !met {
			return false, status, err
		}
	}
	return true, "", nil
}

// holds says whether a host has the address: one that refuses connections has it
// too.
func (t *Task) holds(ctx context.Context) (bool, string, error) {
	met, status, err := t.accepts(ctx, netip.AddrPortFrom(t.Address, t.Port).String())
	if strings.Contains(status, syscall.ECONNREFUSED.Error()) {
		return true, "", err
	}
	return met, status, err
}

func (t *Task) accepts(ctx context.Context, address string) (bool, string, error) {
	ctx, cancel := context.WithTimeout(ctx, wait.Connect)
	defer cancel()
	conn, err := t.Dial(ctx, "tcp", address)
	if err != nil {
		return false, err.Error(), nil
	}
	_ = conn.Close()
	return true, "", nil
}
