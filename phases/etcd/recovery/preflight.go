package recovery

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/certs/nodecerts"
	"github.com/hactl/hactl/internal/controlplane/roster"
	"github.com/hactl/hactl/internal/etcd/database"
	"github.com/hactl/hactl/internal/etcd/membership"
	"github.com/hactl/hactl/internal/etcd/split"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/machine/crashlog"
	"github.com/hactl/hactl/internal/port/wait"
	"github.com/hactl/hactl/internal/workflow"
)

// preflight refuses a recovery that is not needed or would lose data, and asks. It changes
// nothing.
func preflight(ctx context.Context, t *Task) error {
	r, err := t.look(ctx)
	if err != nil && !errors.Is(err, etcd.ErrUnreachable) {
		return refused(err)
	}
	service, err := t.Host.Services().Status(ctx, t.service())
	if err != nil {
		return err
	}
	if err := roster.CheckMembers(etcd.Others(r.Members, t.memberID)); err != nil {
		return err
	}
	t.sole = t.ForceNewCluster && t.isSole(r)
	quorum := r.HasQuorum() && !t.sole && !t.OthersStop
	if quorum && service.Active && !t.resumed {
		return t.works(ctx, r)
	}
	if !quorum {
		if err := t.checkCertificates(ctx); err != nil {
			return err
		}
	}
	if !t.resumed {
		if err := t.checkData(ctx); err != nil {
			return err
		}
	}
	if (!quorum || t.resumed) && !t.OthersStop {
		if err := t.compare(ctx, memberStates{report: r}); err != nil {
			return err
		}
	}
	if own := t.own(r); own != nil && slices.Contains(own.Alarms, "CORRUPT") {
		workflow.Warn(ctx, "etcd has found that the data of this node differs from that of the others: it is better to recover with the data of another node, or with a snapshot")
	}
	if !quorum && !t.resumed {
		err := t.checkSpace(ctx, r)
		if err != nil && (t.sole || t.Rehearsal) {
			return err
		}
		if err != nil { // it is not needed if the others come back
			workflow.Warn(ctx, err.Error())
		}
	}
	t.describe(r, service.Active)
	return confirm(ctx, t.Ask, t.DryRun, t.Text())
}

// refused explains an answer of two clusters, and missing certificates.
func refused(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return faults.CodeUnsafe.Fault("this node does not have the certificates of etcd", err).With(
			faults.Say("run the same command on a control plane that has them"),
			faults.Here.Run("then let this one join again, beginning with", "hactl reset --force"))
	}
	if found := split.Of(err); found != nil {
		return faults.CodeUnsafe.Fault(found.What(), found).With(found.OnNodes()...)
	}
	if !errors.Is(err, etcd.ErrClusters) {
		return err
	}
	return faults.CodeUnsafe.Fault("members of another etcd cluster answer", err).With(
		faults.ChosenHost.Run("if a cluster was recovered, reset the other control planes", "hactl reset --force"),
		faults.Say("or switch off the machines that do not belong to this cluster, and run the same command again"))
}

// works is the fault of a recovery while etcd has its quorum. A machine that has just booted
// gets some time.
func (t *Task) works(ctx context.Context, r etcd.Report) error {
	if !t.answered {
		if err := t.checkData(ctx); err != nil {
			return err
		}
	}
	err := wait.For(ctx, 3*t.Patience, wait.Condition{
		What: "this node's member and API server answer", Progress: crashlog.NewLoading(t.Host, t.old.DataDir()).Progress,
		Check: func(ctx context.Context) (bool, string, error) {
			if !t.answered {
				_, _ = t.health(ctx)
			}
			return t.answered && (t.Serves == nil || t.Serves(ctx) == nil), "", nil
		},
	})
	var late *wait.TimeoutError
	if err != nil && !errors.As(err, &late) {
		return err
	}
	all, healthy := r.Voters()
	state := fmt.Errorf("%d of %d voting members answer", healthy, all)
	if !t.answered {
		return t.elsewhere(state)
	}
	if t.Serves == nil {
		return faults.CodeUnsafe.Fault("etcd works, so there is nothing to recover", state).With(
			faults.Here.Run("to see its health", "hactl etcd status"))
	}
	if err := t.Serves(ctx); err != nil {
		return faults.CodeUnsafe.Fault(
			"etcd has a quorum, so its data needs no recovery, but this node's API server is not ready", err).With(
			faults.Here.Run("see what is wrong", "hactl status"),
			faults.Here.Run("see why it does not start", "crictl ps -a --name kube-apiserver"))
	}
	return faults.CodeUnsafe.Fault("the cluster works, so there is nothing to recover", state).With(
		faults.Here.Run("to see its health", "hactl status"))
}

