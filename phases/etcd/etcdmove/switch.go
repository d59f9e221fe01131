package etcdmove

import (
	"context"
	"errors"
	"fmt"

	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/wait"
)

// Dial opens etcd as an API server does.
type Dial func(context.Context) (etcd.Store, func() error, error)

// JudgeSwitch refuses to take an API server from the member on its node to other endpoints, or the
// other way, unless all are voting members of one etcd. Dial has the files for those endpoints.
func JudgeSwitch(ctx context.Context, own string, others []string, inwards bool, dial Dial) error {
	store, hangUp, err := dial(ctx)
	if err != nil {
		return faults.CodePreflight.Fault("the external etcd cannot be asked", err, "check the files in etcd.external, "+again)
	}
	defer func() { _ = hangUp() }()
	probe := func(url string) (p etcd.Probed, err error) {
		_ = wait.For(ctx, wait.Busy, wait.Succeeds("etcd answers at "+url, func(ctx context.Context) error {
			p, err = store.Probe(ctx, url)
			return err
		}, nil))
		if err == nil && p.Learner {
			err = errors.New("it has no vote yet")
		}
		return p, err
	}
	const otherData = "an API server may change only between members of the same etcd"
	fix := "let each etcd host join this etcd first: hactl etcd join https://CONTROL-PLANE:2379"
	if inwards {
		fix = "first give this node a member: hactl etcd move in"
	}
	local, err := probe(own)
	if err != nil {
		return faults.CodeUnsafe.Fault("this node has no working member of the etcd in etcd.external", err, fix)
	}
	for _, url := range others {
		switch p, err := probe(url); {
		case err != nil && inwards: // it is about to be given up
		case err != nil:
			return faults.CodeUnsafe.Fault("no voting member of etcd answers at "+textfile.Foreign(url), err, fix)
		case p.ClusterID != local.ClusterID:
			return faults.CodeUnsafe.Fault(fmt.Sprintf("%s belongs to etcd %x, and this node's member to %x", textfile.Foreign(url), p.ClusterID, local.ClusterID),
				errors.New(otherData), fix)
		case inwards:
			return nil
		}
	}
	if inwards {
		return faults.CodeUnsafe.Fault("none of the API server's present endpoints answers", errors.New(otherData), "see what is wrong: hactl status")
	}
	return nil
}
