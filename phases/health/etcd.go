package health

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"slices"
	"strconv"
	"sync"

	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/controlplane/outage"
	"github.com/hactl/hactl/internal/controlplane/roster"
	"github.com/hactl/hactl/internal/controlplane/survival"
	"github.com/hactl/hactl/internal/etcd/split"
	"github.com/hactl/hactl/internal/machine/disk"
	"github.com/hactl/hactl/internal/port/kube"
)

// loopbackEndpoint is where a stacked member listens in addition to its address.
const loopbackEndpoint = "https://127.0.0.1:2379"

// access returns how to reach etcd, from this node's files and, if it answers in
// time, the API server.
func (t *Task) access(ctx context.Context, n thisNode, api *future[kube.API], pods *future[[]corev1.Pod]) EtcdAccess {
	a := n.etcd
	if a.External != nil {
		return a
	}
	ctx, cancel := context.WithTimeout(ctx, t.timeouts().lead)
	defer cancel()
	list, _ := pods.wait(ctx)
	for _, e := range roster.EtcdURLs(list) {
		if !slices.Contains(a.Endpoints, e) {
			a.Endpoints = append(a.Endpoints, e)
		}
	}
	if len(a.Endpoints) == 0 {
		return t.configured(ctx, a, api)
	}
	return a
}

// configured looks for an external etcd in the cluster's configuration.
func (t *Task) configured(ctx context.Context, a EtcdAccess, api *future[kube.API]) EtcdAccess {
	a.Endpoints = []string{loopbackEndpoint}
	chosen, err := api.wait(ctx)
	if err != nil {
		return a
	}
	if c, err := t.Cluster(ctx, chosen); err == nil && c.Etcd.External != nil {
		a.Elsewhere = slices.Equal(c.Etcd.External.Endpoints, []string{config.KineURL})
		a.External = c.Etcd.External
		a.Endpoints = c.Etcd.External.Endpoints
	}
	return a
}

func (t *Task) etcd(ctx context.Context, a EtcdAccess) (e Etcd, seen outage.Etcd) {
	e = Etcd{External: a.External != nil, Members: []Member{}}
	limited, cancel := context.WithTimeout(ctx, t.timeouts().Source)
	defer cancel()
	cluster, done, err := t.Dial(ctx, a)
	if errors.Is(err, fs.ErrNotExist) {
		e.Error = "this node lacks the certificates to connect to it, which control planes have (" + err.Error() + ")"
		return e, seen
	}
	if err != nil {
		e.Error = t.describe(err)
		return e, seen
	}
	defer func() { _ = done() }()
	report, err := cluster.Health(ctx)
	if err == nil {
		err = a.Data.Check(report)
	}
	e.Error = t.describe(err)
	if e.Split = split.Of(err); e.Split != nil {
		e.Error = e.Split.What()
	}
	e.Voters, e.Answering = report.Voters()
	if e.Voters > 0 {
		e.Quorum, e.Tolerance = etcd.Quorum(e.Voters), etcd.Tolerance(e.Voters)
		e.MayFail = e.Answering - e.Quorum
	}
	e.Members = make([]Member, len(report.Members))
	var asking sync.WaitGroup
	asking.Go(func() { seen = outage.Glance(limited, cluster, report) })
	for i, m := range report.Members {
		asking.Go(func() {
			e.Members[i] = t.shownMember(m)
			if t.Sync == nil || m.Err != nil || len(m.ClientURLs) == 0 {
				return
			}
			took, _ := t.Sync(limited, a, m.ClientURLs[0]) // zero if that is not known
			e.Members[i].SyncSeconds = took.Seconds()
			if a.Data != nil && a.Data.Member == m.ID {
				e.Members[i].Device = disk.Device(ctx, t.Files, a.DataDir)
			}
		})
	}
	asking.Wait()
	for i, m := range report.Members {
		e.Members[i].Peers = seen.PeersOf(m.ID)
	}
	slices.SortFunc(e.Members, func(a, b Member) int {
		return cmp.Or(cmp.Compare(a.Title(), b.Title()), cmp.Compare(a.ID, b.ID))
	})
	e.weigh()
	return e, seen
}

// weigh corrects the count of answers by what the members say about each other.
func (e *Etcd) weigh() {
	picture := e.Picture()
	silentOnesMayVote := e.Error == "" && picture.Has(survival.Quorum) != survival.No
	if e.Voters > 0 && (e.MayFail >= 0 || silentOnesMayVote) {
		e.MayFail = picture.Tolerance()
	}
}

func (t *Task) shownMember(m etcd.MemberHealth) Member {
	s := Member{
		ID: strconv.FormatUint(m.ID, 16), Name: m.Name, Version: m.Version, Role: Follower,
		Lag: m.Lag, Led: m.Led, Size: m.Size, InUse: m.InUse, Quota: m.Quota, Alarms: m.Alarms,
	}
	if m.Started() && !roster.IsHost(m.Name) {
		s.Name = strconv.Quote(m.Name)
	}
	if len(m.PeerURLs) > 0 {
		s.Address = etcd.HostOf(m.PeerURLs[0])
	}
	switch {
	case m.Learner:
		s.Role = Learner
	case m.Err != nil:
		s.Role = ""
	case m.Leader:
		s.Role = Leader
	}
	if m.Err != nil {
		s.Error = t.describe(m.Err)
		if !m.Started() {
			s.Error = "it has never started"
		}
	}
	return s
}

// EtcdOf reports an etcd cluster without Kubernetes, for an etcd host. It takes at
// most two seconds. Of the task, it needs Files, Dial and Sync; of the access, Data and DataDir.
func EtcdOf(ctx context.Context, t *Task, a EtcdAccess) Etcd {
	e, _ := t.etcd(ctx, a)
	return e
}
