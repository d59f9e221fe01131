package kubeconfig

import (
	"context"
	"path"

	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/workflow"
)

// follower is the user of the service that follows the control planes.
func follower() user {
	return user{name: "sync", cn: "hactl:load-balancer:", organization: config.BalancersGroup, perNode: true, remote: true}
}

// FollowerPhase makes config.FollowerConf, with which a service may do what the API
// server grants to config.BalancersGroup. The file is hactl's own, so that one that
// expires or belongs to another cluster is replaced. Without the CA's key nothing is
// made; an external CA may have signed the file.
func FollowerPhase() workflow.Phase[Task] {
	return workflow.Phase[Task]{
		Name:    "kubeconfig",
		Title:   "make the kubeconfig that can only read the list of control planes",
		Reads:   []string{"/etc/kubernetes/pki/ca.crt", "/etc/kubernetes/pki/ca.key"},
		Writes:  []string{config.FollowerConf},
		Observe: func(ctx context.Context, t *Task) (workflow.State, error) { return t.follower().observeFollower(ctx) },
		Apply: func(ctx context.Context, t *Task) error {
			t = t.follower()
			ca, err := t.loadCA(ctx)
			if err != nil {
				return err
			}
			u := follower()
			auth, _, err := t.issue(ctx, ca, u.leaf(t), certs.ECDSAP256)
			if err != nil {
				return err
			}
			return t.write(ctx, u, ca, auth)
		},
	}
}

// follower returns the task of the file. The certificate is valid for as long as a
// CA usually is: it opens nothing that is worth a renewal, and no one would notice
// that the list is no longer followed.
func (t *Task) follower() *Task {
	own := *t
	own.Dir, own.Validity, own.Keys = path.Dir(config.FollowerConf), certs.DefaultCAValidity, nil
	return &own
}

func (t *Task) observeFollower(ctx context.Context) (workflow.State, error) {
	if can, err := CanSign(ctx, t); err != nil || !can {
		return workflow.DoneIf(err == nil, err)
	}
	ca, err := t.loadCA(ctx)
	if err != nil {
		return workflow.Missing, err
	}
	u := follower()
	f, err := t.load(ctx, u)
	right := err == nil && f != nil && f.Cluster.Server == t.Endpoint && t.compare(ctx, u, f, ca) == nil
	return workflow.DoneIf(right, nil)
}
