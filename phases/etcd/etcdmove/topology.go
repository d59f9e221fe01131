// Package etcdmove has the steps of a control plane while etcd moves between the control planes and
// hosts of its own. It stays the same etcd: members are added before others leave, and the API
// servers change their endpoints in between.
package etcdmove

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/release"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/etcd/etcdupgrade"
	"github.com/hactl/hactl/internal/etcd/membership"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/staticpods"
	"github.com/hactl/hactl/internal/workflow"
)

const again = "then run the same command again"

// Task is the input of the phases.
type Task struct {
	staticpods.Node
	// Address is that of this node's member, and CertDir the cluster's directory of certificates.
	Address netip.Addr
	CertDir string
	// Client is how this node's API server reaches etcd, and Prefix where it keeps its objects.
	Client *config.ExternalEtcd
	Prefix string
	// Recorded is the etcd in the cluster's configuration.
	Recorded config.Etcd
	// Etcd and Store are connections with the files of Client.
	Etcd  etcd.Cluster
	Store etcd.Store

	Timeouts config.Timeouts
	Now      func() time.Time
	// Imagined says that no pod really starts or ends: a dry run.
	Imagined bool

	// Report is the one that the check has seen.
	Report etcd.Report
	// Backup is where the data of a member that has left is kept.
	Backup string
}

func (t *Task) isOwn(m etcd.Member) bool {
	return slices.ContainsFunc(m.PeerURLs, func(url string) bool { return etcd.HostOf(url) == t.Address.String() })
}

// CheckPhase refuses to move an etcd that is unhealthy, or that is not this cluster's alone.
func CheckPhase() workflow.Phase[Task] {
	return workflow.Phase[Task]{
		Name: "preflight", Title: "check that etcd is healthy and serves only this cluster",
		Reads: []string{"member list, health and number of keys of etcd"},
		Apply: func(ctx context.Context, t *Task) (err error) {
			if err := t.checkMembers(ctx); err != nil {
				return err
			}
			return t.checkTenants(ctx)
		},
	}
}

// checkMembers leaves out this node's member, which an interrupted run may have left unfinished.
func (t *Task) checkMembers(ctx context.Context) (err error) {
	if t.Report, err = etcd.ConfirmHealth(ctx, t.Etcd); err != nil {
		return faults.CodePreflight.Fault("etcd does not answer", err, "see what is wrong: hactl status")
	}
	if err := membership.CheckQuorum(t.Report); err != nil {
		return err
	}
	for _, m := range t.Report.Members {
		switch {
		case len(m.Alarms) > 0:
			return faults.CodePreflight.Fault("etcd member "+m.Title()+" raises the alarm "+strings.Join(m.Alarms, ", "), nil, "see what to do: hactl etcd status")
		case m.Err != nil && !m.Learner && !t.isOwn(m.Member):
			return faults.CodePreflight.Fault("etcd member "+m.Title()+" does not answer", m.Err, "bring it back or remove it, "+again)
		case release.Older(m.Version, release.EtcdMinors()[0].Minor):
			return faults.CodePreflight.Fault("etcd member "+m.Title()+" runs "+textfile.Foreign(m.Version), nil,
				"first upgrade it to "+release.EtcdMinors()[0].Minor+" in the way in which it was installed")
		}
	}
	if list := etcdupgrade.Versions(t.Report); etcdupgrade.Minors(slices.MinFunc(list, release.Compare), slices.MaxFunc(list, release.Compare)) != 0 {
		return faults.CodePreflight.Fault("the members of etcd run different minor versions: "+textfile.Foreign(strings.Join(list, ", ")), nil,
			"first finish the upgrade: hactl upgrade etcd on control planes, hactl etcd upgrade on etcd hosts")
	}
	return nil
}

// checkTenants counts the keys that are neither the cluster's nor those of hactl. Counts are not
// taken at one revision, so it counts again until two counts agree and leave no key over.
func (t *Task) checkTenants(ctx context.Context) error {
	const attempts = 10
	prefix := path.Join("/", t.Prefix) + "/"
	var foreign int64
	for range attempts {
		before, all, after, own := int64(0), int64(0), int64(0), int64(0)
		var errs []error
		count := func(into *int64, prefix string) {
			n, err := t.Store.Count(ctx, prefix)
			*into, errs = *into+n, append(errs, err)
		}
		for _, other := range []string{"/hactl/", "/hactl.io/", "compact_rev_key"} { // the last one is the API servers'
			count(&own, other)
		}
		count(&before, prefix)
		count(&all, "")
		count(&after, prefix)
		if err := errors.Join(errs...); err != nil {
			return fmt.Errorf("count the keys of etcd: %w", err)
		}
		if foreign = all - own - max(before, after); foreign <= 0 && before == after {
			return nil
		}
	}
	if foreign <= 0 {
		return nil
	}
	return faults.CodeUnsafe.Fault(fmt.Sprintf("etcd has %d keys outside %s", foreign, prefix),
		errors.New("another cluster or program uses it, and would lose its endpoints"),
		"see which: etcdctl get '' --prefix --keys-only | grep -v '^"+prefix+"'", "move or delete them, "+again)
}

// Tag returns that of an image which fits the members: a known one if it is not older than they are.
func (t *Task) Tag(usual string) string {
	running := slices.MaxFunc(etcdupgrade.Versions(t.Report), release.Compare)
	known := []string{usual}
	for _, r := range release.All() {
		known = append(known, r.Etcd)
	}
	for _, m := range release.EtcdMinors() {
		known = append(known, m.Step)
	}
	for _, tag := range known {
		if release.Etcd(tag).Minor() == release.Etcd(running).Minor() && !release.Older(tag, running) {
			return tag
		}
	}
	return running + "-0"
}
