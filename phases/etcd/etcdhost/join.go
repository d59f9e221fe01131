package etcdhost

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"
	"slices"
	"sync"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/etcd/capacity"
	"github.com/hactl/hactl/internal/etcd/etcdmember"
	"github.com/hactl/hactl/internal/etcd/membership"
	"github.com/hactl/hactl/internal/machine/crashlog"
	"github.com/hactl/hactl/internal/port/wait"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/templates/staticpod"
)

// JoinPhase is phase etcd-join of etcd join: it adds this host's member to
// etcd as a learner, starts it, and gives it its vote when it is in sync.
//
// A run that ended at any moment is continued by the next one. Undo takes the
// member back as long as it has no vote.
func JoinPhase() workflow.Phase[Task] {
	return workflow.Phase[Task]{
		Name:  "etcd-join",
		Title: "add the etcd member, bring it in sync, give it its vote",
		Flags: []string{"data-dir", "runtime", "cri-socket", "image-repository", "etcd-arg"},
		Reads: []string{"member list and health of etcd"},
		Writes: []string{
			"member of etcd", staticpod.Path(config.ManifestsDir, etcdmember.PodName) + " or " + etcdmember.UnitFile,
			config.DefaultEtcdDir,
		},
		Observe: func(ctx context.Context, t *Task) (workflow.State, error) { return t.own().Observe(ctx) },
		Apply:   func(ctx context.Context, t *Task) error { return t.own().Apply(ctx) },
		Undo:    func(ctx context.Context, t *Task) error { return t.own().Undo(ctx) },
	}
}

// refuse rejects a host on which init has created another cluster than the one
// to join.
func (t *Task) refuse(v membership.View, _ etcd.Course) error {
	if v.Configured == nil || v.Configured.State == etcd.StateExisting ||
		v.Own != nil && slices.Contains(etcd.InitialPeers(v.Configured.Cluster), t.PeerURL()) {
		return nil
	}
	return t.ownCluster()
}

// CheckPhase is phase check-etcd of etcd join: it ends the join before
// anything is started if etcd would refuse this host's member, or its peers
// cannot be reached. It changes nothing.
func CheckPhase() workflow.Phase[Task] {
	return workflow.Phase[Task]{
		Name:  "check-etcd",
		Title: "check that etcd accepts a member and that its peers can be reached",
		Flags: []string{"data-dir", "runtime"},
		Reads: []string{"member list and health of etcd", "port 2380 of all members"},
		Apply: check,
	}
}

func check(ctx context.Context, t *Task) error {
	found, err := t.own().Check(ctx)
	if err != nil {
		return err
	}
	t.quota = capacity.LargestQuota(found.Report)
	var peers []string
	for _, m := range found.Report.Members {
		if m.Err == nil && !m.HasPeer(t.PeerURL()) {
			peers = append(peers, m.PeerURLs...)
		}
	}
	return t.reach(ctx, peers)
}

// reach dials all peers at the same time.
func (t *Task) reach(ctx context.Context, urls []string) error {
	dial := t.Reach
	if dial == nil {
		dial = t.dialFromHere
	}
	errs := make([]error, len(urls))
	var running sync.WaitGroup
	for i, raw := range urls {
		u, err := url.Parse(raw)
		if err != nil {
			continue
		}
		running.Go(func() {
			ctx, cancel := context.WithTimeout(ctx, wait.Connect)
			defer cancel()
			errs[i] = dial(ctx, u.Host)
		})
	}
	running.Wait()
	i := slices.IndexFunc(errs, func(err error) bool { return err != nil })
	if i < 0 {
		return nil
	}
	return unreachablePeer(urls[i], errs[i])
}

// dialFromHere connects from the address that this host advertises.
func (t *Task) dialFromHere(ctx context.Context, address string) error {
	d := net.Dialer{LocalAddr: &net.TCPAddr{IP: t.Address.AsSlice()}}
	conn, err := d.DialContext(ctx, "tcp", address)
	if err != nil {
		return err
	}
	return conn.Close()
}

// WaitPhase is phase wait-etcd: it returns when this host's member answers and
// the cluster has a quorum. It changes nothing.
func WaitPhase() workflow.Phase[Task] {
	return workflow.Phase[Task]{
		Name:  "wait-etcd",
		Title: "wait until this host's member is healthy",
		Flags: []string{"data-dir", "runtime"},
		Reads: []string{"health of etcd"},
		Skip: func(t *Task) string {
			if t.Imagined {
				return "nothing was started: a dry run"
			}
			return ""
		},
		Apply: waitHealthy,
	}
}

func waitHealthy(ctx context.Context, t *Task) (err error) {
	cluster, hangUp, err := t.dial(ctx, []string{t.ClientURL()})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, hangUp()) }()
	err = wait.For(ctx, t.Timeouts.ControlPlane, wait.Condition{
		What: "etcd is healthy at " + t.ClientURL(), LimitName: "timeouts.controlPlaneComponentHealthCheck",
		Progress: crashlog.NewLoading(t.Host, t.DataDir).Progress,
		Check: func(ctx context.Context) (bool, string, error) {
			report, err := cluster.Health(ctx)
			if err != nil {
				return false, err.Error(), t.crashed(ctx)
			}
			status := t.unhealthy(report)
			return status == "", status, nil
		},
	})
	var late *wait.TimeoutError
	if errors.As(err, &late) {
		return t.words().NotStarted(late)
	}
	return err
}

// unhealthy says what is still missing, "" if nothing is.
func (t *Task) unhealthy(r etcd.Report) string {
	for _, m := range r.Members {
		if !m.HasPeer(t.PeerURL()) {
			continue
		}
		all, healthy := r.Voters()
		switch {
		case m.Err != nil:
			return m.Err.Error()
		case !r.HasQuorum():
			return fmt.Sprintf("%d of %d voting members answer", healthy, all)
		case len(m.Alarms) > 0:
			return fmt.Sprintf("alarms: %v", m.Alarms)
		}
		return ""
	}
	return "the etcd that answers has no member with this host's address"
}
