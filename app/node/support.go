package node

import (
	"context"
	"io"
	"strings"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/etcd"
	"github.com/hactl/hactl/app/status"
	"github.com/hactl/hactl/app/upgrade"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/report"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/health/support"
)

// SupportResult is the result of Support.
type SupportResult nodeinfo.Support

// Text writes the files one after the other.
func (r *SupportResult) Text(w io.Writer) error {
	p := report.To(w)
	for _, f := range r.Files {
		p.Line("==> %s <==", f.Name)
		for line := range strings.SplitSeq(f.Text, "\n") {
			p.Verbatim("%s", line)
		}
	}
	for _, note := range r.Notes {
		p.Line("not collected: %s", note)
	}
	return p.Err
}

// Support collects this machine's state, settings and logs without secrets. It needs no working
// cluster; the only error is the end of ctx.
func Support(ctx context.Context, a *app.App) (*SupportResult, error) {
	m := app.NewMachine(a.Ports, false)
	defer m.Close()
	s := inspect(ctx, m)
	var list []support.Source
	add := func(name string, read func(context.Context) (string, error)) {
		list = append(list, support.Source{Name: name, Read: read})
	}
	add("facts.yaml", func(ctx context.Context) (string, error) { return textOf(Facts(ctx, a, FactsInput{})) })
	add("services.txt", func(ctx context.Context) (string, error) { return textOf(ServicesStatus(ctx, a)) })
	switch s.Role {
	case nodeinfo.EtcdHost:
		in := etcd.HostInput{CertDir: s.certDir}
		add("status.txt", func(ctx context.Context) (string, error) { return textOf(etcd.Status(ctx, a, in)) })
	case nodeinfo.ControlPlane:
		add("status.txt", func(ctx context.Context) (string, error) { return textOf(status.Status(ctx, a, status.Input{})) })
		fallthrough
	case nodeinfo.Worker:
		add("changed-by-hand.txt", func(ctx context.Context) (string, error) { return changedByHand(ctx, a) })
	}
	if socket, err := m.RuntimeSocket(ctx); err == nil && s.unit == config.KubeletUnit {
		m.OpenRuntime(socket)
	}
	r := SupportResult(support.Machine{Host: a.Host, Runtime: m.Runtime}.Collect(ctx, list...))
	return &r, context.Cause(ctx)
}

func textOf(result interface{ Text(io.Writer) error }, err error) (string, error) {
	var b strings.Builder
	if err == nil {
		err = result.Text(&b)
	}
	return b.String(), err
}

// changedByHand lists only names: the lines of a diff may be parts of secrets.
func changedByHand(ctx context.Context, a *app.App) (string, error) {
	r, err := upgrade.Diff(ctx, a, upgrade.DiffInput{}, func(string) {}, func(workflow.Event) {})
	if err != nil {
		return "", err
	}
	var b strings.Builder
	for _, d := range r.Differences {
		b.WriteString(d.Name + "\n")
	}
	return b.String(), nil
}
