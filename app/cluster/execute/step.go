package execute

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"time"

	"github.com/hactl/hactl/app/cluster/failure"
	"github.com/hactl/hactl/app/cluster/fleet"
	"github.com/hactl/hactl/app/cluster/observe"
	"github.com/hactl/hactl/app/cluster/plan"
	"github.com/hactl/hactl/app/cluster/plan/step"
	"github.com/hactl/hactl/app/cluster/plan/view"
	"github.com/hactl/hactl/app/cluster/remote"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/kubeadm"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/bootstrap/token"
	"github.com/hactl/hactl/phases/health"
)

const (
	busyTimeout = 20 * time.Minute
	// maxDisconnects ends the repetition of a command that is killed each time, which looks the same.
	maxDisconnects = 3
)

func (x *executor) step(ctx context.Context, t step.Task, s step.Step) error {
	switch s.Action {
	case step.Await:
		_, err := x.await(ctx, s.Host, nodesReady(s.Ready))
		return err
	case step.AwaitNodes:
		_, err := x.await(ctx, s.Host, nodesExist(s.Ready))
		return err
	case step.Register:
		return x.register(ctx, s)
	case step.ListPods:
		return x.listPods(ctx, s)
	case step.Try:
		return x.tryNetwork(ctx, s.Host, s.Orders)
	case step.Check:
		return x.checkAll(ctx, s)
	case step.Forecast:
		return x.persist(ctx, s.Host, func() error { return x.forecast(ctx, s, t.Host) })
	case step.AwaitWorkloads:
		return x.awaitWorkloads(ctx, s, t.Host)
	case step.AwaitChecks:
		return x.awaitChecks(ctx, s, t.Host)
	case step.Pull:
		x.pull(s)
		return nil
	case step.AwaitKubelet:
		return x.awaitKubelet(ctx, x.fleet.Host(s.Host))
	case step.AwaitAPI:
		_, err := x.await(ctx, s.Host, controlPlaneWorks(""))
		return err
	case step.AwaitOthers:
		_, err := x.await(ctx, s.Host, controlPlaneWorks(""), worksWithout(x.fleet.Host(t.Host).Host))
		return err
	}
	persist := x.persistChange
	if s.OnlyReads() {
		persist = x.persist
	}
	err := persist(ctx, s.Host, func() error { return x.attempt(context.WithoutCancel(ctx), t, s) })
	if err == nil && s.Action == step.Reboot {
		return x.awaitBoot(ctx, s)
	}
	return err
}

func nodesExist(names []string) condition {
	return func(s *health.Status) error {
		listed := readiness(s)
		for _, name := range names {
			if _, exists := listed[name]; !exists {
				return errors.New(name + " has not registered")
			}
		}
		return nil
	}
}

// persistChange is persist for a change. The first one records the run on the hosts.
func (x *executor) persistChange(ctx context.Context, host string, attempt func() error) error {
	return x.persist(ctx, host, func() error {
		if err := x.fleet.BeginChanges(context.WithoutCancel(ctx)); err != nil {
			return err
		}
		return attempt()
	})
}

// persist repeats a step whose outcome is unknown. A node command outlives its connection and
// holds the node's lock, so the repetition waits for it, and then finds nothing left to do.
func (x *executor) persist(ctx context.Context, host string, attempt func() error) error {
	disconnects, lastContact := 0, time.Now()
	return fleet.Retry(ctx, busyTimeout, func() (again bool, err error) {
		switch err = attempt(); {
		case errors.Is(err, remote.ErrSilent):
			again = time.Since(lastContact) < fleet.ReconnectTimeout
		case errors.Is(err, remote.ErrDisconnected):
			disconnects++
			again, lastContact = disconnects <= maxDisconnects, time.Now()
		case fleet.Exit(err).Reason == nodeinfo.ReasonBusy, errors.Is(err, fleet.ErrHeld):
			again, lastContact = true, time.Now()
		}
		if again {
			x.progress(host, "trying again: "+failure.AsFault(err).What)
		}
		return again, err
	})
}

func (x *executor) attempt(ctx context.Context, t step.Task, s step.Step) (err error) {
	h := x.fleet.Host(s.Host)
	switch s.Action {
	case step.Install:
		return h.Install(ctx)
	case step.Write:
		return writeAs(ctx, h, s.Path, s.Input, cmp.Or(s.Mode, 0o600))
	case step.Upload:
		if s.SourceHost != "" {
			return h.CopyFrom(ctx, fleet.HostFile{Host: x.fleet.Host(s.SourceHost), Path: s.Source, SHA256: s.SHA256}, s.Path)
		}
		return h.Upload(ctx, s.Source, s.Path)
	case step.Load:
		return x.load(ctx, h, s.Parts)
	case step.Copy:
		content, err := x.fleet.Host(s.SourceHost).Query(ctx, fleet.Call{Argv: []string{"cat", s.Source}})
		if err != nil {
			return err
		}
		return write(ctx, h, s.Path, content)
	case step.HandOver:
		return x.handOver(ctx, s)
	case step.Wipe:
		return x.wipe(ctx, s)
	case step.Export:
		return x.export(ctx, s)
	case step.Pipe:
		return x.pipe(ctx, s)
	case step.Survey:
		return x.survey(ctx, s)
	case step.EndPods, step.EndStrays:
		return x.endPods(ctx, s)
	case step.Lend:
		return x.lend(ctx, s, x.fleet.Host(t.Host))
	case step.Invite:
		return x.invite(ctx, s)
	case step.Join:
		if s.Input, err = x.introduce(ctx, h, s.Path); err != nil {
			return err
		}
	case step.Revoke:
		return x.revoke(ctx, s)
	case step.Discard:
		return x.discard(ctx, s)
	case step.Forget:
		return x.forget(ctx, s, t.Host)
	}
	out, err := x.command(ctx, s)
	if err == nil {
		x.untouched.note(t, out)
	}
	return err
}

