// Package maintenance takes a machine out of service and back: drain, stop, reboot, resume, reload.
// It changes no data and no membership, and lifts only the cordon that hactl has set.
package maintenance

import (
	"context"
	"time"

	"github.com/hactl/hactl/internal/controlplane/restart"
	"github.com/hactl/hactl/internal/etcd/membership"
	"github.com/hactl/hactl/internal/node/drain"
	"github.com/hactl/hactl/internal/node/kubeletunit"
	"github.com/hactl/hactl/internal/node/staticpods"
	"github.com/hactl/hactl/internal/port/cri"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/workflow"
)

// Task is what the phases work from. What a machine does not have is nil.
type Task struct {
	Host   host.Host
	Name   string
	BootID string
	// API has the Node, and Server is this machine's own API server.
	API, Server kube.API
	// Restarter ends a control plane.
	Restarter *restart.Restarter
	// Pods are the static pods of a control plane or of an etcd host.
	Pods *staticpods.Node
	// Runtime and Endpoint show a reload whether a static pod of the user's works.
	Runtime  cri.Runtime
	Endpoint kube.API
	// Member are the flags of this machine's etcd, and Etcd connects to it.
	Member membership.Flags
	Etcd   membership.Dial
	// Unit is the kubelet's or, where etcd is a service, that of etcd.
	Unit string
	// Balancers are the units of the load balancer, in the order in which they start.
	Balancers []string
	Virtual   *VirtualAddress

	// Command is a shell command to run before the reboot.
	Command                string
	SkipDrain, AllowOutage bool
	// ForRecovery says that a recovery stops the machine.
	ForRecovery bool
	// Remember, Consent and Leaving are for a drain; see drain.Node.EvictBeforeRemoval.
	Remember bool
	Consent  drain.Consent
	Leaving  []string
	// Limit is how long a drain or each wait of a resume may take.
	Limit time.Duration
	Now   func() time.Time
	// Unlock and Lock let other commands change the machine while a resume only waits. Both may be nil.
	Unlock func()
	Lock   func(context.Context) error
}

// DrainPhases is node drain.
func DrainPhases() []workflow.Phase[Task] {
	return []workflow.Phase[Task]{{Name: "drain", Title: "cordon the node and evict its pods", Apply: evict}}
}

// RebootPhases is node reboot.
func RebootPhases() []workflow.Phase[Task] {
	return []workflow.Phase[Task]{
		{Name: "preflight", Title: "check that the cluster can do without this machine", Apply: preflight},
		{Name: "drain", Title: "cordon the node and evict its pods", Skip: skipDrain, Apply: evictForReboot},
		{Name: "run", Title: "run the command", Skip: skipCommand, Apply: runCommand},
		{Name: "hand-over", Title: "hand clients and leaderships to other machines", Apply: handOver, Undo: start},
		{Name: "reboot", Title: "schedule the reboot", Apply: reboot},
	}
}

// StopPhases is node stop.
func StopPhases() []workflow.Phase[Task] {
	return []workflow.Phase[Task]{{Name: "stop", Title: "stop the control plane and etcd", Apply: announceStop}}
}

// ResumePhases is node resume.
func ResumePhases() []workflow.Phase[Task] {
	return []workflow.Phase[Task]{
		{Name: "start", Title: "start the services", Apply: startUnlessRebooting},
		{Name: "wait", Title: "wait until the machine serves again", Apply: awaitUnlocked},
		{Name: "uncordon", Title: "lift the cordon that hactl has set", Apply: uncordon},
	}
}

// AdoptKubeletPhases is node adopt-kubelet.
func AdoptKubeletPhases() []workflow.Phase[Task] {
	return []workflow.Phase[Task]{{
		Name: "adopt-kubelet", Title: "copy the kubelet to " + kubeletunit.OwnProgram,
		Apply: func(ctx context.Context, t *Task) error { return kubeletunit.Adopt(ctx, t.Host) },
	}}
}
