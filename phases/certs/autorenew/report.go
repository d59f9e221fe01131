package autorenew

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/yaml"

	"github.com/hactl/hactl/internal/certs/nodecerts"
	"github.com/hactl/hactl/internal/machine/units"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/wait"
	"github.com/hactl/hactl/internal/workflow"
)

// Record is the result of a run, as RecordFile has it.
type Record struct {
	Began time.Time `json:"began"`
	// Renewed are the names of certificates.
	Renewed []string `json:"renewed,omitempty"`
	// Error says why the run failed, "" if it did not.
	Error string `json:"error,omitempty"`
}

// ReadRecord returns the record of the last run, nil if there is none.
func ReadRecord(ctx context.Context, files host.Files) (*Record, error) {
	data, err := files.ReadFile(ctx, RecordFile)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	r := &Record{}
	if err == nil {
		err = yaml.Unmarshal(data, r)
	}
	if err != nil {
		return nil, fmt.Errorf("read the last renewal of certificates: %w", err)
	}
	return r, nil
}

// Next returns when the timer starts the next run, nil if it does not run.
func Next(ctx context.Context, h host.Commands) *time.Time {
	out, err := h.Probe(ctx, "systemctl", "show", "--property=NextElapseUSecRealtime", "--value", Timer)
	at, bad := time.ParseInLocation("Mon 2006-01-02 15:04:05 MST", strings.TrimSpace(string(out)), time.Local)
	if err != nil || bad != nil {
		return nil
	}
	at = at.UTC()
	return &at
}

// ReportPhases record a run. If it has failed, they also tell the cluster.
func ReportPhases() []workflow.Phase[Run] {
	return []workflow.Phase[Run]{
		{Name: "record", Title: "record the result", Writes: []string{RecordFile}, Apply: record},
		{Name: "metrics", Title: "write the metrics", Apply: metrics, Skip: func(r *Run) string {
			if r.Metrics == "" {
				return "without --metrics-dir"
			}
			return ""
		}},
		{Name: "event", Title: "report the failure to the cluster", Writes: []string{"Event in namespace default"}, Apply: event, Skip: func(r *Run) string {
			if r.Record.Error == "" {
				return "nothing failed"
			}
			if r.API == nil {
				return "this host is no node"
			}
			return ""
		}},
	}
}

func record(ctx context.Context, r *Run) error {
	data, err := yaml.Marshal(r.Record)
	if err != nil {
		return err
	}
	return r.Host.WriteFile(ctx, RecordFile, data, 0o644)
}

func metrics(ctx context.Context, r *Run) error {
	var m units.Metrics
	m.Flag("hactl_certs_renewal_failed", "Whether the last renewal of certificates failed.", r.Record.Error != "")
	m.Gauge("hactl_certs_renewal_timestamp_seconds", "When the last renewal of certificates began.", r.Record.Began.Unix())
	m.Describe("hactl_certs_expiry_timestamp_seconds", "When a certificate of this node expires.")
	for _, c := range nodecerts.Read(ctx, r.Host, r.CertDir) {
		if c.Expires != nil {
			m.Sample(fmt.Sprintf("hactl_certs_expiry_timestamp_seconds{name=%q,path=%q}", c.Name, c.Path), c.Expires.Unix())
		}
	}
	return m.Write(ctx, r.Host, path.Join(r.Metrics, metricsFile))
}

// event makes an Event of this node, which kubectl describe node shows. A cluster that
// does not answer is not an error: the record and the metrics have the failure.
func event(ctx context.Context, r *Run) error {
	at := metav1.NewTime(r.Now())
	e := &corev1.Event{
		TypeMeta:   metav1.TypeMeta{APIVersion: "v1", Kind: "Event"},
		ObjectMeta: metav1.ObjectMeta{Namespace: metav1.NamespaceDefault, Name: fmt.Sprintf("%s.%x", r.Node, at.UnixNano())},
		// kubectl finds the events of kubelets by this UID.
		InvolvedObject: corev1.ObjectReference{APIVersion: "v1", Kind: "Node", Name: r.Node, UID: types.UID(r.Node)},
		Reason:         "CertificateRenewalFailed", Type: corev1.EventTypeWarning, Message: r.Record.Error,
		Source: corev1.EventSource{Component: "hactl", Host: r.Node}, FirstTimestamp: at, LastTimestamp: at, Count: 1,
	}
	ctx, cancel := context.WithTimeout(ctx, wait.Prompt)
	defer cancel()
	if err := r.API.Put(ctx, e); err != nil {
		workflow.Warn(ctx, "could not report the failure to the cluster: "+err.Error())
	}
	return nil
}