func (t *Task) elsewhere(why error) error {
	look := "crictl ps -a --name etcd"
	if t.Serves == nil {
		look = "hactl etcd status"
	}
	return faults.CodeUnsafe.Fault("etcd has a quorum without this node's member", why).With(
		faults.Here.Run("see why it does not answer", look),
		faults.Here.Run("if its data is damaged, rebuild this member from the others", t.replacement()))
}

// replacement is the command that gives this machine's member the data of the others.
func (t *Task) replacement() string { return "hactl etcd member replace " + t.old.Name() }

// explainDamage explains an error of package database.
func (t *Task) explainDamage(err error) error {
	if !errors.Is(err, database.ErrDamaged) {
		return err
	}
	return faults.CodeUnsafe.Fault("the data of etcd on this node is damaged", err).With(
		faults.Here.Run("if the other members work, give this one their data", t.replacement()),
		faults.Say("if they do not, run the same command on another node that has data"),
		faults.Here.Run("if none has, see which snapshots there are", "hactl etcd snapshot list"))
}

// compare refuses the data of this node if the others can go on without it, or if another
// member that runs has a later log. A later log may have writes that were confirmed to clients,
// even if nobody who is left knows that.
func (t *Task) compare(ctx context.Context, s memberStates) error {
	own := t.own(s.report)
	if s.report.HasQuorum() && (own == nil || own.Err != nil) {
		return t.elsewhere(nil)
	}
	if t.resumed {
		return nil
	}
	running, lost := t.others(s)
	if len(running) == 0 {
		return nil
	}
	end, err := t.OwnLogEnd(t.dirs())
	if err != nil {
		return t.explainDamage(err)
	}
	owner, _, err := membership.ReadOwner(ctx, t.Host, t.old.LogDir())
	if err != nil || owner == nil {
		return cmp.Or(err, fs.ErrNotExist)
	}
	for _, m := range running {
		other, err := t.LogEnd(ctx, owner.Cluster, m, lost)
		if err != nil {
			return faults.CodeUnsafe.Fault("etcd member "+etcd.Describe(m)+" runs, and does not say whether it has later data", err,
				"open port 2380 between the two machines, and run the same command again",
				"to give up the data of that member, switch off its machine, and run the same command again")
		}
		if other.Compare(end) > 0 {
			return faults.CodeUnsafe.Fault("etcd member "+etcd.Describe(m)+" has later data",
				fmt.Errorf("its log ends with term %d, index %d, and that of this node with term %d, index %d", other.Term, other.Index, end.Term, end.Index),
				"run the same command there")
		}
	}
	return nil
}

// others returns the other voting members.
func (t *Task) others(s memberStates) (running, lost []etcd.Member) {
	voters := s.voters
	if voters == nil {
		for _, m := range s.report.Members {
			voters = append(voters, m.Member)
		}
	}
	for _, m := range voters {
		switch {
		case m.Learner || t.isOwn(m):
		case s.report.Answers(m.ID) || slices.ContainsFunc(s.running, func(r etcd.Member) bool { return r.ID == m.ID }):
			running = append(running, m)
		default:
			lost = append(lost, m)
		}
	}
	return running, lost
}

