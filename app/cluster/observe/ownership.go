package observe

import (
	"bytes"
	"cmp"
	"context"
	"encoding/base64"
	"fmt"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/hactl/hactl/app/cluster/fleet"
	"github.com/hactl/hactl/app/cluster/manifest"
	"github.com/hactl/hactl/app/cluster/plan"
	"github.com/hactl/hactl/app/cluster/plan/view"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/phases/addons/chart"
)

const (
	// mostQueries leaves room for the other queries within the ten sessions that sshd allows a connection.
	mostQueries = 2
	// helmManager is the field manager of helm 3 and 4.
	helmManager = "helm"
	// compareLimit is how long one question about an addon may take: a dead webhook delays each object.
	compareLimit = time.Minute
)

// live is ask without the errors of kubectl itself, which also fails for a kind or a namespace that does not exist yet.
func (o *observer) live(ctx context.Context, via *fleet.Host, objects []manifest.Object, args ...string) ([]manifest.Live, error) {
	list, err := o.ask(ctx, via, objects, args...)
	if fleet.Exit(err).Status != 0 {
		return list, nil
	}
	return list, err
}

// ask runs kubectl, and returns the metadata of the objects that it prints, even if it fails for others.
func (o *observer) ask(ctx context.Context, via *fleet.Host, objects []manifest.Object, args ...string) ([]manifest.Live, error) {
	out, err := o.query(ctx, via, objects, append(args, "--show-managed-fields", "--output", manifest.LiveFormat)...)
	if err != nil && fleet.Exit(err).Status == 0 {
		return nil, err
	}
	list, unreadable := manifest.ReadLive(out)
	return list, cmp.Or(unreadable, err)
}

// query runs kubectl for some objects, or for those in its arguments if that is nil.
func (o *observer) query(ctx context.Context, via *fleet.Host, objects []manifest.Object, args ...string) ([]byte, error) {
	call := fleet.Call{Argv: plan.Kubectl(o.spec, via.Host, args...)}
	if objects != nil {
		call.Argv = append(call.Argv, "--filename", "-")
		call.Stdin = bytes.NewReader(manifest.Encode(objects))
	}
	ctx, cancel := context.WithTimeoutCause(ctx, compareLimit, fmt.Errorf("kubectl has not ended within %s", compareLimit))
	defer cancel()
	return via.Query(ctx, call)
}

func (o *observer) existing(ctx context.Context, via *fleet.Host, objects []manifest.Object) ([]manifest.Live, error) {
	if len(objects) == 0 {
		return nil, nil
	}
	return o.live(ctx, via, objects, "get", "--ignore-not-found")
}

// overrides asks the API server, in a dry run, whose fields a manager would take by applying objects.
// It returns none if the dry run fails; the real one then reports why.
func (o *observer) overrides(ctx context.Context, via *fleet.Host, objects []manifest.Object, before []manifest.Live, manager string) []manifest.Override {
	if len(objects) == 0 {
		return nil
	}
	after, _ := o.live(ctx, via, objects, forcedDryRun(manager)...)
	return manifest.Overrides(before, after, manager)
}

func forcedDryRun(manager string) []string {
	return []string{"apply", "--dry-run=server", "--server-side", "--force-conflicts", "--field-manager", manager}
}

func (o *observer) manifests(ctx context.Context, via *fleet.Host) error {
	differences := map[string]manifest.Difference{}
	var mu sync.Mutex
	var group errgroup.Group
	group.SetLimit(mostQueries)
	for _, m := range o.spec.AllManifests() {
		group.Go(func() error {
			live, err := o.existing(ctx, via, m.Objects)
			d := manifest.Compare(m.Objects, live)
			d.Unknown = err
			if err == nil && !m.HandOver {
				d.Overrides = o.overrides(ctx, via, d.Edited, live, plan.FieldManager)
			}
			mu.Lock()
			defer mu.Unlock()
			differences[m.ID()] = d
			return nil
		})
	}
	o.state.Cluster.Manifests = differences
	return group.Wait()
}

// installed reads the revision in effect of each release that the file would change.
func (o *observer) installed(ctx context.Context, via *fleet.Host) error {
	c := o.state.Cluster
	c.Installed = map[string]view.Installed{}
	for _, wanted := range o.spec.Charts {
		r := c.Releases[wanted.Key()]
		if !r.Works || r.Is(wanted.ID()) || wanted.HandOver {
			continue
		}
		installed, err := o.revision(ctx, via, &wanted, r.InEffect)
		if err != nil {
			return fmt.Errorf("read the release %s: %w", wanted.Key(), err)
		}
		c.Installed[wanted.Key()] = installed
	}
	return nil
}

// revision returns the zero value for one that cannot be read, of which the plan then says so.
func (o *observer) revision(ctx context.Context, via *fleet.Host, wanted *spec.Chart, number int) (in view.Installed, _ error) {
	out, err := o.kubectl(ctx, via, "get", "secret", chart.SecretName(wanted.Name, number), "--namespace", wanted.Namespace,
		"--ignore-not-found", "--output", "jsonpath={.data.release}")
	if err != nil && fleet.Exit(err).Status == 0 {
		return in, err
	}
	stored, _ := base64.StdEncoding.DecodeString(string(out)) // then DecodeRevision fails too
	revision, unreadable := chart.DecodeRevision(stored)
	if unreadable != nil {
		return in, nil
	}
	in.Chart, in.Version, in.HasDaemonSet = revision.Chart, revision.Version, chart.HasDaemonSet(revision.Manifest)
	in.Dropped, in.Changed = chart.CompareValues(revision.Values, wanted.Values)
	objects, _ := manifest.Parse(revision.Manifest, wanted.Namespace) // without them, the plan names no override
	if live, err := o.existing(ctx, via, objects); err == nil {
		in.Overrides = o.overrides(ctx, via, objects, live, helmManager)
	}
	return in, nil
}

// managed reads who has set the fields that the file competes for. It needs the Nodes.
func (o *observer) managed(ctx context.Context, via *fleet.Host) error {
	c := o.state.Cluster
	args := []string{"get", "--namespace", "kube-system", "--ignore-not-found"}
	for _, name := range plan.ContestedNodes(o.spec, c) {
		args = append(args, "node/"+name)
	}
	for _, cm := range plan.ConfigMaps {
		args = append(args, "configmap/"+cm.Name)
	}
	var err error
	c.Managed, err = o.live(ctx, via, nil, args...)
	return err
}
