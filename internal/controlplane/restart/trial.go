package restart

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/machine/crashlog"
	"github.com/hactl/hactl/internal/node/staticpods"
	"github.com/hactl/hactl/internal/port/cri"
	"github.com/hactl/hactl/internal/port/wait"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/templates/staticpod"
)

// shortTrial takes the place of fullTrial if another control plane has proven the image and the settings.
const shortTrial = 10 * time.Second

// hurried is set by the linker in the build for the lab's long tests, which restart hundreds of API servers.
var hurried string

// fullTrial is how long a new API server has to run. One that its probes end, or that
// fails at the first work of its controllers, has ended by then.
func fullTrial() time.Duration {
	if hurried != "" {
		return shortTrial
	}
	return 35 * time.Second
}

// lasts waits until the new API server has run for long enough, and returns a fault if it
// does not. After a full trial, it returns the settings that are proven.
func (r *Restarter) lasts(ctx context.Context) (fingerprint, error) {
	pod, err := staticpod.Read(ctx, r.Host, config.ManifestsDir, apiServer)
	if err != nil {
		return nil, err
	}
	own := r.API(staticpods.ServerURL(ctx, r.Host))
	answered := r.now()
	settings, prover, asked := r.fingerprint(ctx, pod), "", time.Time{}
	err = wait.For(ctx, fullTrial()+2*stuckLimit, wait.Condition{What: "the new kube-apiserver keeps running", Check: func(ctx context.Context) (bool, string, error) {
		list, err := r.containers(ctx, apiServer)
		if err != nil {
			return false, err.Error(), nil
		}
		at := slices.IndexFunc(list, func(c cri.Container) bool { return c.ID == r.worked })
		if at < 0 || list[at].State != cri.Running {
			return false, "", r.ended(ctx, list)
		}
		if err = r.answers(ctx, apiServer, pod, own); err == nil {
			answered = r.now()
		} else if r.now().Sub(answered) > stuckLimit {
			return false, "", faults.CodeFailed.Fault("the new kube-apiserver worked, and then stopped answering", err)
		}
		if err != nil {
			settings = nil // it neither gets a short trial nor proves anything
		}
		age := r.now().Sub(list[at].CreatedAt)
		if age >= shortTrial && age < fullTrial() && r.now().Sub(asked) >= time.Second {
			prover, asked = r.provenBy(ctx, own, settings), r.now()
		}
		return err == nil && (age >= fullTrial() || prover != ""), "it has to run for up to " + fullTrial().String(), nil
	}})
	if prover != "" {
		workflow.Report(ctx, "the same image and settings have passed the trial on "+prover)
		return nil, err
	}
	return settings, err
}

// ended returns a fault with the last words of the API server that ended first.
func (r *Restarter) ended(ctx context.Context, list []cri.Container) error {
	var why error
	for _, c := range list {
		if c.State == cri.Exited {
			why = fmt.Errorf("it ended with code %d%s", c.ExitCode, crashlog.Tail(crashlog.LastWords(ctx, r.Runtime, c)))
		}
	}
	return faults.CodeFailed.Fault("the new kube-apiserver worked, and then ended", why)
}
