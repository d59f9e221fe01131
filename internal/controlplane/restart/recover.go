package restart

import (
	"context"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/machine/replace"
	"github.com/hactl/hactl/internal/node/staticpods"
	"github.com/hactl/hactl/internal/port/wait"
	"github.com/hactl/hactl/internal/state"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/templates/staticpod"
)

// recoverLimit is how long an API server may take to answer after an interruption, and
// bootLimit how long it may take with the machine.
const (
	recoverLimit = 30 * time.Second
	bootLimit    = time.Minute
)

// Stuck reports whether this node's API server does not work: the next Swap may need it. A
// Swap was interrupted, or the machine has just started.
func (r *Restarter) Stuck(ctx context.Context) bool {
	return !r.works(ctx, apiServer) || r.kubeletRuns(ctx) != nil
}

// Recover waits until a node works again that is Stuck. If its API server does not answer
// with the new manifest of an interrupted Swap, the earlier manifests are put back if they are
// still usable, and named otherwise.
func (r *Restarter) Recover(ctx context.Context) error {
	before := map[string][]byte{}
	var old []string
	for _, component := range staticpods.Components() {
		earlier, err := state.ReadCopy(ctx, r.Host, kept(component))
		if err != nil {
			return err
		}
		if replace.Usable(earlier) {
			before[component] = earlier.Data
		} else if earlier != nil && earlier.Unreadable == "" {
			old = append(old, earlier.Path)
		}
	}
	limit := recoverLimit
	if len(before) == 0 {
		limit = bootLimit
	} else if !r.works(ctx, apiServer) { // it may be ending, which takes a minute: see drain
		if err := r.Recreate(ctx, apiServer, 0); err != nil {
			return err
		}
	}
	if len(before) > 0 || r.kubeletRuns(ctx) != nil {
		// It may have been stopped, or about to be restarted: see cycle.
		if err := r.Host.Services().Restart(ctx, config.KubeletUnit); err != nil {
			return err
		}
	}
	pod, err := staticpod.Read(ctx, r.Host, config.ManifestsDir, apiServer)
	if err == nil {
		own := r.API(staticpods.ServerURL(ctx, r.Host))
		err = wait.For(ctx, limit, wait.Condition{
			What: "this node's API server answers",
			Check: func(ctx context.Context) (bool, string, error) {
				err := r.answers(ctx, apiServer, pod, own)
				return err == nil, "it does not answer yet", nil
			},
		})
	}
	if err == nil || ctx.Err() != nil {
		return ctx.Err()
	}
	if len(old) > 0 {
		workflow.Warn(ctx, "this node's API server does not answer; if an earlier manifest is to be put back, these are from before an interrupted run: "+strings.Join(old, ", "))
	}
	if r.waits(ctx, before[etcdPod]) { // the next Swap continues
		delete(before, etcdPod)
	}
	if err := r.putBack(ctx, before); err != nil {
		return err
	}
	return r.forget(ctx, before)
}

// waits reports whether this node's etcd lives, and is of another version than the one in the
// earlier manifest, which may refuse its data. After a power failure, it may only wait for the
// other members.
func (r *Restarter) waits(ctx context.Context, earlier []byte) bool {
	var before corev1.Pod
	now, err := staticpod.Read(ctx, r.Host, config.ManifestsDir, etcdPod)
	if err != nil || yaml.Unmarshal(earlier, &before) != nil || len(before.Spec.Containers) == 0 || before.Spec.Containers[0].Image == now.Spec.Containers[0].Image {
		return false
	}
	url := staticpods.LiveURL(now)
	return url != "" && staticpods.Ask(ctx, now, url, r.Healthy) == nil
}
