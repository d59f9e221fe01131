package health

import (
	"context"
	"path"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/report"
)

// Datastore is what a cluster has instead of etcd, as this control plane reaches it.
type Datastore struct {
	// Type is "" on a machine that is not a control plane.
	Type  config.DatastoreType `json:"type,omitempty"`
	Error string               `json:"error,omitempty"`
	// Seconds is how long an answer takes, Size that of the data in bytes.
	Seconds float64 `json:"answerSeconds,omitempty"`
	Size    int64   `json:"sizeBytes,omitempty"`
}

// datastore asks kine for the size of the data, which it gets from the database.
func (t *Task) datastore(ctx context.Context, kind config.DatastoreType, certDir string) *Datastore {
	d := &Datastore{Type: kind}
	in := func(name string) string { return path.Join(certDir, name) }
	cluster, done, err := t.Dial(ctx, EtcdAccess{CertDir: certDir, External: &config.ExternalEtcd{
		Endpoints: []string{config.KineURL},
		CAFile:    in("etcd/ca.crt"), CertFile: in("apiserver-etcd-client.crt"), KeyFile: in("apiserver-etcd-client.key"),
	}})
	if err != nil {
		d.Error = t.describe(err)
		return d
	}
	defer func() { _ = done() }()
	r, err := cluster.Health(ctx)
	for _, m := range r.Members {
		err = m.Err
		d.Seconds, d.Size = m.Latency.Seconds(), m.Size
	}
	d.Error = t.describe(err)
	return d
}

// findings are what needs attention.
func (d *Datastore) findings() []faults.Finding {
	if d == nil || d.Error == "" {
		return nil
	}
	f := faults.Finding{Code: faults.DatastoreDown, What: "the datastore (" + string(d.Type) + ") does not answer: " + d.Error}.With(
		faults.Here.Look("on this node", "journalctl -u hactl-kine -n 20"))
	if d.Type != config.SQLite {
		f.Fix = f.Fix.And("bring the database server back; the control planes then go on by themselves")
	}
	return []faults.Finding{f}
}

func (d *Datastore) print(p *report.Printer) {
	if d.Type == "" {
		p.Line("DATASTORE  only control planes reach it")
		return
	}
	if missing(p, "DATASTORE", d.Error) {
		return
	}
	p.Table("DATASTORE\tSIZE\tANSWERS IN", func(row func(...string)) {
		row(string(d.Type), report.Size(d.Size), milliseconds(d.Seconds))
	})
	if d.Type != config.SQLite {
		p.Line("All control planes depend on the database server.")
	}
}
