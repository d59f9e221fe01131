package prepare

import (
	"context"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/machine/units"
	"github.com/hactl/hactl/templates/staticpod"
)

const (
	containerdUnitFile = "/etc/systemd/system/" + containerdUnit
	containerdConfig   = "/etc/containerd/config.toml"
	sandboxConfig      = "/etc/containerd/conf.d/10-hactl-sandbox.toml"
	mirrorConfig       = "/etc/containerd/certs.d/_default/hosts.toml"
	proxyConfig        = "/etc/containerd/proxy.env"
	crictlConfig       = "/etc/crictl.yaml"
)

// wholePath keeps containerd from appending /v2 to the URL of a mirror (containerd v2.4.2, docs/hosts.md).
const wholePath = "  override_path = true\n"

// mirrorTable returns the entry of a mirror in hosts.toml. A URL such as that of a project in Harbor,
// https://HOST/v2/PROJECT, is the whole path of the API.
func mirrorTable(mirror string) string {
	table := fmt.Sprintf("[host.%q]\n  capabilities = ['pull', 'resolve']\n", mirror)
	if u, err := url.Parse(mirror); err == nil && strings.Contains(strings.TrimSuffix(u.Path, "/"), "/v2/") {
		table += wholePath
	}
	return table
}

// CheckRegistryMirror returns a *faults.Fault unless mirror is "" or the URL of a registry.
func CheckRegistryMirror(mirror string) error {
	u, err := url.Parse(mirror)
	if mirror == "" || err == nil && u.Host != "" && u.User == nil && (u.Scheme == "http" || u.Scheme == "https") {
		return nil
	}
	return faults.CodeUsage.Fault("--registry-mirror is not an HTTP or HTTPS URL without a login", nil,
		"for example: --registry-mirror https://registry.example.com",
		"a login belongs in a file of your own in /etc/containerd/conf.d")
}

func (t *Task) configureContainerd(ctx context.Context) error {
	files, err := t.containerdFiles(ctx)
	if err != nil {
		return err
	}
	return t.write(ctx, files...)
}

// containerdFiles returns the files to write. Those that users and their tools edit are written
// once; the others whenever a run has their setting.
func (t *Task) containerdFiles(ctx context.Context) ([]configFile, error) {
	unit, err := t.containerdService(ctx)
	if err != nil {
		return nil, err
	}
	files := slices.DeleteFunc([]configFile{
		{containerdConfig, t.containerdSettings(ctx), 0o644},
		{crictlConfig, header + "runtime-endpoint: " + t.Socket + "\n", 0o644},
		{containerdUnitFile, string(unit), 0o644},
	}, func(f configFile) bool { return t.exists(ctx, f.path) })

	if t.Cluster.ImageRepository != config.DefaultImageRepository || !t.exists(ctx, sandboxConfig) {
		const sandbox = "version = 3\n\n[plugins.'io.containerd.cri.v1.images'.pinned_images]\n  sandbox = %q\n"
		files = append(files, configFile{sandboxConfig, header + fmt.Sprintf(sandbox, t.Cluster.PauseImage()), 0o644})
	}
	access, err := t.registryFiles(ctx)
	return append(files, access...), err
}

// registryFiles returns those that tell containerd how to reach registries.
func (t *Task) registryFiles(ctx context.Context) (files []configFile, _ error) {
	if t.RegistryMirror != "" {
		if have := t.text(ctx, mirrorConfig); have != "" && !strings.HasPrefix(have, header) {
			return nil, faults.CodeUnsafe.Fault(mirrorConfig+" has other settings already", nil,
				"add the mirror to that file, and leave --registry-mirror out")
		}
		files = append(files, configFile{mirrorConfig, header + mirrorTable(t.RegistryMirror), 0o644})
	}
	proxies := ""
	for _, v := range staticpod.Env(t.Environ, nil) {
		proxies += fmt.Sprintf("%s=%q\n", v.Name, v.Value)
	}
	if proxies != "" { // not in the unit, where every user could read a password
		files = append(files, configFile{proxyConfig, header + proxies, 0o600})
	}
	return files, nil
}

func (t *Task) containerdSettings(ctx context.Context) string {
	const settings = `version = 3
imports = ['/etc/containerd/conf.d/*.toml']

[plugins.'io.containerd.cri.v1.images'.registry]
  config_path = '/etc/containerd/certs.d'

[plugins.'io.containerd.cri.v1.runtime']
  restrict_oom_score_adj = %t

[plugins.'io.containerd.cri.v1.runtime'.containerd.runtimes.runc]
  runtime_type = 'io.containerd.runc.v2'

[plugins.'io.containerd.cri.v1.runtime'.containerd.runtimes.runc.options]
  SystemdCgroup = %t
`
	// The kubelet takes the cgroup driver from the runtime. In a container, systemd does not
	// manage the controllers of cgroup v1.
	systemdCgroup := !t.inContainer(ctx) || t.exists(ctx, "/sys/fs/cgroup/cgroup.controllers")
	return header + fmt.Sprintf(settings, !t.mayLowerOOMScore(ctx), systemdCgroup)
}

func (t *Task) containerdService(ctx context.Context) ([]byte, error) {
	binary := t.find(ctx, "containerd")
	if binary == "" {
		return nil, faults.CodeFailed.Fault("containerd is not installed", nil, "install it: hactl node prepare phase binaries")
	}
	const head = header + `[Unit]
Description=containerd container runtime
After=network.target dbus.service

[Install]
WantedBy=multi-user.target
`
	return units.DropIn(head, []units.Setting{
		{Name: "Type", Value: "notify"},
		{Name: "EnvironmentFile", Value: "-" + proxyConfig},
		{Name: "ExecStart", Words: []string{binary}},
		{Name: "Restart", Value: "always"},
		{Name: "RestartSec", Value: "5"},
		// Containers have control groups of their own, and outlive a restart.
		{Name: "Delegate", Value: "yes"},
		{Name: "KillMode", Value: "process"},
		{Name: "TasksMax", Value: "infinity"},
		{Name: "LimitNPROC", Value: "infinity"},
		{Name: "OOMScoreAdjust", Value: "-999"},
	})
}
