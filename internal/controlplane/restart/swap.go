package restart

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"syscall"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	"sigs.k8s.io/yaml"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/etcd/membership"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/machine/replace"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/node/staticpods"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/port/cri"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/wait"
	"github.com/hactl/hactl/internal/state"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/templates/staticpod"
)

// Swap replaces manifests, by component, each by one rename, and returns when the new
// pods work. If one does not, all earlier manifests are put back, and the error is that
// of the new pod. A Swap that was interrupted is continued by the same call.
//
// The API server's manifest comes before those of the components that use it, which must not be newer
// (kubernetes.io, version skew policy).
func (r *Restarter) Swap(ctx context.Context, manifests map[string][]byte) error {
	components := slices.Sorted(maps.Keys(manifests))
	if slices.ContainsFunc(components, func(c string) bool { return Interrupted(ctx, r.Host, c) }) {
		if err := r.startKubelet(ctx); err != nil {
			return err
		}
	}
	cl, err := r.prepare(ctx, components)
	if err != nil {
		return err
	}
	if err := r.pull(ctx, manifests); err != nil {
		return err
	}
	leaders, err := r.leadersToTry(ctx, cl, manifests)
	if err != nil {
		return err
	}
	before := map[string][]byte{}
	worked := map[string]state.Worked{}
	for component, manifest := range manifests {
		previous, err := r.keep(ctx, component, manifest)
		if err != nil {
			return err
		}
		if previous.Data != nil {
			before[component] = previous.Data
			worked[component] = previous.Worked
		}
	}
	failed := r.write(ctx, manifests, func(c string) bool { return before[c] != nil }, cl.rounds(serving, leading)...)
	var proven fingerprint
	if failed == nil && before[apiServer] != nil {
		proven, failed = r.lasts(ctx)
	}
	if failed == nil {
		failed = r.verify(ctx, worked)
	}
	if failed == nil {
		failed = r.tryLeaders(ctx, leaders)
	}
	if ctx.Err() != nil || errors.Is(failed, membership.ErrTurnLost) {
		return failed // the same command continues
	}
	if failed == nil {
		r.publishProof(ctx, proven)
		return r.forget(ctx, before)
	}
	return r.rollBack(ctx, before, failed)
}

// rollBack ends a Swap that has failed, and returns its error.
func (r *Restarter) rollBack(ctx context.Context, before map[string][]byte, failed error) error {
	notBack := r.putBack(ctx, before)
	failed = errors.Join(failed, notBack)
	for _, component := range slices.Backward(staticpods.Components()) { // in the order of forget
		if before[component] == nil {
			continue
		}
		file := staticpod.Path(config.ManifestsDir, component)
		if notBack == nil {
			failed = errors.Join(failed, replace.GiveUp(ctx, r.Host, state.ManifestSwap, file))
		}
		hasEarlier := len(replace.Earlier(ctx, r.Host, state.ManifestSwap, file)) > 0
		if hasEarlier && (Interrupted(ctx, r.Host, component) || !r.works(ctx, component)) {
			failed = replace.NameEarlier(ctx, r.Host, state.ManifestSwap, file, failed)
		}
	}
	return failed
}

// pull gets the images that the node lacks, before anything is changed.
func (r *Restarter) pull(ctx context.Context, manifests map[string][]byte) error {
	for component, manifest := range manifests {
		var pod corev1.Pod
		if err := yaml.Unmarshal(manifest, &pod); err != nil {
			return fmt.Errorf("read the new manifest of %s: %w", component, err)
		}
		for _, c := range slices.Concat(pod.Spec.InitContainers, pod.Spec.Containers) {
			exists, err := r.Runtime.ImageExists(ctx, c.Image)
			if err == nil && !exists {
				workflow.Report(ctx, "pulling "+c.Image)
				err = r.Runtime.PullImage(ctx, c.Image)
			}
			if err != nil {
				return faults.CodeFailed.Fault("the image "+c.Image+" of "+component+" is not on this node, and cannot be pulled", err,
					"correct its name, or put it on this node; nothing was changed")
			}
		}
	}
	return nil
}

