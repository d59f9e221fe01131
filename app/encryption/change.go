// Package encryption has the use cases of hactl encryption.
package encryption

import (
	"cmp"
	"context"
	"crypto"
	"io"
	"path"

	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/certs/rotation"
	"github.com/hactl/hactl/internal/controlplane/atrest"
	"github.com/hactl/hactl/internal/controlplane/restart"
	"github.com/hactl/hactl/internal/controlplane/roster"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/report"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/controlplane/encryption"
	"github.com/hactl/hactl/phases/upgrade"
	"github.com/hactl/hactl/templates/staticpod"
)

// Action is what Change does.
type Action = encryption.Action

// The actions.
const (
	Enable  = encryption.Enable
	Rotate  = encryption.Rotate
	Disable = encryption.Disable
)

// Input is what Change needs from its caller.
type Input struct {
	encryption.Request
	// AllowOutage restarts the API server even if no other one is ready.
	AllowOutage bool
}

// Change begins or continues a change of encryption at rest, as far as this control plane can
// take it. Title gets the title of the run, notify its events.
func Change(ctx context.Context, a *app.App, in Input, title func(string), notify func(workflow.Event)) (*Result, error) {
	m, err := a.Begin(ctx, false, "hactl encryption "+string(in.Action))
	if err != nil {
		return nil, err
	}
	defer m.Close()
	own, pod, err := ownServer(ctx, m)
	if err != nil {
		return nil, err
	}
	data := datastore{m, pod}
	if err := data.checkAlarm(ctx); err != nil { // no API server would start again
		return nil, err
	}
	r, err := m.Restarter(ctx, config.DefaultCertsDir, in.AllowOutage)
	if err != nil {
		return nil, err
	}
	title("encryption at rest on " + r.Name)
	o := workflow.Options{Now: m.Now, Notify: withoutSkipped(app.Visible(encryption.Phases(), notify))}
	if r.Stuck(ctx) {
		if err := workflow.Run(ctx, []workflow.Phase[restart.Restarter]{upgrade.RecoverPhase()}, r, o); err != nil {
			return nil, err
		}
	}
	m.API = r.API(own)
	t, err := newTask(ctx, m, r)
	if err != nil {
		return nil, access().Explain(err)
	}
	t.Request, t.Data, t.Space = in.Request, data, data
	if err := workflow.Run(ctx, encryption.Phases(), t, o); err != nil {
		return nil, cmp.Or(data.checkAlarm(ctx), err) // a full etcd looks like a slow one
	}
	ring, err := atrest.Read(ctx, m.Host, t.File)
	if err != nil {
		return nil, err
	}
	progress, err := t.Store().Progress(ctx, t.Record)
	return &Result{Node: t.Node, Key: ring.Write, Rotation: progress}, err
}

func access() app.Access { return app.Access{Kubeconfigs: app.AdminKubeconfigs} }

// ownServer returns the URL and the manifest of this node's API server.
func ownServer(ctx context.Context, m *app.Machine) (string, *corev1.Pod, error) {
	url, err := m.OwnServer(ctx)
	if err != nil {
		return "", nil, err
	}
	if url == "" {
		return "", nil, faults.CodeUsage.Fault("this machine is not a control plane, so it has no encryption keys", nil,
			"run the command on a control plane, as root")
	}
	pod, err := staticpod.Read(ctx, m.Host, config.ManifestsDir, roster.APIServer)
	return url, pod, err
}

func newTask(ctx context.Context, m *app.Machine, r *restart.Restarter) (*encryption.Task, error) {
	stored := configuration{m}
	c, err := stored.fetch(ctx)
	if err != nil {
		return nil, err
	}
	if atrest.ModeOf(c) == atrest.Custom {
		return nil, encryption.CustomFault("the cluster's configuration")
	}
	return &encryption.Task{
		Host: m.Host, Node: r.Name, File: atrest.File(c), API: m.API, Dial: r.API, Restarter: r,
		MayBegin:  func(ctx context.Context) error { return m.MayBegin(ctx, app.EncryptionChange, m.API) },
		Configure: stored.setMode,
		Recipients: func(ctx context.Context, servers []rotation.Server) (map[string]crypto.PublicKey, error) {
			ca, err := m.Host.ReadFile(ctx, path.Join(c.CertificatesDir, "ca.crt"))
			if err != nil {
				return nil, err
			}
			return rotation.Recipients(ctx, m.DialTCP, servers, ca, m.Now())
		},
	}, nil
}

// withoutSkipped hides the stages that the run is not in.
func withoutSkipped(notify func(workflow.Event)) func(workflow.Event) {
	return func(e workflow.Event) {
		if e.Kind != workflow.Skipped {
			notify(e)
		}
	}
}

// Result is the result of Change.
type Result struct {
	Node string `json:"node"`
	// Key is the name of the key with which this node writes, or "none".
	Key      string            `json:"key"`
	Rotation nodeinfo.Rotation `json:"rotation"`
}

// Text writes the result for people.
func (r *Result) Text(w io.Writer) error {
	p := report.To(w)
	p.Line("")
	switch stage, next := rotation.Describe(r.Rotation); {
	case !r.Rotation.Finished:
		p.Line("%s", stage)
		p.Line("%s", next)
	case r.Key == atrest.Plain:
		p.Line("Secrets are not encrypted at rest.")
	default:
		p.Line("Secrets are encrypted at rest with key %s.", r.Key)
		p.Line("Old revisions and earlier snapshots keep them as they were stored then.")
	}
	return p.Err
}
