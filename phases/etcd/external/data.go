package external

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"

	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/etcd/dataowner"
	"github.com/hactl/hactl/internal/faults"
)

// prefix is how all keys of the cluster begin, with a slash at the end.
func (t *Task) prefix() string { return path.Join("/", cmp.Or(t.Prefix, DefaultPrefix)) + "/" }

// data refuses an etcd whose data belongs to another cluster. etcd does not
// record who owns its keys, so the CA in the data identifies the cluster.
func (t *Task) data(ctx context.Context) error {
	if _, err := t.probe(ctx); err != nil {
		return nil // another check says it
	}
	store, hangUp, err := t.Dial(ctx)
	if err != nil {
		return err
	}
	keys, whose, err := dataowner.Look(ctx, store, t.prefix(), t.CA)
	var locked error
	if err == nil && t.AllowData && t.Decrypts != nil {
		locked = t.Decrypts(ctx, store, t.prefix())
	}
	if err = errors.Join(err, hangUp()); err != nil {
		if errors.Is(err, etcd.ErrUnreachable) {
			return nil // that, too
		}
		return fault("cannot determine which cluster the data in etcd belongs to", err, "check its state on an etcd host: etcdctl endpoint status --cluster")
	}
	if t.Joining {
		return t.mustBeOurs(whose)
	}
	return cmp.Or(locked, t.mayInit(keys, whose))
}

// mayInit lets an init continue that has begun, and refuses a new one on data.
func (t *Task) mayInit(keys int64, whose dataowner.Owner) error {
	if whose == dataowner.Nobody {
		return nil
	}
	if whose != dataowner.Another && t.Begun != nil {
		if begun, err := t.Begun(); begun || err != nil {
			return err
		}
	}
	if t.AllowData {
		return faults.Warningf("--allow-existing-etcd-data: this control plane goes on with %d keys below %s: %s", keys, t.prefix(), whose)
	}
	what := fmt.Sprintf("the etcd cluster holds data already: %d keys below %s", keys, t.prefix())
	if whose == dataowner.Ours {
		return fault(what, errors.New(whose.String()),
			"to make this machine a further control plane of that cluster, run on one of its control planes: hactl token create --control-plane",
			"if all of its control planes are lost, and this one is to go on with the data: --allow-existing-etcd-data")
	}
	return faults.CodePreflight.Fault(what, errors.New(whose.String())).With(
		faults.Say("name another etcd cluster, or share this one by another prefix: apiServer.extraArgs etcd-prefix"),
		faults.ChosenHost.Run("if nobody needs the data, delete it, from an etcd host", "etcdctl del --prefix "+t.prefix()),
		faults.Say("if this control plane is to go on with the data, and has the keys of its cluster: --allow-existing-etcd-data"))
}

// mustBeOurs refuses a join to an etcd that has another cluster's data, or
// none. Data that does not show its cluster is accepted: the cluster itself
// named this etcd.
func (t *Task) mustBeOurs(whose dataowner.Owner) error {
	switch whose {
	case dataowner.Nobody:
		return fault("the etcd cluster has no data below "+t.prefix(), errors.New("the API servers of the cluster must store it elsewhere"),
			"see etcd.external in the cluster's configuration: hactl config print cluster", "and the flags of a running API server: --etcd-servers, --etcd-prefix")
	case dataowner.Another:
		return fault("the etcd cluster holds the data of another Kubernetes cluster", errors.New(whose.String()),
			"see etcd.external in the cluster's configuration: hactl config print cluster")
	}
	return nil
}
