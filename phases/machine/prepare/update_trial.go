package prepare

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/wait"
	"github.com/hactl/hactl/internal/workflow"
)

const (
	trialName = "hactl-trial"
	trialFile = "/run/hactl-trial.json"
	// trialLimit is how long a pod may take to start, and trialAttempts how often it may fail to.
	trialLimit    = 2 * time.Minute
	trialAttempts = 4
)

// podTrial starts a pod's sandbox without Kubernetes, which needs containerd, its shim, runc and,
// without hostNetwork, the CNI plugins.
type podTrial struct{ hostNetwork bool }

// chooseTrial returns the hardest trial that the machine passes before the update, or nil. Some pod
// networks refuse a pod that the API does not know.
func (t *Task) chooseTrial(ctx context.Context) *podTrial {
	var err error
	for _, trial := range []*podTrial{{hostNetwork: false}, {hostNetwork: true}} {
		if err = t.runTrial(ctx, trial); err == nil {
			return trial
		}
	}
	workflow.Warn(ctx, "no trial pod starts even before the update, so none is required after it: "+textfile.Foreign(err.Error()))
	return nil
}

func (t *Task) awaitTrial(ctx context.Context, trial *podTrial) error {
	failures := 0
	var next time.Time
	return wait.For(ctx, trialAttempts*trialLimit, wait.Condition{What: "a pod starts", Check: func(ctx context.Context) (bool, string, error) {
		if time.Now().Before(next) {
			return false, "trying again", nil
		}
		err := t.runTrial(ctx, trial)
		if failures, next = failures+1, time.Now().Add(time.Second); err != nil && failures < trialAttempts {
			return false, "trying again", nil
		}
		return true, "", err
	}})
}

func (t *Task) runTrial(ctx context.Context, trial *podTrial) error {
	const (
		sandbox = `{"metadata": {"name": %q, "namespace": %[1]q, "uid": %q},
"linux": {"cgroup_parent": %q, "security_context": {"namespace_options": {"network": %d}}}}`
		nodeNamespace = 2 // NamespaceMode NODE of the CRI
	)
	status, err := t.Runtime.Status(ctx)
	if err != nil {
		return err
	}
	parent, network := "", 0
	if cmp.Or(status.CgroupDriver, status.ConfiguredDriver) == "systemd" {
		parent = "system.slice"
	}
	if trial.hostNetwork {
		network = nodeNamespace
	}
	if err := t.Host.WriteFile(ctx, trialFile, fmt.Appendf(nil, sandbox, trialName, strings.ToLower(rand.Text()), parent, network), 0o600); err != nil {
		return err
	}
	defer t.removeTrials(context.WithoutCancel(ctx))
	_, err = t.Host.Exec(ctx, cmp.Or(t.find(ctx, "crictl"), "crictl"), "--runtime-endpoint", t.Socket, "runp", "--cancel-timeout", trialLimit.String(), trialFile)
	if exit, failed := errors.AsType[*host.ExitError](err); failed && exit.Stderr != "" {
		said := strings.TrimSpace(exit.Stderr) // whose last line repeats those before
		err = errors.New(said[strings.LastIndex(said, "\n")+1:])
	}
	if err != nil {
		return errors.New("a pod does not start: " + err.Error())
	}
	return nil
}

// removeTrials ignores errors, because the kubelet removes unknown pods too.
func (t *Task) removeTrials(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, probeLimit)
	defer cancel()
	_ = t.Host.Remove(ctx, trialFile)
	all, _ := t.Runtime.Sandboxes(ctx)
	for _, s := range all {
		if s.Namespace == trialName && s.Pod == trialName {
			_ = t.Runtime.StopSandbox(ctx, s.ID)
			_ = t.Runtime.RemoveSandbox(ctx, s.ID)
		}
	}
}
