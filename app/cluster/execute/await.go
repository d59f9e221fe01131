package execute

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hactl/hactl/app/cluster/fleet"
	"github.com/hactl/hactl/app/cluster/observe"
	"github.com/hactl/hactl/app/cluster/plan/view"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/report"
	"github.com/hactl/hactl/phases/health"
)

const (
	// settleTimeout is how long a wait goes on without progress.
	settleTimeout = 5 * time.Minute
	// settleMost also ends one whose nodes come and go.
	settleMost = 30 * time.Minute
)

// condition returns what a cluster still lacks. It reads single fields of the status, whose
// verdict also covers matters such as a certificate that expires next month.
type condition func(*health.Status) error

// lacking returns the error of the first condition that a status does not meet.
func lacking(s *health.Status, conditions []condition) error {
	for _, c := range conditions {
		if err := c(s); err != nil {
			return err
		}
	}
	return nil
}

// sighting is a status, and when it was asked for.
type sighting struct {
	status *health.Status
	asked  fleet.Moment
}

// await returns the first status that meets all conditions. It reuses the previous wait's status while that is current.
// Progress is reported for the host.
func (x *executor) await(ctx context.Context, host string, conditions ...condition) (status *health.Status, err error) {
	if last := x.latest.Load(); last != nil && x.fleet.IsCurrent(last.asked) && lacking(last.status, conditions) == nil {
		return last.status, context.Cause(ctx)
	}
	x.latest.Store(nil)
	observers := x.fleet.Select(x.plan.Observers)
	ask := observe.Status
	if len(x.fleet.Silent) == 0 { // a cluster that has just been changed is often slow
		ask = observe.PatientStatus
	}
	began, progressed, seen := time.Now(), time.Now(), map[string]bool{}
	var via *fleet.Host
	err = fleet.Retry(ctx, settleMost, func() (bool, error) {
		if late, is := errors.AsType[unreadyError](err); is {
			observe.WatchNodes(ctx, x.spec, via, late.nodes)
		}
		asked := x.fleet.Now()
		status, via, err = ask(ctx, observers)
		if err == nil {
			if err = lacking(status, conditions); err != nil && !seen[err.Error()] {
				seen[err.Error()], progressed = true, time.Now()
			}
		}
		if err == nil {
			x.latest.Store(&sighting{status: status, asked: asked})
			return false, nil
		}
		x.progress(host, "waiting: "+err.Error())
		what := fmt.Sprintf("timed out after %s waiting for the cluster", time.Since(began).Round(time.Minute))
		return time.Since(progressed) < settleTimeout, faults.CodeTimeout.Fault(what, err, "see what is wrong: hactl cluster status")
	})
	return status, err
}

func readiness(s *health.Status) map[string]bool {
	ready := map[string]bool{}
	for _, n := range s.Nodes.Items {
		ready[n.Name] = n.Ready
	}
	return ready
}

// unreadyError is the error of nodesReady.
type unreadyError struct{ nodes []string }

func (e unreadyError) Error() string { return "not Ready: " + report.Names(e.nodes, report.Most) }

func nodesReady(names []string) condition {
	return func(s *health.Status) error {
		ready := readiness(s)
		if late := slices.DeleteFunc(slices.Clone(names), func(n string) bool { return ready[n] }); len(late) > 0 {
			return unreadyError{nodes: late}
		}
		return nil
	}
}

// controlPlaneWorks requires all etcd members and API servers, except those of one host: its
// next step may be what repairs or removes it.
func controlPlaneWorks(except string) condition {
	counts := func(name string) bool { return except == "" || name != except }
	return func(s *health.Status) error {
		if s.Datastore == nil && len(s.Etcd.Members) == 0 {
			return fmt.Errorf("etcd's members are not known: %s", textfile.Foreign(s.Etcd.Error))
		}
		for _, m := range s.Etcd.Members {
			if counts(m.Name) && (m.Error != "" || m.Role == "learner") {
				return fmt.Errorf("etcd member %s does not vote", textfile.Foreign(m.Name+" at "+m.Address))
			}
		}
		for _, server := range s.APIServers.Items {
			if server.Name != "" && counts(server.Name) && server.State != health.OK {
				return fmt.Errorf("the API server of %s", textfile.Foreign(server.Name+": "+string(server.State)))
			}
		}
		return nil
	}
}

// endpointStillWorks catches what a plan cannot foresee, such as a load balancer of the user's
// that knows only one control plane.
func endpointStillWorks(before *health.Status) condition {
	return func(s *health.Status) error {
		was, is := view.EndpointEntry(before), view.EndpointEntry(s)
		if was != nil && was.State == health.OK && is != nil && is.State != health.OK {
			return fmt.Errorf("the endpoint %s", textfile.Foreign(is.URL+": "+string(is.State)))
		}
		return nil
	}
}
