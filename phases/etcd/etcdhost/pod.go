package etcdhost

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/etcd/membership"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/machine/units"
	"github.com/hactl/hactl/internal/node/kubeletunit"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/templates/staticpod"
)

// The files of a kubelet without a cluster.
const (
	dropIn      = "/etc/systemd/system/kubelet.service.d/20-hactl-etcd.conf"
	kubeletFile = "/etc/hactl/etcd-kubelet.yaml"
)

// pod is the static pod of etcd, as control planes have it.
func (t *Task) pod(ctx context.Context, in etcd.Initial) staticpod.Pod {
	return membership.Pod(t.setup(), t.Image, in, t.tuning(ctx), t.Timeouts.ControlPlane)
}

// KubeletPhase is phase kubelet: a kubelet that runs static pods and belongs
// to no cluster.
func KubeletPhase() workflow.Phase[Task] {
	return workflow.Phase[Task]{
		Name:   "kubelet",
		Title:  "start a kubelet without a cluster, to run etcd",
		Flags:  []string{"runtime", "cri-socket"},
		Writes: []string{dropIn, kubeletFile, config.KubeletUnit},
		Skip: func(t *Task) string {
			if t.Runtime == Systemd {
				return "etcd runs as a service"
			}
			return ""
		},
		Observe: observeKubelet,
		Apply:   applyKubelet,
	}
}

type file struct {
	path string
	data []byte
}

// kubeletFiles are the kubelet's configuration, which closes its API, and
// the drop-in that starts it with that configuration. The environment files of
// the machine's kubelet apply too.
func (t *Task) kubeletFiles() ([]file, error) {
	settings := fmt.Sprintf(`# Written by hactl etcd: a kubelet that only runs static pods.
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
address: 127.0.0.1
authentication:
  anonymous:
    enabled: false
  webhook:
    enabled: false
authorization:
  mode: AlwaysAllow
cgroupDriver: systemd
containerRuntimeEndpoint: %q
staticPodPath: %q
`, t.CRISocket, t.Manifests)
	unit, err := units.DropIn("# Written by hactl etcd: this kubelet belongs to no cluster.", []units.Setting{
		{Name: "EnvironmentFile", Value: "-/etc/default/kubelet"},
		{Name: "EnvironmentFile", Value: "-/etc/sysconfig/kubelet"},
		{Name: "ExecStart"},
		{Name: "ExecStart", Words: []string{t.Kubelet, "--config=" + kubeletFile, units.Variable("KUBELET_EXTRA_ARGS")}},
		{Name: "Restart", Value: "always"},
	})
	return []file{{kubeletFile, []byte(settings)}, {dropIn, unit}}, err
}

func observeKubelet(ctx context.Context, t *Task) (workflow.State, error) {
	files, err := t.kubeletFiles()
	if err != nil {
		return workflow.Missing, err
	}
	for _, f := range files {
		have, err := t.Host.ReadFile(ctx, f.path)
		if errors.Is(err, fs.ErrNotExist) {
			return workflow.Missing, nil
		}
		if err != nil || !bytes.Equal(have, f.data) {
			return workflow.Missing, err
		}
	}
	status, err := t.Host.Services().Status(ctx, config.KubeletUnit)
	return workflow.DoneIf(status.Active && status.Enabled, err)
}

func applyKubelet(ctx context.Context, t *Task) error {
	if err := t.checkRuntime(ctx); err != nil {
		return err
	}
	s := t.Host.Services()
	status, err := s.Status(ctx, config.KubeletUnit)
	if err != nil {
		return err
	}
	if !status.Exists {
		if err := kubeletunit.Install(ctx, t.Host); err != nil {
			return err
		}
	}
	files, err := t.kubeletFiles()
	if err != nil {
		return err
	}
	for _, f := range files {
		if err := t.Host.WriteFile(ctx, f.path, f.data, 0o644); err != nil {
			return fmt.Errorf("write the kubelet's configuration: %w", err)
		}
	}
	if err := t.Host.Mkdir(ctx, t.Manifests, 0o700); err != nil {
		return fmt.Errorf("make the directory of static pods: %w", err)
	}
	return restartKubelet(ctx, s)
}

func restartKubelet(ctx context.Context, s host.Services) error {
	if err := units.Restart(ctx, s, config.KubeletUnit); err != nil {
		return faults.CodeFailed.Fault(config.KubeletUnit+" does not start", err,
			"look at: journalctl -xeu kubelet", sameAgain)
	}
	return nil
}
