// Package renewal is the phase family that replaces the certificates of a node
// before or after they expire: those of the control plane and of etcd, the client
// certificates in kubeconfigs, and those of the kubelet. It needs only the files of
// the node; a cluster that does not answer keeps no certificate from being renewed.
package renewal

import (
	"context"
	"slices"
	"time"

	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/internal/certs/keypair"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/workflow"
)

// The items that kubeadm lacks.
const (
	KubeletClient  = "kubelet-client"
	KubeletServing = "kubelet-serving"
)

// Item is a certificate of this node.
type Item struct {
	// Name is the item's name in kubeadm ("apiserver", "admin.conf"), or
	// KubeletClient or KubeletServing.
	Name string
	// File is the certificate, or a kubeconfig (".conf") that holds or names the
	// certificate and the key.
	File string
	// Key is the file of the private key, "" if File is a kubeconfig.
	Key string
	// CA is the authority that signs it.
	CA keypair.Files
	// Want has the names of the configuration. The subject counts only if the old
	// certificate cannot be read.
	Want certs.Leaf
	// Reader is the component that reads the certificate only when it starts, ""
	// if the readers notice a new file.
	Reader string
	// Address is where this node serves the certificate ("10.0.0.1:6443"), "" if
	// it does not.
	Address string
	// Itself means that the kubelet renews the certificate, so that hactl does it
	// only if the kubelet has not.
	Itself bool
	// KeepsNames means that another installer has chosen the names, so that Task.Exact does not apply.
	KeepsNames bool
}

// Task is the input of the phases.
type Task struct {
	Host host.Host
	// Items are those of this node, External says why some are not needed here,
	// by name.
	Items    []Item
	External map[string]string
	// Only are the names of the items to renew; none means all.
	Only []string
	// Backups is the directory in which a backup gets a directory of its own.
	Backups string
	// Algorithm and Validity are those of new keys and certificates; zero means
	// those of the old certificate.
	Algorithm certs.Algorithm
	Validity  time.Duration
	// Exact drops the names of the old certificate that Item.Want does not have.
	Exact bool
	// Past renews only certificates of whose validity this part has passed, from
	// 0 to 1; 0 renews all.
	Past float64
	// From is a directory with certificates that an external CA signed, as
	// RequestPhase names them; "" means that this node signs.
	From string
	// Restore is a backup whose certificates are put back; "" makes new ones.
	Restore string
	// Requests is the directory of RequestPhases.
	Requests string

	// Running describes this node's control plane.
	Running Running

	// Now is the clock; nil means time.Now.
	Now func() time.Time

	plans  []*plan
	backup string // the directory of this run
	// resumed says that an interrupted run began the backup, served that this node's
	// API server answered when the run began.
	resumed, served bool
	// revokes says that the replaced files will stop working.
	revokes bool
	// confirmed says that the clock of another control plane agrees with this node's.
	confirmed bool
	outcome   Outcome
}

// Outcome is what a run did beyond the certificates.
type Outcome struct {
	// Restarted are the components that were restarted.
	Restarted []string
	// Served are the addresses at which the new certificates were seen.
	Served []string
	// KubeletDown says that only files were changed, because the kubelet does not
	// run.
	KubeletDown bool
	// Waiting says what the control plane of this node waits for, "" if it works.
	Waiting string
	// Repaired says that the kubelet's certificate had expired.
	Repaired bool
	// Silent are workers that do not report after a repair.
	Silent []string
	// External are items that are due, and that an external CA has to sign.
	External []string
}

// Outcome returns what the phases did.
func (t *Task) Outcome() Outcome { return t.outcome }

// Backup returns the directory with the replaced files, "" if there is none.
func (t *Task) Backup() string { return t.backup }

func (t *Task) now() time.Time {
	if t.Now == nil {
		return time.Now()
	}
	return t.Now()
}

func (t *Task) selected(name string) bool {
	return len(t.Only) == 0 || slices.Contains(t.Only, name)
}

// Phases renews the items with these names, which are all that any node can have. It only
// changes files.
func Phases(names []string) []workflow.Phase[Task] {
	certificates := workflow.Phase[Task]{Name: "certs", Title: "renew the certificates", Skip: (*Task).nothing}
	for _, name := range names {
		certificates.Phases = append(certificates.Phases, workflow.Phase[Task]{
			Name: name, Title: "renew " + name,
			Skip: func(t *Task) string { return t.find(name).skip },
			Observe: func(ctx context.Context, t *Task) (workflow.State, error) {
				return workflow.DoneIf(t.renewed(ctx, t.find(name)))
			},
			Apply: func(ctx context.Context, t *Task) error { return t.renew(ctx, t.find(name)) },
		})
	}
	return []workflow.Phase[Task]{
		{Name: "check", Title: "check the certificates, their CAs and the clock", Apply: check},
		{
			Name: "backup", Title: "back up what will be replaced", Skip: (*Task).nothing,
			Observe: observeBackup, Apply: writeBackup,
		},
		certificates,
	}
}

// RestartPhases make the control plane use the new files.
func RestartPhases() []workflow.Phase[Task] {
	return []workflow.Phase[Task]{
		{Name: "restart", Title: "restart what reads its certificate only once", Skip: (*Task).nothingToRestart, Observe: observeRestart, Apply: applyRestart},
		workerKubeletPhase(),
		quorumPhase(),
	}
}

// FinishPhase marks the backup as that of a finished run, and removes old ones.
func FinishPhase() workflow.Phase[Task] {
	return workflow.Phase[Task]{Name: "finish", Title: "remove old backups", Hidden: true, Skip: (*Task).nothing, Apply: finish}
}

// FinishPhases are the last phases, once the control plane has been restarted.
func FinishPhases() []workflow.Phase[Task] {
	return []workflow.Phase[Task]{
		{Name: "served", Title: "check which certificates this node serves", Skip: (*Task).nothingServed, Apply: served},
		{Name: "workers", Title: "look for workers that do not report", Skip: (*Task).workersKnown, Apply: findSilent},
		FinishPhase(),
	}
}

// nothing returns why nothing is to be renewed, "" if something is.
func (t *Task) nothing() string {
	if slices.ContainsFunc(t.plans, func(p *plan) bool { return p.skip == "" }) {
		return ""
	}
	return "nothing to renew"
}

// State is what became of an item.
type State string

// The states of an item.
const (
	Renewed State = "renewed"
	Kept    State = "kept"
	Absent  State = "absent"
)

// Result is an item after a run.
type Result struct {
	Name  string `json:"name"`
	File  string `json:"file"`
	State State  `json:"state"`
	// Why says why the item was not renewed, "" if it was.
	Why string `json:"why,omitempty"`
	// Expires is the end of the certificate that is there now.
	Expires *time.Time `json:"expires,omitempty"`
}

// Report lists the selected items.
func (t *Task) Report(ctx context.Context) []Result {
	var list []Result
	for _, p := range t.plans {
		r := Result{Name: p.Name, File: p.File, State: Renewed, Why: p.skip}
		now, err := t.load(ctx, p.Item, "")
		switch {
		case err != nil || now.pair.Cert == nil:
			r.State = Absent
		case p.skip != "":
			r.State = Kept
		}
		if now.pair.Cert != nil {
			r.Expires = &now.pair.Cert.NotAfter
		}
		list = append(list, r)
	}
	return list
}
