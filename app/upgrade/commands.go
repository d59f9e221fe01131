package upgrade

import (
	"context"

	"github.com/hactl/hactl/internal/etcd/etcdupgrade"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/workflow"
)

// command is a subcommand of hactl upgrade that changes a node.
type command struct {
	name   string
	phases []workflow.Phase[Upgrading]
	// build makes the data of the phases. The journal is loaded.
	build func(*session, context.Context, UpgradeInput) (*Upgrading, error)
	// begins says that it changes the version of the cluster, which only a control plane can.
	begins bool
}

func applyCommand() command {
	return command{"hactl upgrade apply", UpgradeApplyPhases(), (*session).applyTasks, true}
}

// command returns the one that the input stands for. Nothing else reads Finish and EtcdStep.
func (in *UpgradeInput) command() command {
	switch {
	case in.Finish:
		return command{"hactl upgrade finish", UpgradeApplyPhases(), (*session).finishTasks, true}
	case in.EtcdStep:
		return command{etcdupgrade.Command, UpgradeNodePhases(), (*session).etcdTasks, false}
	case in.Version != "":
		return applyCommand()
	}
	return command{"hactl upgrade node", UpgradeNodePhases(), (*session).followTasks, false}
}

// applyTasks gives the cluster another version, beginning with this node.
func (x *session) applyTasks(ctx context.Context, in UpgradeInput) (*Upgrading, error) {
	c, err := x.applyConfig(ctx, in)
	if err != nil {
		return nil, err
	}
	if err := refuseWhileEmulating(in, &c.Cluster); err != nil {
		return nil, err
	}
	if err := refuseBeyondEmulation(&c.Cluster); err != nil {
		return nil, err
	}
	var checks []faults.Check
	if x.rises(ctx, &c.Cluster) {
		checks = append(checks, x.etcdSpreadCheck(&c.Cluster))
	}
	s, err := x.risingTasks(ctx, c, in)
	if err != nil {
		return nil, err
	}
	if err := x.keepRights(ctx, s, in); err != nil {
		return nil, err
	}
	return s, x.completeUpgrade(ctx, s, in, checks...)
}

// finishTasks ends the emulation of an earlier version, beginning with this node.
func (x *session) finishTasks(ctx context.Context, in UpgradeInput) (*Upgrading, error) {
	c, _, err := x.upgradeConfig(ctx, in)
	if err != nil {
		return nil, err
	}
	if c.Cluster.Emulated() == "" {
		return nil, faults.CodeUsage.Fault("the cluster does not emulate an earlier version, so there is nothing to finish", nil)
	}
	x.endEmulation(&c.Cluster)
	s, err := x.risingTasks(ctx, c, in)
	if err != nil {
		return nil, err
	}
	if err := x.keepRights(ctx, s, in); err != nil {
		return nil, err
	}
	return s, x.completeUpgrade(ctx, s, in)
}

// followTasks gives this node the version that the cluster has.
func (x *session) followTasks(ctx context.Context, in UpgradeInput) (*Upgrading, error) {
	c, _, err := x.upgradeConfig(ctx, in)
	if err != nil {
		return nil, err
	}
	if err := refuseWhileEmulating(in, &c.Cluster); err != nil {
		return nil, err
	}
	s, err := x.risingTasks(ctx, c, in)
	if err != nil {
		return nil, err
	}
	return s, x.completeUpgrade(ctx, s, in)
}

// etcdTasks takes this node's member of etcd one step further.
func (x *session) etcdTasks(ctx context.Context, in UpgradeInput) (*Upgrading, error) {
	c, _, err := x.upgradeConfig(ctx, in)
	if err != nil {
		return nil, err
	}
	if err := refuseWhileEmulating(in, &c.Cluster); err != nil {
		return nil, err
	}
	if err := x.refuseEtcdStep(ctx, &c.Cluster); err != nil {
		return nil, err
	}
	own := c.Cluster.Running.Etcd
	if err := x.stepEtcd(ctx, &c.Cluster, in); err != nil {
		return nil, err
	}
	x.fixEtcd(ctx, c, own, in)
	s, err := x.newUpgrading(ctx, c, in)
	if err != nil {
		return nil, err
	}
	s.goal, s.keep = "etcd "+c.Cluster.EtcdTag(), "only etcd is upgraded"
	return s, x.completeUpgrade(ctx, s, in)
}