// forget removes the kept manifests. The last one to go is that of the component which
// the others need most, so that what is left can be put back without them.
func (r *Restarter) forget(ctx context.Context, before map[string][]byte) error {
	for _, component := range slices.Backward(staticpods.Components()) {
		if before[component] == nil {
			continue
		}
		if err := replace.Forget(ctx, r.Host, kept(component)); err != nil {
			return err
		}
	}
	return nil
}

// startKubelet starts the kubelet if it does not run: an interrupted run may have stopped
// it.
func (r *Restarter) startKubelet(ctx context.Context) error {
	if r.kubeletRuns(ctx) == nil {
		return nil
	}
	return r.Host.Services().Start(ctx, config.KubeletUnit)
}

// Interrupted reports whether a Swap of the component has begun and not ended.
func Interrupted(ctx context.Context, files host.Files, component string) bool {
	return nodefiles.Any(ctx, files, kept(component))
}

// EndTrial removes the manifest that an interrupted Swap has kept, as a Swap does that succeeds.
// It is for dry runs, which only write the manifests.
func EndTrial(ctx context.Context, files host.Host, component string) error {
	if !Interrupted(ctx, files, component) {
		return nil
	}
	return replace.Forget(ctx, files, kept(component))
}

// kept is where the earlier manifest of a component is kept. The kubelet ignores files
// whose names begin with a dot (kubernetes v1.37, pkg/kubelet/config/file.go).
func kept(component string) string {
	return state.CopyPath(state.ManifestSwap, staticpod.Path(config.ManifestsDir, component))
}

// keep stores the manifest that is about to be replaced, and returns it with what has worked. Its
// Data is nil if there is nothing to replace, and nothing left to prove.
func (r *Restarter) keep(ctx context.Context, component string, manifest []byte) (replace.Previous, error) {
	next := host.Content{Path: staticpod.Path(config.ManifestsDir, component), Data: manifest}
	if Interrupted(ctx, r.Host, component) && r.settled(ctx, component) {
		if err := replace.SetAside(ctx, r.Host, state.ManifestSwap, next.Path); err != nil {
			return replace.Previous{}, err
		}
	}
	earlier, err := replace.Kept(ctx, r.Host, state.ManifestSwap, next.Path)
	if err != nil {
		return replace.Previous{}, err
	}
	if !replace.Usable(earlier) {
		now, err := r.Host.ReadFile(ctx, next.Path)
		if err != nil {
			return replace.Previous{}, fmt.Errorf("replace the manifest of %s: %w", component, err)
		}
		same, err := samePod(now, manifest)
		if err != nil || same && earlier == nil {
			return replace.Previous{}, err
		}
		if same {
			next.Data = now
		}
	}
	return replace.Keep(ctx, r.Host, state.ManifestSwap, next, r.whatWorks(ctx, component), component)
}

// trialLasts is how long a component has to work until its manifest counts as the earlier one of
// the next, even if the run that wrote it was interrupted.
const trialLasts = time.Hour

// settled reports whether the manifest of a component has worked for that long.
func (r *Restarter) settled(ctx context.Context, component string) bool {
	info, err := r.Host.Stat(ctx, staticpod.Path(config.ManifestsDir, component))
	if err != nil || !r.works(ctx, component) {
		return false
	}
	list, err := r.containers(ctx, component)
	return err == nil && len(list) > 0 && list[0].CreatedAt.After(info.Changed) && r.now().Sub(list[0].CreatedAt) >= trialLasts
}

// samePod reports whether two manifests describe the same pod. The kubelet would not
// replace it.
func samePod(a, b []byte) (bool, error) {
	var pods [2]corev1.Pod
	err := errors.Join(yaml.Unmarshal(a, &pods[0]), yaml.Unmarshal(b, &pods[1]))
	return equality.Semantic.DeepEqual(pods[0], pods[1]), err
}

