package cluster

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"slices"

	"github.com/hactl/hactl/app/cluster/failure"
	"github.com/hactl/hactl/app/cluster/fleet"
	"github.com/hactl/hactl/app/cluster/plan"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/app/etcd"
	"github.com/hactl/hactl/internal/node/recreate"
)

// Selection names objects of a snapshot; see recreate.ParseQuery.
type Selection struct {
	Namespace string
	Kinds     []string
}

// GetObjects has a control plane read objects of a local file or a stored snapshot. It takes no lock and needs no API.
func GetObjects(ctx context.Context, in Input, from Snapshot, which Selection) (*etcd.SnapshotGetResult, error) {
	if _, err := recreate.ParseQuery(which.Namespace, which.Kinds); err != nil {
		return nil, err
	}
	f, err := in.connectKeepers(ctx)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	// Only control planes have the encryption keys and an API server.
	i := slices.IndexFunc(f.Hosts, func(h *fleet.Host) bool { return h.Role == spec.ControlPlane })
	if i < 0 {
		return nil, cmp.Or(silence(f).Err(), errors.New("no control plane answers"))
	}
	s, err := in.resolveOn(ctx, f, from, f.Hosts[i])
	if err != nil {
		return nil, err
	}
	defer s.discard()
	f.BeginStage("get", 1)
	r, err := which.read(ctx, f, s)
	if err != nil {
		return nil, failure.On(s.host.Name, err)
	}
	r.Snapshot = s.File
	r.Older = nil // the host knows only one directory
	if r.Missing {
		for _, stored := range listSnapshots(ctx, f, in.Spec).Snapshots {
			r.OfferIfOlder(stored.Name, stored.Time)
		}
	}
	return r, context.Cause(ctx)
}

// read runs the node command. Its result counts whatever the exit code says about it.
func (which Selection) read(ctx context.Context, f *fleet.Fleet, s *source) (*etcd.SnapshotGetResult, error) {
	const step = "read the objects"
	keyFlags, key := plan.HostKey(s.Snapshot)
	call := fleet.Call{
		Argv:      slices.Concat([]string{"hactl", "etcd", "snapshot", "get", s.path}, which.Kinds, keyFlags),
		MaxAnswer: 2*recreate.MaxYAML + fleet.MaxAnswer, // JSON doubles each quote and line break
		Events: func(e fleet.Event) {
			e.Host = s.host.Name
			e.Step = step
			f.Notify(e)
		},
	}
	if which.Namespace != "" {
		call.Argv = append(call.Argv, "--namespace="+which.Namespace)
	}
	if len(keyFlags) > 0 {
		call.Stdin = bytes.NewReader(key)
	}
	r := &etcd.SnapshotGetResult{}
	return r, f.Track(s.host.Name, step, func() error {
		out, err := s.host.Run(ctx, call)
		if err != nil && !fleet.Exit(err).HasResult {
			return err
		}
		if json.Unmarshal(out, r) != nil || r.Objects == 0 && len(r.Problems) == 0 {
			return errors.New("its answer does not describe the objects")
		}
		if len(r.Problems) == 0 {
			return err
		}
		return nil
	})
}
