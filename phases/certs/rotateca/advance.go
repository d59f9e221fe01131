package rotateca

import (
	"context"
	"errors"

	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/internal/certs/rotation"
	"github.com/hactl/hactl/internal/controlplane/atrest"
	"github.com/hactl/hactl/internal/faults"
)

// advance proves a stage that all hosts have reported, and enters the next one if the goal allows it.
func advance(ctx context.Context, t *Task) error {
	s := t.stage()
	planes, others, err := t.pending(ctx)
	if err != nil {
		return err
	}
	err = t.store().Update(ctx, t.record, func(r *rotation.Record) {
		r.Others, r.Paused, r.Command = others, false, s.goal().args()
		if s.switches() && len(planes) == 0 && r.Data[switchedField] == "" {
			r.Data[switchedField] = t.timestamp()
		}
	})
	if err != nil || len(planes)+len(others) > 0 {
		return err
	}
	if err := t.proveCluster(ctx, s); err != nil {
		return err
	}
	if s.final() {
		return t.end(ctx)
	}
	if s == sign {
		if err := t.pause(ctx, Finish); err != nil {
			return err
		}
	}
	if err := t.restartAddons(ctx); err != nil || s == sign && t.Goal != Finish {
		return err
	}
	if err := t.mayLeave(ctx); err != nil {
		return err
	}
	if err := t.store().Advance(ctx, t.record); err != nil {
		return err
	}
	return t.mirror(ctx)
}

// pause leaves the next run, towards this goal, to the user.
func (t *Task) pause(ctx context.Context, g Goal) error {
	return t.store().Update(ctx, t.record, func(r *rotation.Record) { r.Paused, r.Command = true, g.args() })
}

// mayLeave returns why the next stage would lock clients out, or could not begin here.
func (t *Task) mayLeave(ctx context.Context) error {
	s := t.stage()
	if c, ok := t.plan.find(ClusterCA); ok && s == trust {
		if err := t.awaitRootCA(ctx, c); err != nil {
			return err
		}
		if c.Bridge == nil && !t.Force {
			return faults.CodeUnsafe.Fault("the old CA cannot vouch for the new one, so clients must trust both before it signs",
				certs.ErrPathLength).With(
				faults.Say("restart the pods that use the API, and put the new "+t.file("ca.crt")+" into all kubeconfigs"),
				faults.Here.Run("then", "hactl certs rotate-ca --force"))
		}
	}
	if t.plan.has(EtcdCA) && s == trust && !t.Force {
		if err := t.fetchBridge(ctx); err != nil {
			return err
		}
		if c, _ := t.plan.find(EtcdCA); c.Bridge == nil {
			return faults.CodeUnsafe.Fault("the old etcd-ca cannot vouch for the new one, so other clients of etcd must trust both before it signs",
				errors.New("no host has its key, or its path length constraint forbids CAs below it")).With(
				faults.Say("if there are such clients, such as backup jobs "+
					"or other clusters, give them the new "+t.layout.anchors[EtcdCA]),
				faults.Here.Run("then", "hactl certs rotate-ca --force"))
		}
	}
	if !t.Force {
		if err := t.checkDependents(ctx); err != nil {
			return err
		}
	}
	return t.checkRestarts(ctx, stage(s.onward()[1]))
}

// end removes what is left of the distrusted keys in the cluster, and then the record.
func (t *Task) end(ctx context.Context) error {
	for _, step := range []func(context.Context) error{t.pruneDelegatedTrust, t.revokeJoins} {
		if err := step(ctx); err != nil {
			return err
		}
	}
	if err := atrest.Publish(ctx, t.api, t.Host); err != nil { // it is sealed with the service account key
		return err
	}
	if t.hasEtcdHosts() {
		if err := t.writeEtcd(ctx, mirrorKey, nil); err != nil {
			return err
		}
	}
	if err := t.store().Advance(ctx, t.record); err != nil {
		return err
	}
	t.record = nil
	return nil
}
