package ready

import (
	"context"
	"errors"
	"strings"
	"syscall"

	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/staticpods"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/port/wait"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/templates/staticpod"
)

// Prove repeats the kubelet's probes of the components that Phase has waited for, and does nothing if that has not run.
// Call it after all phases, so that its failure rolls nothing back. It returns a *faults.Fault if a component refuses
// its probes. One that does not answer within wait.Busy may only be slow, and gets a warning.
func (t *Task) Prove(ctx context.Context) error {
	if !t.awaited {
		return nil
	}
	var proofs []*proof
	var conditions []wait.Condition
	for _, name := range t.names() {
		p := &proof{Task: t, name: name, seen: "no answer"}
		proofs = append(proofs, p)
		conditions = append(conditions, wait.Condition{What: name + " passes the kubelet's probes", Check: p.check})
	}
	if wait.All(ctx, wait.Busy, conditions...) == nil {
		return nil
	}
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	var refusing, answers []string
	for _, p := range proofs {
		switch {
		case p.passed:
		case p.refuses:
			refusing = append(refusing, p.name)
			answers = append(answers, p.seen)
		default:
			workflow.Warn(ctx, p.name+" was healthy, but does not pass the kubelet's probes now ("+p.seen+"); "+
				"if the machine is only slow, that ends by itself")
		}
	}
	if len(refusing) == 0 {
		return nil
	}
	return faults.CodeFailed.Fault(staticpods.Refused(refusing...), errors.New(strings.Join(answers, "; ")), staticpods.ProbesFix).With(
		faults.Say("this node is part of the cluster, so correct the cluster's configuration and apply it"))
}

// WarnOfProbes is Prove for a run that must go on, such as a recovery.
func (t *Task) WarnOfProbes(ctx context.Context) {
	if fault, is := errors.AsType[*faults.Fault](t.Prove(ctx)); is {
		workflow.Warn(ctx, fault.Error()+"; "+staticpods.ProbesFix)
	}
}

// proof is what one component has answered last.
type proof struct {
	*Task
	name            string
	passed, refuses bool
	seen            string
}

func (p *proof) check(ctx context.Context) (bool, string, error) {
	pod, err := staticpod.Read(ctx, p.Host, p.Dir, p.name)
	if err == nil {
		err = staticpods.Probe(ctx, pod, p.Healthy)
	}
	p.passed = err == nil
	if p.passed {
		return true, "", nil
	}
	refuses := staticpods.IsRefusal(err)
	seen := err.Error()
	switch {
	case errors.Is(err, syscall.ECONNREFUSED) && staticpods.Ask(ctx, pod, staticpods.HealthURL(pod), p.Healthy) == nil:
		refuses = true // it runs, and the other probe asks the wrong port
	case !refuses:
		seen = p.status(ctx, p.name, err)
	case p.name == "kube-apiserver": // one that starts refuses everybody but administrators, until it has read the roles
		refuses = kube.Probe(ctx, p.API, wait.Prompt).Err == nil
	}
	if ctx.Err() == nil { // the end of the wait is no answer
		p.refuses = refuses
		p.seen = seen
	}
	return false, seen, nil
}
