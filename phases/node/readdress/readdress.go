// Package readdress replaces an IP address that a machine has lost with its new one: on that
// machine, and on nodes that reached the cluster there. It edits files in place instead of
// rendering them, so manual changes stay. It never touches keys or the data of etcd.
package readdress

import (
	"cmp"
	"context"
	"errors"
	"net/netip"
	"slices"
	"time"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/controlplane/apiprobe"
	"github.com/hactl/hactl/internal/etcd/membership"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/kubeletconf"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/node/staticpods"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/port/wait"
	"github.com/hactl/hactl/internal/workflow"
)

const again = "then run the same command again"

// Task is the input of the phases, which share one.
type Task struct {
	staticpods.Node
	// From is the lost address; zero means that of this control plane. To is the new one.
	From, To netip.Addr
	// Moves, if there are any, are those of the whole cluster. To is then this machine's address, and Dial
	// is required.
	Moves []nodeinfo.Move
	Dial  apiprobe.Dial
	// Service is set on an etcd host, whose member is Units, and returns the flags of that.
	Service func(context.Context) (membership.Flags, error)
	// Addresses and Hostname are those of this machine.
	Addresses []netip.Addr
	Hostname  string
	CertDir   string
	Kubelet   kubeletconf.Settings
	// Records are further files of hactl that can name the address. Units are restarted if they run.
	Records, Units []string

	// API returns the API through a server; "" is the one in this node's kubeconfig.
	API     func(server string) kube.API
	Resolve func(ctx context.Context, name string) ([]netip.Addr, error)
	Etcd    membership.Dial
	// Voters asks the member behind a peer URL for the voting members and those that answer.
	Voters func(ctx context.Context, peerURL string) (all, present []etcd.Member, err error)
	// UpdateMember gives a member other peer URLs.
	UpdateMember func(ctx context.Context, endpoints []string, id uint64, peerURLs []string) error

	Timeouts config.Timeouts
	Now      func() time.Time
	DryRun   bool

	// Change is what the run does. Phase check sets it.
	Change Change
}

// LocalPhases change this machine, and need no cluster.
func LocalPhases() []workflow.Phase[Task] {
	return []workflow.Phase[Task]{
		{Name: "check", Title: "check the addresses and the certificates", Apply: func(ctx context.Context, t *Task) error {
			err := check(ctx, t)
			t.addEditedByHand(ctx)
			fault, refused := errors.AsType[*faults.Fault](err)
			if refused && t.together() && fault.Code() == faults.CodePreflight {
				return faults.CodeUnsafe.Fault(fault.What, fault.Why).With(fault.Fixes...)
			}
			return err
		}},
		{Name: "backup", Title: "back up the files that name the old address", Skip: (*Task).Idle, Apply: backUp},
		{
			Name: "files", Title: "replace the address in certificates, manifests and settings",
			Observe: func(ctx context.Context, t *Task) (workflow.State, error) {
				edits, err := t.edits(ctx)
				return workflow.DoneIf(len(edits) == 0, err)
			},
			Apply: writeFiles,
		},
		{
			Name: "restart", Title: "restart what reads these files", Skip: (*Task).Idle,
			Observe: func(ctx context.Context, t *Task) (workflow.State, error) {
				if t.Service != nil {
					return workflow.DoneIf(t.Change.Restarted || !t.Change.ControlPlane, nil)
				}
				status, err := t.Host.Services().Status(ctx, config.KubeletUnit)
				return workflow.DoneIf(t.Change.Restarted && (status.Active || status.Failed), err)
			},
			Apply: restart,
		},
	}
}

// MemberPhase tells etcd where this node's member is now.
func MemberPhase() workflow.Phase[Task] {
	return workflow.Phase[Task]{Name: "etcd", Title: "update the peer URL of the etcd member", Skip: (*Task).notMoved, Apply: updateMember}
}

// ClusterPhases need an API server.
func ClusterPhases() []workflow.Phase[Task] {
	return []workflow.Phase[Task]{
		{Name: "config-maps", Title: "replace the address in the cluster's configuration", Skip: (*Task).notOfTheCluster, Apply: updateConfigMaps},
		{Name: "node", Title: "wait until the kubelet reports", Skip: (*Task).noNode, Apply: awaitNode},
		{Name: "daemons", Title: "restart this node's DaemonSet pods on the host network", Skip: (*Task).keepsDaemons, Apply: restartDaemons},
		{
			Name: "finish", Title: "record that the change is complete", Hidden: true, Skip: (*Task).Idle,
			Apply: func(ctx context.Context, t *Task) error { return t.Host.Remove(ctx, changeFile) },
		},
	}
}

// Idle returns why this run restarts nothing and waits for nothing, "" if it does.
func (t *Task) Idle() string {
	switch {
	case len(t.Change.Files) == 0:
		return "nothing to change"
	case t.DryRun:
		return "a dry run"
	}
	return ""
}

func (t *Task) notMoved() string {
	if t.Idle() == "" && !t.Change.ControlPlane {
		return "no control plane of this node has moved"
	}
	return t.Idle()
}

func (t *Task) noNode() string {
	if t.Service != nil {
		return "this machine is an etcd host"
	}
	return t.Idle()
}

// notOfTheCluster is "" on a control plane whose change concerns the cluster's configuration.
func (t *Task) notOfTheCluster() string {
	if t.together() && (t.hasChanged(nodefiles.Conf("admin.conf")) || slices.ContainsFunc(nodefiles.Manifests(), t.hasChanged)) {
		return t.noNode()
	}
	return cmp.Or(t.noNode(), t.notMoved())
}

func (t *Task) keepsDaemons() string {
	if t.together() && len(t.Change.Old) == 0 && !t.hasChanged(nodefiles.Conf("admin.conf")) && !t.hasChanged(t.Kubelet.Kubeconfig) {
		return "neither this node nor its endpoint has moved"
	}
	return t.noNode()
}

func (t *Task) hasChanged(file string) bool { return slices.Contains(t.Change.Files, file) }

// OwnAPI returns the API through this node's server or, on a worker, through the endpoint.
func (t *Task) OwnAPI(ctx context.Context) kube.API { return t.API(staticpods.ServerURL(ctx, t.Host)) }

// await waits for a condition, and adds fixes to a timeout.
func (t *Task) await(ctx context.Context, c wait.Condition, fixes ...string) error {
	err := wait.For(ctx, t.Timeouts.ControlPlane, c)
	var late *wait.TimeoutError
	if errors.As(err, &late) {
		return faults.CodeTimeout.Fault("the change of address is not finished", err, append(fixes, again)...)
	}
	return err
}
