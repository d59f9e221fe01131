package certs

import (
	"context"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/certs/rotation"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/node/staticpods"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/port/wait"
	"github.com/hactl/hactl/internal/report"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/bootstrap/publish"
	"github.com/hactl/hactl/phases/certs/renewca"
)

// CAInput is what RenewCA needs from its caller.
type CAInput struct {
	// Item is one of Authorities.
	Item string
	// AllowOutage restarts components even if the cluster cannot do without this
	// node's.
	AllowOutage, DryRun bool
}

// Authorities are the CAs that RenewCA knows, with their titles.
func Authorities() []renewca.Item { return renewca.Items }

// RenewCAPhases is the renewal of a CA, from top to bottom.
func RenewCAPhases() []workflow.Phase[renewca.Task] { return renewca.Phases() }

// RenewCA gives a CA a new certificate for the same key on this node, or takes the one
// that another node has made.
func RenewCA(ctx context.Context, a *app.App, in CAInput, title func(string), notify func(workflow.Event)) (*RenewedCA, error) {
	m, err := a.Begin(ctx, in.DryRun, "hactl certs renew "+in.Item)
	if err != nil {
		return nil, err
	}
	defer m.Close()
	t, err := authorityTask(ctx, m, in)
	if err != nil {
		return nil, err
	}
	if t.API != nil {
		// An expired CA must stay renewable, so a record that cannot be read is no obstacle.
		if r, _ := (rotation.Store{API: t.API, Limit: wait.Busy}).Read(ctx); r != nil && r.Kind == rotation.CA {
			return nil, r.Refusal("the renewal of a CA")
		}
	}
	title("renewal of " + t.Title)
	if err := workflow.Run(ctx, renewca.Phases(), t, workflow.Options{Notify: notify, Now: m.Now}); err != nil {
		return nil, err
	}
	r := &RenewedCA{
		Item: t.Name, Before: t.Before.NotAfter, After: t.After.NotAfter, Taken: t.Taken, Restarted: t.Restarted,
		DryRun: m.Report(), title: t.Title,
	}
	r.Others, err = othersToRenew(ctx, m, t)
	return r, err
}

// authorityTask makes the task. A worker takes the certificate with the rights of its
// kubelet.
func authorityTask(ctx context.Context, m *app.Machine, in CAInput) (*renewca.Task, error) {
	i := slices.IndexFunc(renewca.Items, func(it renewca.Item) bool { return it.Name == in.Item })
	t := &renewca.Task{
		Item: renewca.Items[i], Host: m.Host, CertDir: config.DefaultCertsDir, Dir: config.KubernetesDir,
		Limit: app.RemovalAPILimit, Now: m.Now,
	}
	own, files := staticpods.ServerURL(ctx, m.Host), app.AdminKubeconfigs
	if own == "" {
		files = []string{nodefiles.Conf("kubelet.conf")}
	}
	t.API = answering(ctx, m, own, files)
	if own == "" {
		return t, nil
	}
	if cluster, err := nodefiles.Cluster(ctx, m.Host, ""); err == nil && cluster != nil {
		t.CertDir = cluster.CertificatesDir
	}
	if t.API != nil {
		if c, err := publish.FetchCluster(ctx, t.API); err == nil {
			t.Validity = c.CAValidity
		}
	}
	r, err := m.Restarter(ctx, t.CertDir, in.AllowOutage)
	if err != nil {
		return nil, err
	}
	t.Check, t.Outdated, t.Restart, t.Recreate = r.Check, r.Outdated, r.Restart, r.Recreate
	if m.Files != nil {
		done := false
		t.Outdated = func(ctx context.Context, exited bool) ([]string, error) {
			if done {
				return nil, nil
			}
			return r.Outdated(ctx, exited)
		}
		t.Restart = func(context.Context, ...string) error { done = true; return nil }
		t.Recreate = func(ctx context.Context, _ string, _ time.Duration) error { return t.Restart(ctx) }
	}
	return t, nil
}

// answering returns the API through this node's API server or else through the
// endpoint, nil if neither answers. A dry run gets an overlay.
func answering(ctx context.Context, m *app.Machine, own string, files []string) kube.API {
	for _, server := range slices.Compact([]string{own, ""}) {
		if m.OpenAPI(ctx, server, app.Access{Kubeconfigs: files}) == nil {
			return m.API
		}
	}
	return nil
}

// othersToRenew lists the other nodes that need the certificate.
func othersToRenew(ctx context.Context, m *app.Machine, t *renewca.Task) ([]string, error) {
	if t.API == nil || t.Restart == nil {
		return nil, nil
	}
	here, err := m.Names(ctx)
	if err != nil {
		return nil, err
	}
	selector := config.ControlPlaneRole
	if t.Base == "ca" {
		selector = ""
	}
	nodes := &kube.NodeMetaList{}
	if err := t.API.List(ctx, nodes, "", selector); err != nil {
		return nil, nil // the certificate is renewed all the same
	}
	var others []string
	for _, n := range nodes.Items {
		if !slices.Contains(here, n.Name) {
			others = append(others, n.Name)
		}
	}
	return others, nil
}

// RenewedCA is the result of RenewCA.
type RenewedCA struct {
	Item string `json:"item"`
	// Before and After are when the CA expired on this node, and when it does now.
	Before time.Time `json:"before"`
	After  time.Time `json:"after"`
	// Taken says that another node had renewed it.
	Taken     bool     `json:"taken"`
	Restarted []string `json:"restarted,omitempty"`
	// Others are the nodes on which the same command has to run before Before.
	Others []string       `json:"others,omitempty"`
	DryRun *report.DryRun `json:"dryRun,omitempty"`

	title string
}

// Text writes the result for people.
func (r *RenewedCA) Text(w io.Writer) error {
	p := report.To(w)
	if r.DryRun != nil {
		r.DryRun.Print(p)
		if len(r.Restarted) > 0 {
			p.Line("Components to restart: %s", strings.Join(r.Restarted, ", "))
		}
	}
	p.Line("")
	p.Line("%s is valid until %s on this node.", strings.ToUpper(r.title[:1])+r.title[1:], r.After.UTC().Format(time.RFC3339))
	if len(r.Others) > 0 {
		p.Line("Run the same command on each of the other nodes; those that have it stay unchanged:")
		p.Line("  %s", report.Names(r.Others, report.Most))
	}
	return p.Err
}
