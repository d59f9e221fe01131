package prepare

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/machine/linux"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/node/runtimeconf"
)

const (
	// packagedHeader begins the configuration that hactl gives a distribution's containerd.
	packagedHeader = header + "# The package's own file is " + packagedBackup + ".\n"
	packagedBackup = containerdConfig + ".before-hactl"
	proxyDropIn    = containerdUnitFile + ".d/hactl-proxy.conf"
)

// misfit returns a *faults.Fault with the lines to change if a runtime that hactl has not set up
// would fail the kubelet or the pod network.
func (t *Task) misfit(ctx context.Context) error {
	status, err := t.Runtime.Status(ctx)
	if err != nil {
		return nil // runtimeReady reports it
	}
	var found []*faults.Fault
	if f := runtimeconf.Driver(ctx, t.Host, status, t.Cluster); f != nil {
		found = append(found, f)
	}
	if f := runtimeconf.Plugins(status, cniDir); f != nil && !t.isRunningNode(ctx) && !t.hasPlugins(ctx, status.CNIDirs) {
		found = append(found, f)
	}
	if len(found) == 0 {
		return nil
	}
	for _, other := range found[1:] {
		found[0].What += ", and " + other.What
		found[0].Fixes = slices.Insert(found[0].Fixes, 1, other.Fixes[0])
	}
	return found[0]
}

func (t *Task) isRunningNode(ctx context.Context) bool {
	return t.exists(ctx, nodefiles.Conf("kubelet.conf"))
}

func (t *Task) hasPlugins(ctx context.Context, dirs string) bool {
	return nodefiles.Program(ctx, t.Host, "bridge", strings.Split(dirs, ":")) != ""
}

// managesPackaged reports whether hactl writes the configuration of a distribution's containerd:
// if it has done so before, or if that does not fit, runs no node yet, and nobody has edited it.
func (t *Task) managesPackaged(ctx context.Context) bool {
	if !t.usesContainerd() || t.ownsContainerd(ctx) {
		return false
	}
	settings := t.text(ctx, containerdConfig)
	if strings.HasPrefix(settings, packagedHeader) {
		return true
	}
	if t.isRunningNode(ctx) || t.misfit(ctx) == nil {
		return false
	}
	file := linux.ConfigFile{Program: "containerd", Path: containerdConfig, Data: []byte(settings)}
	unedited := linux.IsAsShippedByDebian(ctx, t.Host, file)
	return unedited || !t.exists(ctx, containerdConfig)
}

// checkPackaged refuses a runtime that does not fit, unless hactl can mend that.
func (t *Task) checkPackaged(ctx context.Context) error {
	if !t.isNode() || t.ownsContainerd(ctx) || t.ignores(runtimeconf.CheckName) ||
		t.managesPackaged(ctx) && !strings.HasPrefix(t.text(ctx, containerdConfig), packagedHeader) {
		return nil
	}
	if files, err := t.packagedFiles(ctx); err == nil && t.managesPackaged(ctx) && !t.hasRead(ctx, files) {
		return nil // a run was killed before the restart
	}
	return t.misfit(ctx)
}

// packagedFiles returns the files of a distribution's containerd. Its configuration is written once,
// in the version that containerd 1.6 to 2.x read.
func (t *Task) packagedFiles(ctx context.Context) ([]configFile, error) {
	const settings = `version = 2

[plugins.'io.containerd.grpc.v1.cri']
  sandbox_image = %q
  restrict_oom_score_adj = %t

[plugins.'io.containerd.grpc.v1.cri'.cni]
  bin_dir = %q
  conf_dir = '/etc/cni/net.d'

[plugins.'io.containerd.grpc.v1.cri'.registry]
  config_path = '/etc/containerd/certs.d'

[plugins.'io.containerd.grpc.v1.cri'.containerd.runtimes.runc]
  runtime_type = 'io.containerd.runc.v2'

[plugins.'io.containerd.grpc.v1.cri'.containerd.runtimes.runc.options]
  SystemdCgroup = %t

[plugins.'io.containerd.internal.v1.opt']
  path = '/var/lib/containerd/opt'
`
	var files []configFile
	text := t.text(ctx, containerdConfig)
	if !strings.HasPrefix(text, packagedHeader) {
		files = append(files, configFile{packagedBackup, text, 0o644})
		text = packagedHeader + fmt.Sprintf(settings, t.Cluster.PauseImage(), !t.mayLowerOOMScore(ctx), cniDir,
			runtimeconf.KubeletDriver(ctx, t.Host, t.Cluster) == "systemd")
	}
	if !t.exists(ctx, crictlConfig) {
		files = append(files, configFile{crictlConfig, header + "runtime-endpoint: " + t.Socket + "\n", 0o644})
	}
	access, err := t.registryFiles(ctx)
	if slices.ContainsFunc(access, func(f configFile) bool { return f.path == proxyConfig }) {
		access = append(access, configFile{proxyDropIn, header + "[Service]\nEnvironmentFile=-" + proxyConfig + "\n", 0o644})
	}
	return slices.Concat(files, access, []configFile{{containerdConfig, text, 0o644}}), err
}

// hasRead reports whether the files are as they should be, and containerd has started since.
func (t *Task) hasRead(ctx context.Context, files []configFile) bool {
	status, err := t.Host.Services().Status(ctx, containerdUnit)
	return err == nil && len(t.outdated(ctx, files)) == 0 && !slices.ContainsFunc(files, func(f configFile) bool {
		info, err := t.Host.Stat(ctx, f.path)
		return err == nil && status.Started.Before(info.Changed)
	})
}

func (t *Task) configurePackaged(ctx context.Context) error {
	files, err := t.packagedFiles(ctx)
	if err != nil {
		return err
	}
	return errors.Join(t.write(ctx, files...), t.Host.Services().Reload(ctx))
}
