// Package encryption is the phase family of encryption at rest. Enabling it, rotating its key
// and disabling it are all a change from one key to another, where atrest.Plain counts as a key.
//
// Two rules keep every Secret readable: no API server writes with a key until all have
// acknowledged that they read it, and a node drops a key only after it has itself found
// nothing in the datastore that needs it.
package encryption

import (
	"context"
	"crypto"
	"slices"

	"github.com/hactl/hactl/internal/certs/rotation"
	"github.com/hactl/hactl/internal/controlplane/atrest"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/port/wait"
	"github.com/hactl/hactl/internal/workflow"
)

// Action is a subcommand of hactl encryption.
type Action string

// The actions.
const (
	Enable  Action = "enable"
	Rotate  Action = "rotate"
	Disable Action = "disable"
)

// The stages.
const (
	stageRead  = "read"
	stageWrite = "write"
	stageDrop  = "drop"
)

// The entries of the record's data.
const (
	dataAction   = "action"
	dataFrom     = "from" // the name of a key
	dataTo       = "to"
	dataRollback = "rollback" // "true" once from and to are exchanged
	dataProof    = "proof"    // of a rollback
)

// Restarter is the part of *restart.Restarter that the phases use.
type Restarter interface {
	Check(ctx context.Context, components ...string) error
	Restart(ctx context.Context, components ...string) error
	Swap(ctx context.Context, manifests map[string][]byte) error
}

// Request is what the user asks for.
type Request struct {
	Action Action
	// Continue and Rollback never begin a change.
	Continue, Rollback bool
}

// Task is the input of Phases.
type Task struct {
	Request
	Host host.Host
	Node string
	// File is hactl's key file on this node.
	File string
	// API goes through this node's API server, Dial through any.
	API       kube.API
	Dial      func(url string) kube.API
	Data      Datastore
	Space     Space
	Restarter Restarter
	// Recipients returns the keys for which a new key is sealed.
	Recipients func(context.Context, []rotation.Server) (map[string]crypto.PublicKey, error)
	// MayBegin returns a fault while another change is in progress.
	MayBegin func(context.Context) error
	// Configure stores a mode in the cluster's configuration.
	Configure func(context.Context, atrest.Mode) error

	// Record is where the change stands after the run. Without a stage, none is under way.
	Record *rotation.Record

	servers []rotation.Server
	pending []string // the control planes that have yet to complete the stage
}

// Store returns the store of the record.
func (t *Task) Store() rotation.Store { return rotation.Store{API: t.API, Limit: wait.Outage} }

func (t *Task) from() string { return t.Record.Data[dataFrom] }
func (t *Task) to() string   { return t.Record.Data[dataTo] }

// Phases takes this node through all stages that need no other node first.
func Phases() []workflow.Phase[Task] {
	rewrite := lastNode("rewrite", "rewrite the Secrets", rewriteSecrets)
	return []workflow.Phase[Task]{
		{Name: "check", Title: "check the control planes and their keys", Apply: check},
		{Name: "begin", Title: "record the change", Apply: begin},
		stage(stageRead, "let the API server read with the new key"),
		stage(stageWrite, "switch the key for writing", lastNode("prove", "check how each API server writes", proveWriters), rewrite),
		stage(stageDrop, "drop the old key"),
	}
}

// stage returns the phases of a stage. The gate has to pass before the stage ends.
func stage(name, title string, gate ...workflow.Phase[Task]) workflow.Phase[Task] {
	own := []workflow.Phase[Task]{
		{Name: "configure", Title: "update the cluster's configuration", Hidden: true, Apply: configure},
		{Name: "server", Title: "restart the API server with its keys", Observe: observeServer, Apply: applyServer},
	}
	return workflow.Phase[Task]{
		Name: name, Title: title,
		Skip: func(t *Task) string {
			if t.Record.Stage != name {
				return "the cluster is not in this stage"
			}
			return ""
		},
		Phases: append(slices.Concat(own, gate), lastNode("end", "end the stage", endStage)),
	}
}

// lastNode returns a phase that runs once all control planes have completed the stage.
func lastNode(name, title string, apply func(context.Context, *Task) error) workflow.Phase[Task] {
	return workflow.Phase[Task]{
		Name: name, Title: title, Apply: apply,
		Skip: func(t *Task) string {
			if len(t.pending) > 0 {
				return "other control planes come first"
			}
			return ""
		},
	}
}

// configure keeps the flag in the configuration for as long as any API server may need it. An
// upgrade by kubeadm, which knows nothing of stages, then cannot take it away.
func configure(ctx context.Context, t *Task) error {
	switch {
	case t.to() != atrest.Plain:
		return t.Configure(ctx, atrest.Enabled)
	case t.Record.Stage == stageDrop:
		return t.Configure(ctx, atrest.Disabled)
	}
	return nil
}

func endStage(ctx context.Context, t *Task) error {
	if err := t.checkServers(ctx); err != nil {
		return err
	}
	if stages := t.Record.Stages; t.Record.Stage == stages[len(stages)-1] {
		if err := t.share(ctx, t.to()); err != nil {
			return err
		}
	}
	return t.Store().Advance(ctx, t.Record)
}

// share brings the copy for joining control planes up to date.
func (t *Task) share(ctx context.Context, key string) error {
	if key == atrest.Plain {
		return remove(ctx, t.API, atrest.Secret())
	}
	return atrest.Publish(ctx, t.API, t.Host)
}
