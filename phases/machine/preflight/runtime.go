package preflight

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"

	"github.com/hactl/hactl/config/release"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/cri"
	"github.com/hactl/hactl/internal/workflow"
)

// runtimeReady reports a container runtime that does not answer or is not ready. Its
// network is not: there is none before a network add-on is installed.
func (i *inspection) runtimeReady(context.Context) error {
	status, err := i.runtime()
	if err != nil {
		fixes := []string{"see what it is doing: systemctl status containerd"}
		var socket *cri.SocketError
		if errors.As(err, &socket) {
			fixes = socket.Fix()
		}
		return fault("the container runtime does not answer", err, fixes...)
	}
	if !status.Runtime.Met {
		return fault("the container runtime is not ready", errors.New(strings.TrimSpace(status.Runtime.Reason+" "+status.Runtime.Message)),
			"see why: journalctl -u containerd -n 50, or that of your runtime")
	}
	return nil
}

// runtimeVersion warns of a runtime that does not report its cgroup driver, which
// the kubelet needs in a later version (KEP-4033).
func (i *inspection) runtimeVersion(context.Context) error {
	status, err := i.runtime()
	need := release.Nearest(i.KubernetesVersion).Host.RuntimeConfig
	if err != nil || status.CgroupDriver != "" || need == release.Optional {
		return nil
	}
	if need == release.Required {
		return fault("the container runtime is too old for Kubernetes "+i.KubernetesVersion,
			errors.New("it lacks the CRI method RuntimeConfig"), "install containerd 2.0 or later")
	}
	return faults.WarningError("the container runtime does not report its cgroup driver (CRI method RuntimeConfig); a later Kubernetes will need a newer one")
}

// ImagesPhase returns a phase that pulls the images of its task that are
// missing, all at the same time unless PullSerial is set. It needs Runtime and
// Images only.
func ImagesPhase() workflow.Phase[Task] {
	return workflow.Phase[Task]{Name: "images", Title: "pull the images", Apply: func(ctx context.Context, t *Task) error {
		return t.pullImages(ctx)
	}}
}

// pullImages brings the images to the machine that are not there.
func (t *Task) pullImages(ctx context.Context) error {
	t.warnOfSandboxImage(ctx)
	var missing []string
	for _, image := range t.Images {
		found, err := t.Runtime.ImageExists(ctx, image)
		if err != nil && t.PullPolicy == "Never" {
			return nil // then the images are nobody's business here
		}
		if err != nil {
			return fault("cannot list the images of this machine", err, "try it: crictl images")
		}
		if !found && t.PullPolicy == "Never" {
			found = t.takePresentFallback(ctx, image, image+" is not there, and is not to be pulled")
		}
		if !found || t.PullPolicy == "Always" {
			missing = append(missing, image)
		}
	}
	switch {
	case len(missing) == 0:
		return nil
	case t.PullPolicy == "Never":
		return faults.WarningError("these images are not there and are not to be pulled: " + strings.Join(missing, ", ") +
			"; get each with: crictl pull IMAGE, or load it from a file: ctr -n k8s.io images import FILE")
	case t.DryRun:
		workflow.Report(ctx, "would pull "+strings.Join(missing, ", "))
		return nil
	}
	return t.pullAll(ctx, missing)
}

func (t *Task) pullAll(ctx context.Context, images []string) error {
	workflow.Report(ctx, fmt.Sprintf("pulling %s: %s", count(len(images), "image"), strings.Join(images, ", ")))
	var progress sync.Mutex // keeps the lines in the order of their numbers
	done := 0
	errs := make([]error, len(images))
	turn := make(chan struct{}, 1)
	var pulling sync.WaitGroup
	for i, image := range images {
		pull := func() {
			if errs[i] = t.pullOrFallBack(ctx, image, turn); errs[i] == nil {
				progress.Lock()
				defer progress.Unlock()
				done++
				workflow.Report(ctx, fmt.Sprintf("pulled %s (%d of %d)", image, done, len(images)))
			}
		}
		if t.PullSerial {
			if pull(); errs[i] != nil && causeOf(errs[i]) == unreachable && sameRegistry(images[i:]) {
				break // each of the others would wait as long
			}
			continue
		}
		pulling.Go(pull)
	}
	pulling.Wait()
	return errors.Join(errs...)
}

func count(n int, thing string) string {
	if n == 1 {
		return "1 " + thing
	}
	return fmt.Sprintf("%d %ss", n, thing)
}
