package etcd

import (
	"context"
	"io"
	"strings"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/controlplane/roster"
	"github.com/hactl/hactl/internal/etcd/etcdmember"
	"github.com/hactl/hactl/internal/etcd/membership"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/staticpods"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/port/wait"
	"github.com/hactl/hactl/internal/report"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/etcd/etcdhost"
	"github.com/hactl/hactl/phases/etcd/replacement"
	"github.com/hactl/hactl/templates/staticpod"
)

// ReplaceInput is what Replace needs from its caller.
type ReplaceInput struct {
	// Member is the name of this machine's member.
	Member string
	// Endpoints are other members, as people type them. They are needed if neither an API
	// server nor the files of this machine name one.
	Endpoints []string
	// Force replaces a member that works.
	Force, DryRun bool
}

// ReplacePhases is etcd member replace, from top to bottom.
func ReplacePhases() []workflow.Phase[replacement.Task] { return replacement.Phases() }

// Replace gives this machine's etcd member new data, from the other members. Title gets
// the title of the run, notify its events.
func Replace(ctx context.Context, a *app.App, in ReplaceInput, title func(string), notify func(workflow.Event)) (*ReplaceResult, error) {
	m, err := a.Begin(ctx, in.DryRun, "hactl etcd member replace")
	if err != nil {
		return nil, err
	}
	defer m.Close()
	if err := checkListens(ctx, m); err != nil {
		return nil, err
	}
	t, err := newReplacement(ctx, m, in)
	if err != nil {
		return nil, err
	}
	title("replacement of etcd member " + in.Member)
	if err := workflow.Run(ctx, replacement.Phases(), t, workflow.Options{Notify: notify, Now: m.Now}); err != nil {
		return nil, err
	}
	return &ReplaceResult{Member: in.Member, Backup: t.Backup, DryRun: m.Report()}, nil
}

// checkListens refuses to give up a member whose successor could not listen at its address.
func checkListens(ctx context.Context, m *app.Machine) error {
	flags, _ := MemberFlags(ctx, m.Host) // preflight names a damaged file
	if flags == nil {
		return nil
	}
	first, _, _ := strings.Cut(flags("listen-peer-urls"), ",")
	return m.CheckOwnURL(first, "at which its etcd listens")
}

// newReplacement makes the task from the files of this machine.
func newReplacement(ctx context.Context, m *app.Machine, in ReplaceInput) (*replacement.Task, error) {
	names, err := m.Names(ctx)
	if err != nil {
		return nil, err
	}
	t := &replacement.Task{
		Node: staticpods.Node{Host: m.Host, Name: names[0]}, File: etcdmember.UnitFile, Member: in.Member, Remove: "hactl etcd remove",
		Force: in.Force, Imagined: in.DryRun, Now: m.Now,
	}
	t.Timeouts.Default()
	for _, e := range in.Endpoints {
		url, err := etcdhost.ParseEndpoint(e)
		if err != nil {
			return nil, err
		}
		t.Endpoints = append(t.Endpoints, url)
	}
	if !t.Found(ctx) {
		if t.File = staticpod.Path(config.ManifestsDir, etcdmember.PodName); !t.Found(ctx) {
			return nil, faults.CodeUsage.Fault("this machine has no etcd member", nil, "run this on the machine of the member that is to be replaced")
		}
		socket, err := m.RuntimeSocket(ctx)
		if err != nil {
			return nil, err
		}
		m.OpenRuntime(socket)
		t.Runtime = m.Runtime
	}
	if recordAPI(ctx, m) != nil {
		t.Remove = "hactl node remove"
		otherServers(ctx, m, t)
	}
	t.Dial = func(certDir, address string) membership.Dial {
		return m.EtcdWith(certDir, m.OwnMember(in.Member, address, t.File))
	}
	return t, nil
}

// otherServers adds what the API servers of other control planes know: the members of etcd,
// and whose turn it is. Without an answer, the task has to do without.
func otherServers(ctx context.Context, m *app.Machine, t *replacement.Task) {
	api := m.DialAPI(m.Host, "", app.AdminKubeconfigs)
	_ = wait.For(ctx, wait.Busy, wait.Condition{
		What: "an API server answers", // the load balancer may choose this node's at first
		Check: func(ctx context.Context) (bool, string, error) {
			pods, err := roster.Pods(ctx, api, "")
			for i := range pods {
				url := roster.ServerURL(&pods[i])
				if url == "" || pods[i].Spec.NodeName == t.Name || t.Turn.API != nil {
					continue
				}
				other := m.DialAPI(m.Host, url, app.AdminKubeconfigs)
				if kube.Probe(ctx, other, wait.Busy).State == kube.Ready && !t.Imagined {
					t.Turn = membership.Turn{
						API: other, Name: t.Name, Now: m.Now, What: "this node may replace its etcd member",
						Limit: t.Timeouts.ControlPlane + 2*t.Timeouts.Etcd, Again: "then run the same command again",
					}
				}
			}
			t.Endpoints = append(t.Endpoints, roster.EtcdURLs(pods)...)
			return err == nil, "", nil
		},
	})
}

// ReplaceResult is the result of Replace.
type ReplaceResult struct {
	Member string `json:"member"`
	// Backup is the directory with the old data, "" if there was none.
	Backup string         `json:"backup,omitempty"`
	DryRun *report.DryRun `json:"dryRun,omitempty"`
}

// Text writes the result for people.
func (r *ReplaceResult) Text(w io.Writer) error {
	p := report.To(w)
	p.Line("")
	if r.DryRun != nil {
		r.DryRun.Print(p)
		return p.Err
	}
	p.Line("etcd member %s has the data of the other members, and votes.", r.Member)
	if r.Backup != "" {
		p.Line("The old data is kept. When it is not needed any more:")
		p.Line("  rm -r %s", r.Backup)
	}
	return p.Err
}