// write replaces the manifests of the components for which change returns true, one round after the other.
func (r *Restarter) write(ctx context.Context, manifests map[string][]byte, change func(component string) bool, rounds ...[]string) error {
	for _, round := range rounds {
		components := slices.DeleteFunc(slices.Clone(round), func(c string) bool { return !change(c) })
		if len(components) == 0 {
			continue
		}
		different := map[string][]byte{} // the others only have to restart
		for _, c := range components {
			now, err := r.Host.ReadFile(ctx, staticpod.Path(config.ManifestsDir, c))
			if err != nil {
				return err
			}
			if same, err := samePod(now, manifests[c]); err != nil || !same {
				different[c] = manifests[c]
			}
		}
		cl, err := r.prepare(ctx, components)
		if err == nil {
			err = r.cycle(ctx, cl, components, r.rewriting(components, different))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// putBack restores the manifests that are not as before. An etcd that works stays: the
// earlier one may refuse the data of its successor (etcd v3.7, "is not supported").
func (r *Restarter) putBack(ctx context.Context, before map[string][]byte) error {
	var changed []string
	for component, earlier := range before {
		now, err := r.Host.ReadFile(ctx, staticpod.Path(config.ManifestsDir, component))
		if component == etcdPod && r.works(ctx, etcdPod) {
			continue
		}
		if c, _ := state.ReadCopy(ctx, r.Host, kept(component)); c != nil && c.Edited {
			workflow.Warn(ctx, c.File+" was edited meanwhile, and stays as it is")
			continue
		}
		if err != nil || !bytes.Equal(now, earlier) {
			changed = append(changed, component)
		}
	}
	if len(changed) == 0 {
		return nil
	}
	slices.Sort(changed)
	workflow.Report(ctx, "putting back the earlier manifests: "+strings.Join(changed, ", "))
	again := *r
	again.AllowOutage = r.AllowOutage || !r.works(ctx, apiServer) // it is one already
	rounds := [][]string{slices.Concat(leading, serving)}
	if r.ready(ctx) { // the leaders go back even if this API server may not stop
		rounds = [][]string{leading, serving}
	}
	err := r.startKubelet(ctx)
	if err != nil {
		rounds = nil
	}
	for _, round := range rounds { // a leader may have been broken before
		failed := again.write(ctx, before, func(c string) bool { return slices.Contains(changed, c) }, round)
		if refused, is := errors.AsType[*faults.Fault](failed); is && refused.Code() == faults.CodeUnsafe && r.ready(ctx) {
			return errors.Join(err, failed) // the new API server works, and clients have no other; the same command continues
		}
		err = errors.Join(err, failed)
	}
	if err == nil {
		workflow.WarnAs(ctx, nodeinfo.WarnDisproved, "the earlier manifests are back, and work: "+strings.Join(changed, ", "))
		return nil
	}
	for _, component := range changed { // the kubelet will try them
		if err := r.Host.WriteFile(ctx, staticpod.Path(config.ManifestsDir, component), before[component], 0o600); err != nil {
			return fmt.Errorf("put back the earlier manifest of %s: %w", component, err)
		}
	}
	return fmt.Errorf("the earlier manifests are back, but this does not work with them either: %w", err)
}

// ready reports whether this node's API server is ready.
func (r *Restarter) ready(ctx context.Context) bool {
	pod, err := staticpod.Read(ctx, r.Host, config.ManifestsDir, apiServer)
	return err == nil && r.answers(ctx, apiServer, pod, r.API(staticpods.ServerURL(ctx, r.Host))) == nil
}

// errNotRunning is the error of a component without a running container.
var errNotRunning = errors.New("it does not run")

// works reports whether a component passes its health check. One that may only be busy is asked
// again, because the answer decides what is rolled back.
func (r *Restarter) works(ctx context.Context, component string) bool {
	pod, err := staticpod.Read(ctx, r.Host, config.ManifestsDir, component)
	if err != nil {
		return false
	}
	ask := func(ctx context.Context) error {
		list, err := r.containers(ctx, component)
		switch {
		case err != nil:
			return err
		case len(list) == 0 || list[0].State != cri.Running:
			return errNotRunning
		default:
			return r.healthy(ctx, pod)
		}
	}
	busy := func(err error) bool { return !errors.Is(err, errNotRunning) && !errors.Is(err, syscall.ECONNREFUSED) }
	return wait.For(ctx, wait.Busy, wait.Succeeds(component+" is healthy", ask, busy)) == nil
}

// healthy gets the health URL of a component. One that has none only has to run.
func (r *Restarter) healthy(ctx context.Context, pod *corev1.Pod) error {
	url := staticpods.HealthURL(pod)
	if url == "" {
		return nil
	}
	return staticpods.Ask(ctx, pod, url, r.Healthy)
}
