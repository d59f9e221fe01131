//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/sync/errgroup"
)

// registry is the prefix of the load's objects in etcd.
const registry = "/registry/configmaps/" + space + "/"

// catchUp is how long a healthy member may take to have all writes.
const catchUp = 20 * time.Second

// view is one member's view of the cluster and of itself.
type view struct {
	cluster, self, leader uint64
	members               []string // name/ID; "*" after the name of a learner, "?" for a member that never started
	revision              int64
}

// memberViews asks each member directly. It returns an error unless all of them
// answer and agree, and the members are exactly the control planes, all voting.
func (c *cluster) memberViews(ctx context.Context) ([]view, error) {
	views := make([]view, len(planes))
	asking, ctx := errgroup.WithContext(ctx)
	for i, name := range planes {
		asking.Go(func() (err error) {
			views[i], err = c.view(ctx, name)
			return annotate("etcd on "+name, err)
		})
	}
	if err := asking.Wait(); err != nil {
		return nil, err
	}
	return views, sameView(views, planes)
}

func (c *cluster) view(ctx context.Context, name string) (v view, err error) {
	ctx, cancel := context.WithTimeout(ctx, 2*answerLimit)
	defer cancel()
	etcd, err := c.client.member(c.node(name))
	if err != nil {
		return v, err
	}
	defer etcd.Close()
	list, err := etcd.MemberList(ctx)
	if err != nil {
		return v, err
	}
	status, err := etcd.Status(ctx, etcd.Endpoints()[0])
	if err != nil {
		return v, err
	}
	if len(status.Errors) > 0 {
		return v, errors.New(strings.Join(status.Errors, "; "))
	}
	v = view{cluster: list.Header.ClusterId, self: status.Header.MemberId, leader: status.Leader, revision: status.Header.Revision}
	for _, m := range list.Members {
		v.members = append(v.members, fmt.Sprintf("%s/%x", described(m.Name, m.IsLearner), m.ID))
	}
	slices.Sort(v.members)
	return v, nil
}

func described(name string, learner bool) string {
	if name == "" {
		name = "?"
	}
	if learner {
		name += "*"
	}
	return name
}

// sameView returns an error unless the members have the wanted names, and all of
// them report the same cluster, members and leader.
func sameView(views []view, want []string) error {
	var names []string
	for _, m := range views[0].members {
		name, _, _ := strings.Cut(m, "/")
		names = append(names, name)
	}
	if err := sameNames("members of etcd", names, want); err != nil {
		return err
	}
	for i, v := range views {
		switch {
		case v.cluster != views[0].cluster:
			return fmt.Errorf("two clusters: the member on %s is in %x, that on %s in %x", want[0], views[0].cluster, want[i], v.cluster)
		case !slices.Equal(v.members, views[0].members):
			return fmt.Errorf("%s and %s list different members of etcd: %v and %v", want[0], want[i], views[0].members, v.members)
		case v.leader == 0 || v.leader != views[0].leader:
			return fmt.Errorf("%s and %s follow different leaders of etcd", want[0], want[i])
		}
	}
	return nil
}

// verify checks that the cluster is the same and that no data was lost.
func (c *cluster) verify(ctx context.Context) error {
	views, err := c.memberViews(ctx)
	if err != nil {
		return err
	}
	if c.id == 0 {
		c.id = views[0].cluster
	}
	if c.id != views[0].cluster {
		return fmt.Errorf("the cluster ID of etcd is %x, it was %x", views[0].cluster, c.id)
	}
	// An API server may need a moment for its member of etcd that was away.
	if err := waitFor(ctx, catchUp, "all API servers answer", c.checkClusterUID); err != nil {
		return err
	}
	written := c.load.acknowledgedWrites()
	for _, name := range planes {
		err := waitFor(ctx, catchUp, "the member on "+name+" has every acknowledged write", func(ctx context.Context) error {
			return c.checkWrites(ctx, name, written)
		})
		if err != nil {
			return err
		}
	}
	return waitFor(ctx, catchUp, "all members have the same data", c.sameHash)
}

// checkClusterUID checks that every API server still returns the same namespace
// kube-system.
func (c *cluster) checkClusterUID(ctx context.Context) error {
	type namespace struct{ Metadata struct{ UID string } }
	for _, name := range planes {
		n, err := get[namespace](ctx, c.client, c.node(name).Address().String()+":6443", "/api/v1/namespaces/kube-system")
		if err != nil {
			return annotate("kube-apiserver on "+name, err)
		}
		if c.space == "" {
			c.space = n.Metadata.UID
		}
		if n.Metadata.UID != c.space {
			return fmt.Errorf("the API on %s belongs to another cluster: kube-system has UID %s, it had %s", name, n.Metadata.UID, c.space)
		}
	}
	return nil
}

// checkWrites checks that one member has all acknowledged writes in its own
// data.
func (c *cluster) checkWrites(ctx context.Context, name string, written []int) error {
	etcd, err := c.client.member(c.node(name))
	if err != nil {
		return err
	}
	defer etcd.Close()
	ctx, cancel := context.WithTimeout(ctx, 5*answerLimit)
	defer cancel()
	answer, err := etcd.Get(ctx, registry, clientv3.WithPrefix(), clientv3.WithKeysOnly(), clientv3.WithSerializable())
	if err != nil {
		return err
	}
	there := make(map[string]bool, len(answer.Kvs))
	for _, kv := range answer.Kvs {
		there[strings.TrimPrefix(string(kv.Key), registry)] = true
	}
	return lostWrites(written, there)
}

// lostWrites returns an error that names the missing acknowledged writes.
func lostWrites(written []int, there map[string]bool) error {
	var gone []string
	for _, n := range written {
		if name := objectName(n); !there[name] {
			gone = append(gone, name)
		}
	}
	if len(gone) > 0 {
		return fmt.Errorf("%d of %d acknowledged writes are missing: %s", len(gone), len(written), strings.Join(gone[:min(len(gone), 10)], " "))
	}
	return nil
}

// sameHash compares the data of all members at one revision.
func (c *cluster) sameHash(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 5*answerLimit)
	defer cancel()
	type hash struct {
		sum       uint32
		compacted int64
	}
	var first hash
	var revision int64
	for i, name := range planes {
		etcd, err := c.client.member(c.node(name))
		if err != nil {
			return err
		}
		defer etcd.Close()
		answer, err := etcd.HashKV(ctx, etcd.Endpoints()[0], revision)
		if err != nil {
			return annotate("etcd on "+name, err)
		}
		if i == 0 {
			// The others are asked for the same revision. A member that is
			// behind returns an error.
			revision = answer.HashRevision
			first = hash{answer.Hash, answer.CompactRevision}
			continue
		}
		if h := (hash{answer.Hash, answer.CompactRevision}); h != first {
			return fmt.Errorf("%s and %s differ at revision %d: %+v and %+v", planes[0], name, revision, first, h)
		}
	}
	return nil
}
