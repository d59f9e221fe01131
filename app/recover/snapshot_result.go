package recover

import (
	"io"
	"strings"

	"github.com/hactl/hactl/app/bootstrap"
	"github.com/hactl/hactl/config/release"
	"github.com/hactl/hactl/internal/report"
	"github.com/hactl/hactl/phases/etcd/snapshot"
)

// RestoreResult is the result of Restore.
type RestoreResult struct {
	bootstrap.InitResult
	Snapshot snapshot.Stored `json:"snapshot"`
	// Workers are those that the cluster had.
	Workers []string `json:"workers"`

	moved bool
	plan  string
}

// Text writes the result for people.
func (r *RestoreResult) Text(w io.Writer) error {
	p := report.To(w)
	p.Line("")
	if r.DryRun != nil {
		p.Line("%s", strings.TrimSpace(r.plan))
		return p.Err
	}
	p.Line("The cluster works again, at %s, with its data of %s.", r.Endpoint, at(r.Snapshot.Time))
	if r.moved {
		p.Line("The endpoint is new, so each worker must join again: hactl reset --force, then the command below.")
	} else if len(r.Workers) > 0 {
		p.Line("Workers that still exist go on by themselves (%s). Of the others, remove", strings.Join(r.Workers, ", "))
		p.Line("the Nodes: hactl node remove NAME")
	}
	if v := r.Snapshot.KubernetesVersion; release.TooOld(v) || release.TooNew(v) {
		p.Line("This hactl cannot install %s, so run the commands below with the kubeadm of that version.", v)
	}
	r.Joins(p)
	return p.Err
}
