package readdress

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/port/cri"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/port/wait"
)

func restart(ctx context.Context, t *Task) error {
	services := t.Host.Services()
	if t.Service != nil {
		return t.restartService(ctx)
	}
	if t.Change.Restarted { // a later phase was interrupted while the kubelet was stopped
		return services.Start(ctx, config.KubeletUnit)
	}
	if err := services.Reload(ctx); err != nil {
		return err
	}
	for _, unit := range t.Units {
		status, err := services.Status(ctx, unit)
		if err == nil && (status.Active || status.Failed) {
			err = services.Restart(ctx, unit)
		}
		if err != nil {
			return fmt.Errorf("restart %s: %w", unit, err)
		}
	}
	if err := t.recreate(ctx, t.outdatedPods(ctx)); err != nil {
		return err
	}
	t.Change.Restarted = true
	return t.save(ctx)
}

// restartService does not wait for etcd, which is not ready without its peers.
func (t *Task) restartService(ctx context.Context) error {
	err := t.Host.Services().Reload(ctx)
	if err != nil {
		return err
	}
	for _, unit := range t.Units {
		_, _ = t.Host.Exec(ctx, "systemctl", "reset-failed", unit) // it may have reached its limit of starts
		if _, err := t.Host.Exec(ctx, "systemctl", "restart", "--no-block", unit); err != nil {
			return err
		}
	}
	t.Change.Restarted = true
	return t.save(ctx)
}

// outdatedPods returns the static pods whose manifest has changed, or a file that they mount, as
// NAMESPACE/NAME.
func (t *Task) outdatedPods(ctx context.Context) (names []string) {
	changed := func(v corev1.Volume) bool {
		return v.HostPath != nil && slices.Contains(t.Change.Files, path.Clean(v.HostPath.Path))
	}
	for _, file := range t.list(ctx, config.ManifestsDir, "") {
		var pod corev1.Pod
		if data, err := t.read(ctx, file); err != nil || yaml.Unmarshal(data, &pod) != nil || path.Base(file)[0] == '.' {
			continue
		}
		// Someone may have edited the other files by hand, without a restart.
		hasMoved := t.Change.ControlPlane && t.hasChanged(path.Join(t.CertDir, "apiserver.crt")) && slices.Contains(nodefiles.Manifests(), file)
		if hasMoved || slices.Contains(t.Change.Files, file) || slices.ContainsFunc(pod.Spec.Volumes, changed) {
			names = append(names, cmp.Or(pod.Namespace, metav1.NamespaceDefault)+"/"+pod.Name+"-"+t.Name)
		}
	}
	return names
}

// recreate removes pods from the runtime while the kubelet is stopped. A new kubelet starts them
// without a back-off, and with the current content of their ConfigMaps.
func (t *Task) recreate(ctx context.Context, names []string) error {
	services := t.Host.Services()
	if err := services.Stop(ctx, config.KubeletUnit); err != nil {
		return fmt.Errorf("stop the kubelet: %w", err)
	}
	pods, err := t.Runtime.Sandboxes(ctx)
	if err == nil {
		err = t.End(ctx, stopGrace, slices.DeleteFunc(pods, func(s cri.Sandbox) bool { return !slices.Contains(names, s.Name()) })...)
	}
	return errors.Join(err, services.Start(context.WithoutCancel(ctx), config.KubeletUnit))
}

// restartDaemons restarts kube-proxy and the network plugin, which read addresses only when they
// start. Their Pod objects stay: a webhook on a node that is still cut off could block new ones.
func restartDaemons(ctx context.Context, t *Task) error {
	sandboxes, err := t.Runtime.Sandboxes(ctx)
	if err != nil {
		return err
	}
	api := kube.Patient(t.OwnAPI(ctx), t.Timeouts.KubernetesAPI)
	var names []string
	for _, s := range sandboxes {
		pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: s.Namespace, Name: s.Pod}}
		if err := api.Get(ctx, pod); err != nil && !apierrors.IsNotFound(err) && !apierrors.IsForbidden(err) {
			return fmt.Errorf("read pod %s: %w", s.Name(), err)
		}
		if owner := metav1.GetControllerOf(pod); s.Ready && pod.Spec.HostNetwork && owner != nil && owner.Kind == "DaemonSet" {
			names = append(names, s.Name())
		}
	}
	if len(names) == 0 {
		return nil
	}
	if err := t.recreate(ctx, names); err != nil {
		return err
	}
	return t.await(ctx, wait.Condition{What: "the pods have started", Check: func(ctx context.Context) (bool, string, error) {
		started, err := t.Runtime.Containers(ctx, cri.Filter{})
		names = slices.DeleteFunc(names, func(name string) bool {
			return slices.ContainsFunc(started, func(c cri.Container) bool { return c.Namespace+"/"+c.Pod == name && c.State == cri.Running })
		})
		return len(names) == 0, strings.Join(names, ", "), err
	}}, "see why: crictl ps -a; journalctl -u kubelet")
}
