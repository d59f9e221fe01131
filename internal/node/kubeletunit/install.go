package kubeletunit

import (
	"context"
	"errors"
	"fmt"
	"path"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/machine/units"
	"github.com/hactl/hactl/internal/node/kubeletconf"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/port/host"
)

const (
	// UnitFile is written if systemd has no unit for the kubelet.
	UnitFile = "/etc/systemd/system/" + config.KubeletUnit
	// DropInFile sorts before other drop-ins, so that they override it. It takes effect
	// when kubeadm's is removed with its package.
	DropInFile = UnitFile + ".d/00-hactl.conf"

	kubeadmDropIn = "10-kubeadm.conf"
	comment       = "# Written by hactl. To change it, add a drop-in: systemctl edit kubelet"
)

// Missing returns the files that the kubelet needs to start with its configuration, now and
// without kubeadm's package. The error is a *faults.Fault if no file of hactl's can achieve that.
func Missing(ctx context.Context, h host.Host) ([]host.Content, error) {
	d, err := kubeletconf.ReadUnit(ctx, h)
	if err != nil {
		return nil, err
	}
	var missing []host.Content
	binary := Program(ctx, h)
	if d.Main == nil {
		status, err := h.Services().Status(ctx, config.KubeletUnit)
		if err != nil || status.Exists {
			return nil, err // a generator makes it
		}
		if binary == "" {
			return nil, faults.CodeFailed.Fault("the kubelet is not a service of this machine",
				errors.New("systemd has no unit "+config.KubeletUnit), "install the kubelet with its unit: hactl node prepare")
		}
		if d.Main, err = service(binary); err != nil {
			return nil, err
		}
		missing = append(missing, host.Content{Path: UnitFile, Data: d.Main})
	}
	own := path.Base(DropInFile)
	if _, has := d.DropIns[own]; !has && binary != "" && d.Command(ctx, h, kubeadmDropIn).Unconfigured() {
		if d.DropIns[own], err = dropIn(binary); err != nil {
			return nil, err
		}
		// The drop-in comes first: the unit alone would start a kubelet that admits everyone.
		missing = append([]host.Content{{Path: DropInFile, Data: d.DropIns[own]}}, missing...)
	}
	if d.Command(ctx, h).Unconfigured() {
		return nil, faults.CodeFailed.Fault("a drop-in starts the kubelet without --config",
			errors.New("it would ignore the cluster's settings, and admit anonymous requests"),
			"find the drop-in with the last ExecStart: systemctl cat kubelet",
			"remove it, or add to that line: $KUBELET_KUBECONFIG_ARGS $KUBELET_CONFIG_ARGS $KUBELET_KUBEADM_ARGS")
	}
	return missing, nil
}

// Install is Write, after which systemd rereads its units.
func Install(ctx context.Context, h host.Host) error {
	if err := Write(ctx, h); err != nil {
		return err
	}
	return h.Services().Reload(ctx)
}

// Write writes what Missing returns. It stops a kubelet that runs without arguments, as that of
// the package alone does: it belongs to no cluster.
func Write(ctx context.Context, h host.Host) error {
	missing, err := Missing(ctx, h)
	if err != nil {
		return err
	}
	if err := stopUnconfigured(ctx, h); err != nil {
		return fmt.Errorf("stop the unconfigured kubelet: %w", err)
	}
	for _, f := range missing {
		if err := h.Mkdir(ctx, path.Dir(f.Path), 0o755); err != nil {
			return fmt.Errorf("write the kubelet's unit: %w", err)
		}
		if err := h.WriteFile(ctx, f.Path, f.Data, 0o644); err != nil {
			return fmt.Errorf("write the kubelet's unit: %w", err)
		}
	}
	return nil
}

func stopUnconfigured(ctx context.Context, h host.Host) error {
	d, err := kubeletconf.ReadUnit(ctx, h)
	if c := d.Command(ctx, h); err != nil || len(c) != 1 || !c.IsKubelet() {
		return err
	}
	// A node whose drop-in was just removed still runs the kubelet that was started with it.
	if nodefiles.Any(ctx, h, path.Join(config.KubeletDir, "config.yaml")) {
		return nil
	}
	status, err := h.Services().Status(ctx, config.KubeletUnit)
	if err != nil || !status.Active && !status.Failed {
		return err
	}
	return h.Services().Stop(ctx, config.KubeletUnit)
}

// service returns a unit without the sandbox of hactl's own services.
func service(binary string) ([]byte, error) {
	const head = comment + `
[Unit]
Description=Kubernetes node agent
Wants=network-online.target
After=network-online.target time-sync.target containerd.service crio.service
StartLimitIntervalSec=0

[Install]
WantedBy=multi-user.target
`
	return units.DropIn(head, []units.Setting{
		{Name: "ExecStart", Words: []string{binary}},
		{Name: "Restart", Value: "always"},
		{Name: "RestartSec", Value: "10"},
	})
}

// dropIn has the variables of kubeadm's drop-in, because users' drop-ins refer to them.
func dropIn(binary string) ([]byte, error) {
	return units.DropIn(comment, []units.Setting{
		{Name: "Environment", List: []string{
			"KUBELET_KUBECONFIG_ARGS=--bootstrap-kubeconfig=" + nodefiles.Conf("bootstrap-kubelet.conf") +
				" --kubeconfig=" + nodefiles.Conf("kubelet.conf"),
		}},
		{Name: "Environment", List: []string{"KUBELET_CONFIG_ARGS=--config=" + path.Join(config.KubeletDir, "config.yaml")}},
		{Name: "EnvironmentFile", Value: "-" + path.Join(config.KubeletDir, "kubeadm-flags.env")},
		{Name: "EnvironmentFile", Value: "-/etc/default/kubelet"},
		{Name: "EnvironmentFile", Value: "-/etc/sysconfig/kubelet"},
		{Name: "ExecStart"},
		{Name: "ExecStart", Words: []string{
			binary, units.Variable("KUBELET_KUBECONFIG_ARGS"), units.Variable("KUBELET_CONFIG_ARGS"),
			units.Variable("KUBELET_KUBEADM_ARGS"), units.Variable("KUBELET_EXTRA_ARGS"),
		}},
	})
}