// checkCertificates refuses a recovery if the members may only be unable to trust each other.
func (t *Task) checkCertificates(ctx context.Context) error {
	var expired []string
	for _, c := range nodecerts.Read(ctx, t.Host, t.CertDir) {
		if strings.HasPrefix(c.Name, "etcd/") && c.Expires != nil && c.Expires.Before(t.Now()) {
			expired = append(expired, c.Name)
		}
	}
	if len(expired) == 0 {
		return nil
	}
	return faults.CodeUnsafe.Fault("certificates of etcd have expired, so its members do not answer each other",
		errors.New(strings.Join(expired, ", "))).With(
		faults.EachControlPlane.Run("on each control plane", "hactl certs renew all"))
}

// checkData refuses a node without data.
func (t *Task) checkData(ctx context.Context) error {
	owner, _, err := membership.ReadOwner(ctx, t.Host, t.old.LogDir())
	if err != nil {
		return err
	}
	if owner != nil {
		if _, err := t.Members(t.old.DataDir()); errors.Is(err, database.ErrDamaged) { // it cannot be read while etcd runs
			return t.explainDamage(err)
		}
		return nil
	}
	return faults.CodeUnsafe.Fault("etcd has no data on this node", errors.New(t.old.DataDir()+" has no log")).With(
		faults.Say("run the same command on a control plane that has data"),
		faults.Here.Run("if none has, see which snapshots there are", "hactl etcd snapshot list"))
}

// describe sets Problem and Plan.
func (t *Task) describe(r etcd.Report, active bool) {
	all, healthy := r.Voters()
	switch {
	case t.resumed:
		t.Problem = "A recovery was interrupted."
	case t.sole:
		t.Problem = "This node's member is a cluster of its own, which is to replace the others."
	case r.HasQuorum():
		t.Problem = t.service() + " does not run on this node."
	case all == 0:
		t.Problem = "No member of etcd answers."
	default:
		t.Problem = fmt.Sprintf("etcd has no quorum: %d of %d voting members answer. No answer from %s.", healthy, all, etcd.Describe(etcd.Others(r.Dead(), 0)...))
	}
	if !t.resumed && !t.sole {
		if !active {
			t.Plan = append(t.Plan, "start "+t.service())
		}
		if r.HasQuorum() {
			return
		}
		t.Plan = append(t.Plan, fmt.Sprintf("wait %s for a quorum of etcd; if there is one, do nothing else", t.Patience))
	}
	stop, start := "stop the kubelet and the control plane of this node", "start the control plane, and remove the Nodes of the other control planes"
	if t.Serves == nil {
		stop, start = "stop etcd on this host", "start etcd"
	}
	t.Plan = append(t.Plan, stop, "make a new etcd cluster with the data of this node, and keep the old data in "+t.old.DataDir(), start)
	if t.placed {
		t.Plan = t.Plan[2:]
	}
}

// confirm shows the text and asks.
func confirm(ctx context.Context, ask func(context.Context, string) (bool, error), dryRun bool, text string) error {
	if dryRun || ask == nil {
		return nil
	}
	yes, err := ask(ctx, text)
	if err == nil && !yes {
		err = faults.CodeFailed.Fault("not confirmed: nothing was changed", nil)
	}
	return err
}

// Text returns what is wrong and what the phases do about it, for people.
func (t *Task) Text() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s This is what helps:\n", t.Problem)
	for i, step := range t.Plan {
		fmt.Fprintf(&b, "  %d. %s\n", i+1, step)
	}
	if len(t.Plan) > 1 {
		others := "control planes"
		if t.Serves == nil {
			others = "etcd hosts"
		}
		fmt.Fprintf(&b, "The machines of the other %s must be off, or reset: with their old data\nthey could form a cluster of their own, and clients would write to it.\n", others)
	}
	return b.String()
}
