// Package rotateca replaces the keys of the cluster's CAs and of its service accounts in stages:
// trust both, sign with the new ones, distrust the old ones. Each run takes one host to the
// cluster's stage. A control plane enters the next stage once connections to all servers have
// proven the current one. DESIGN.md has the reasons.
package rotateca

import (
	"context"
	"errors"
	"path"
	"time"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/certs/rotation"
	"github.com/hactl/hactl/internal/etcd/membership"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/port/cri"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/port/wait"
	"github.com/hactl/hactl/internal/workflow"
)

const (
	// startLimit is how long components and pods may take to start.
	startLimit = 2 * time.Minute
)

// Goal is how far the user lets the rotation go.
type Goal string

// The goals, as their flags.
const (
	Switch   Goal = ""
	Finish   Goal = "--finish"
	Rollback Goal = "--rollback"
)

func (g Goal) args() []string {
	if g == Switch {
		return []string{"certs", "rotate-ca"}
	}
	return []string{"certs", "rotate-ca", string(g)}
}

// Request is what the user asks for.
type Request struct {
	// Keys begin a rotation. Without them, a run only continues one.
	Keys []Key
	Goal Goal
	// From is a directory with new keys. Those that it lacks are generated.
	From string
	// Secret encrypts the new keys in the cluster. Empty means the content of the node's key file
	// or, for a new rotation, a random value.
	Secret config.Secret
	// Force continues although there are dependents.
	Force bool
}

// Restarter restarts static pods gracefully, as restart.Restarter does.
type Restarter interface {
	Check(ctx context.Context, components ...string) error
	Restart(ctx context.Context, components ...string) error
	Swap(ctx context.Context, manifests map[string][]byte) error
}

// ControlPlane is the part of a Task that only control planes have.
type ControlPlane struct {
	Restarter
	Healthy func(ctx context.Context, url string) error
	// RestartMounters restarts other pods that mount one of the files, and returns their names.
	RestartMounters func(ctx context.Context, files []string) ([]string, error)
	// Settled returns the cluster's configuration, or a fault while another change is in progress.
	Settled func(ctx context.Context, api kube.API) (*config.Cluster, error)
	// Members lists the members of etcd. It is nil with kine.
	Members func(ctx context.Context) ([]etcd.Member, error)
}

// EtcdHost is the part of a Task that only hosts of an external etcd have.
type EtcdHost struct {
	Flags membership.Flags
	// Unit runs the member; it is empty for a static pod.
	Unit string
	// Check returns a fault if etcd cannot do without the member.
	Check func(ctx context.Context) error
	// InTurn calls restart while no other member restarts, and waits until the member works.
	InTurn func(ctx context.Context, restart func(context.Context) error) error
}

// Task is the input of Run. On a worker, Plane and Member are nil.
type Task struct {
	Request
	Host host.Host
	// Name is that of the Node or, on an etcd host, of the member.
	Name, CertDir string
	Plane         *ControlPlane
	Member        *EtcdHost
	// EtcdUnit says that a node also runs a member of the external etcd as a service.
	EtcdUnit bool
	// Runtime is nil on a host without static pods of the control plane.
	Runtime cri.Runtime
	// Connect returns the API with the credentials that the node has now.
	Connect func(ctx context.Context) kube.API
	// ExternalEtcd opens the cluster's etcd. It is nil unless that has hosts of its own.
	ExternalEtcd func(ctx context.Context) (etcd.Store, func() error, error)
	// Services are units that read a kubeconfig only when they start. Kubeconfigs are theirs.
	Services, Kubeconfigs []string
	// Ask is the result of Network, except in tests.
	Ask func(context.Context, Question) (Answer, error)
	Now func() time.Time

	api    kube.API
	record *rotation.Record // nil without a rotation
	plan   *plan
	state  localState
	layout layout
	result Result
}

// Result says where the rotation stands.
type Result struct {
	Keys []Key `json:"keys,omitempty"`
	// Rotation names the next hosts only on a control plane.
	Rotation nodeinfo.Rotation `json:"rotation"`
	// Outcome is "finished" or "rolled-back" once the rotation has ended.
	Outcome string `json:"outcome,omitempty"`
	// KeyFile has the secret that other control planes and etcd hosts need for their first run.
	KeyFile   string   `json:"keyFile,omitempty"`
	Restarted []string `json:"restarted,omitempty"`
	// Dependents stand in the way of the next stage. Notes are what hactl cannot check or do.
	Dependents []Dependent `json:"dependents,omitempty"`
	Notes      []string    `json:"notes,omitempty"`
}

func (t *Task) file(name string) string { return path.Join(t.CertDir, name) }
func (t *Task) isWorker() bool          { return t.Plane == nil && t.Member == nil }
func (t *Task) stage() stage            { return stage(t.record.Stage) }
func (t *Task) store() rotation.Store   { return rotation.Store{API: t.api, Limit: wait.Outage} }

// stagePhases take a host to the cluster's stage.
func stagePhases() []workflow.Phase[Task] {
	return []workflow.Phase[Task]{
		{Name: "files", Title: "write the keys, certificates and kubeconfigs", Observe: observeFiles, Apply: writeFiles},
		{Name: "restart", Title: "restart what reads them only at startup", Observe: observeRestarts, Apply: applyRestarts},
		{Name: "verify", Title: "connect to the servers of this host", Apply: verifyHost},
		{Name: "report", Title: "record that this host has reached the stage", Apply: acknowledge},
	}
}

// Run does all that this host can do towards the goal.
func Run(ctx context.Context, t *Task, o workflow.Options) (*Result, error) {
	run := func(p ...workflow.Phase[Task]) error { return workflow.Run(ctx, p, t, o) }
	if err := run(workflow.Phase[Task]{Name: "preflight", Title: "check this host and the cluster", Apply: preflight}); err != nil {
		return nil, err
	}
	for previous := stage(""); t.record != nil && t.stage() != previous && t.takesPart(); {
		previous = t.stage()
		list := stagePhases()
		if t.Plane != nil {
			list = append(list, workflow.Phase[Task]{Name: "cluster", Title: "prove the stage if all hosts have reached it", Apply: advance})
		}
		if err := run(workflow.Phase[Task]{Name: string(previous), Title: previous.title(), Phases: list}); err != nil {
			return nil, err
		}
	}
	return t.report(ctx)
}

// Status returns where the rotation stands, and changes nothing.
func Status(ctx context.Context, t *Task) (*Result, error) {
	if err := t.readHost(ctx); err != nil {
		return nil, err
	}
	if err := t.readRecord(ctx); err != nil {
		return nil, err
	}
	if t.record == nil {
		err := t.findLoss(ctx)
		if loss, lost := errors.AsType[lossError](err); lost {
			err = t.lostRecord(loss)
		}
		if err != nil {
			return nil, err
		}
	}
	return t.report(ctx)
}

// takesPart reports whether this host has any of the keys.
func (t *Task) takesPart() bool { return !t.isWorker() || t.plan.affectsPods() }