func (x *executor) command(ctx context.Context, s step.Step) ([]byte, error) {
	out, err := x.fleet.Session(s.Host).Run(ctx, fleet.Call{
		Argv:  s.Command,
		Stdin: bytes.NewReader(s.Input),
		Events: func(e fleet.Event) {
			if e.Kind == workflow.Warning && s.Mute != "" && e.Code == s.Mute {
				return
			}
			if e.Code == nodeinfo.WarnDisproved && x.fleet.Host(s.Host).Role == spec.ControlPlane {
				x.disproved.Store(true)
			}
			e.Host, e.Step = s.Host, s.Title()
			x.fleet.Notify(e)
		},
	})
	if s.Partial && fleet.Exit(err).HasResult {
		return out, nil
	}
	return out, err
}

// export runs a command that refuses an existing directory. It gets a second try, because an
// attempt that lost its connection may have written the directory just after its removal.
func (x *executor) export(ctx context.Context, s step.Step) (err error) {
	for range 2 {
		if _, err := x.fleet.Host(s.Host).Run(ctx, fleet.Call{Argv: []string{"rm", "-rf", s.Path}}); err != nil {
			return err
		}
		_, err = x.command(ctx, s)
		if exit := fleet.Exit(err); exit.Status == 0 || exit.Reason == nodeinfo.ReasonBusy {
			break
		}
	}
	return err
}

func (x *executor) invite(ctx context.Context, s step.Step) error {
	ca, err := x.fleet.Host(s.Host).Query(ctx, fleet.Call{Argv: []string{"cat", x.spec.Cluster.CertificatesDir + "/ca.crt"}})
	if err != nil {
		return err
	}
	x.invites++
	out, err := x.command(ctx, s)
	if err != nil {
		return err
	}
	var created token.Created
	err = json.Unmarshal(out, &created)
	if _, _, valid := config.SplitToken(config.Secret(created.Token)); err != nil || !valid {
		return errors.New("the result has no valid token")
	}
	x.invitation = spec.Invitation{
		Endpoint: x.plan.Endpoint, CA: ca,
		Token: config.Secret(created.Token), CertificateKey: config.Secret(created.CertificateKey),
	}
	return nil
}

// introduce gives a host the file by which it finds the cluster, and returns its configuration.
func (x *executor) introduce(ctx context.Context, h *fleet.Host, file string) ([]byte, error) {
	kubeconfig, err := x.invitation.Kubeconfig()
	if err == nil {
		err = write(ctx, h, file, kubeconfig)
	}
	if err != nil {
		return nil, err
	}
	return kubeadm.EncodeJoin(x.spec.Join(h.Host, x.invitation))
}

func (x *executor) revoke(ctx context.Context, s step.Step) error {
	id, _, _ := config.SplitToken(x.invitation.Token)
	ids := []string{id}
	// An attempt whose answer was lost has left a token too.
	if x.invites > 1 {
		if status, _, err := observe.Status(ctx, x.fleet.Select(x.plan.Observers)); err == nil {
			ids = append(ids, plan.JoinTokens(status)...)
		}
	}
	slices.Sort(ids)
	s.Tokens = slices.Compact(ids)
	s.Command = slices.Concat(s.Command, s.Tokens)
	return x.discard(ctx, s)
}

// discard accepts a failed deletion if its tokens are gone: they expire, and steps are repeated.
func (x *executor) discard(ctx context.Context, s step.Step) error {
	_, err := x.command(ctx, s)
	if fleet.Exit(err).Status != int(faults.CodeFailed) {
		return err
	}
	named := func(id string) bool { return slices.Contains(s.Tokens, id) }
	status, _, unknown := observe.Status(ctx, x.fleet.Select([]string{s.Host}))
	if unknown == nil && status.Tokens.Error == "" && !slices.ContainsFunc(plan.JoinTokens(status), named) {
		return nil
	}
	return err
}

// forget accepts a failed removal if the node is gone: an earlier attempt may have ended since.
func (x *executor) forget(ctx context.Context, s step.Step, node string) error {
	_, err := x.command(ctx, s)
	if fleet.Exit(err).Status == int(faults.CodeUsage) { // as for a name that the cluster does not know
		if status, unknown := x.await(ctx, s.Host); unknown == nil && !view.Knows(status, node) {
			return nil
		}
	}
	return err
}

func write(ctx context.Context, h *fleet.Host, path string, content []byte) error {
	return writeAs(ctx, h, path, content, 0o600)
}

func writeAs(ctx context.Context, h *fleet.Host, path string, content []byte, mode fs.FileMode) error {
	sum := fmt.Sprintf("%x", sha256.Sum256(content))
	return h.Put(ctx, remote.File{Path: path, Mode: mode, Content: bytes.NewReader(content), SHA256: sum})
}

func (x *executor) awaitBoot(ctx context.Context, s step.Step) error {
	x.progress(s.Host, "waiting for the next boot")
	return fleet.Retry(ctx, fleet.BootTimeout, func() (bool, error) {
		facts, err := fleet.Ask[nodeinfo.Facts](ctx, x.fleet.Host(s.Host), "node", "facts")
		if err == nil && facts.BootID != "" && facts.BootID != s.BootID {
			return false, nil
		}
		return true, faults.CodeTimeout.Fault(fmt.Sprintf("it has not come back within %s", fleet.BootTimeout), err,
			"look at its console")
	})
}

func (x *executor) progress(host, text string) {
	x.fleet.Notify(fleet.Event{Kind: workflow.Progress, Host: host, Reason: textfile.Foreign(text)})
}
