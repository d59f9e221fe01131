package prepare

import (
	"context"
	"encoding/json"
	"path"
	"slices"
	"strings"

	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/machine/proxyenv"
	"github.com/hactl/hactl/internal/machine/units"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/state"
)

const (
	// settingsHeader is the first line of the files of node configure.
	settingsHeader = "# Written by hactl node configure.\n"
	// runtimeProxy is outside /etc/containerd, where every file counts as a setting.
	runtimeProxy = "/etc/hactl/containerd-proxy.env"
	// runtimeProxyDropIn sorts after proxyDropIn, which has the proxy of a login.
	runtimeProxyDropIn = containerdUnitFile + ".d/hactl-settings.conf"
)

// Configuration is the input of the phases that give a machine its settings. Of Task, it needs Host,
// Runtime, Socket and Role.
type Configuration struct {
	*Task
	Settings *nodeinfo.Settings
	Record   SettingsRecord
	// Notes name what differs, and is left alone.
	Notes []string
	// Values has the old and new values of the differences that have been found.
	Values nodeinfo.Values
}

// SettingsRecord is the content of nodeinfo.SettingsFile: what may be undone. An entry is written
// before its change, and removed after it is undone.
type SettingsRecord struct {
	// Sysctls have the values from before.
	Sysctls map[string]string `json:"sysctls,omitempty"`
	// RegistryFiles are paths, and KubeletFlags names.
	RegistryFiles []string `json:"registryFiles,omitempty"`
	KubeletFlags  []string `json:"kubeletFlags,omitempty"`
	// RestartRuntime says that containerd has yet to get another proxy.
	RestartRuntime bool `json:"restartRuntime,omitempty"`
}

// Part is one kind of settings.
type Part struct {
	Name, Title string
	// Differences returns what Apply would change, without secrets, or why it could not.
	Differences func(context.Context) ([]string, error)
	Apply       func(context.Context) error
	// Harmless, if set, reports whether Apply cannot affect running pods.
	Harmless func(context.Context) bool
}

// Parts returns those of this package, in the order in which they depend on each other.
func (c *Configuration) Parts() []Part {
	always := func(context.Context) bool { return true }
	return []Part{
		{"proxy", "set the proxy", c.proxyDifferences, c.applyProxy, func(ctx context.Context) bool { return !c.runtimeProxyDiffers(ctx) }},
		{"packages", "install the packages", c.packageDifferences, c.applyPackages, nil},
		{"modules", "load the kernel modules", c.moduleDifferences, c.applyModules, nil},
		{"sysctls", "change the kernel's settings", c.sysctlDifferences, c.applySysctls, nil},
		{"registries", "tell containerd how to reach the registries", c.registryDifferences, c.applyRegistries, always},
	}
}

// Load reads Record.
func (c *Configuration) Load(ctx context.Context) error {
	data, err := nodefiles.ReadIfExists(ctx, c.Host, nodeinfo.SettingsFile)
	if err != nil || data == nil {
		return err
	}
	if err := json.Unmarshal(data, &c.Record); err != nil {
		return faults.CodeFailed.Fault(nodeinfo.SettingsFile+" is damaged", err, "remove it; what it lists then stays as it is")
	}
	return nil
}

// Save writes Record.
func (c *Configuration) Save(ctx context.Context) error {
	data, err := json.Marshal(c.Record)
	if err != nil {
		return err
	}
	// Even an empty record tells hactl cluster that there may be something to undo.
	if string(data) == "{}" && !c.exists(ctx, proxyenv.File, state.ConfiguredModules) && c.Settings.Empty() {
		return c.Host.Remove(ctx, nodeinfo.SettingsFile)
	}
	if c.text(ctx, nodeinfo.SettingsFile) == string(data) {
		return nil
	}
	return diskFault(path.Dir(nodeinfo.SettingsFile), c.Host.WriteFile(ctx, nodeinfo.SettingsFile, data, 0o600))
}

// sync writes the files that have a text, and removes those that have none.
func (c *Configuration) sync(ctx context.Context, files ...configFile) error {
	for _, f := range c.outdated(ctx, files) {
		if f.text != "" {
			if err := c.write(ctx, f); err != nil {
				return err
			}
		} else if err := c.Host.Remove(ctx, f.path); err != nil {
			return err
		}
	}
	return nil
}

// ProxyEnviron returns the variables with which hactl uses a proxy, none for nil.
func ProxyEnviron(p *nodeinfo.Proxy) []string {
	if p == nil {
		return nil
	}
	return proxyenv.Environ(p.URL, slices.Concat(p.NoProxy, p.Peers))
}

// proxyFiles returns hactl's own file, and those of containerd.
func (c *Configuration) proxyFiles() (own configFile, runtime []configFile) {
	own, runtime = configFile{proxyenv.File, "", 0o600}, []configFile{{runtimeProxy, "", 0o600}, {runtimeProxyDropIn, "", 0o644}}
	if p := c.Settings.Proxy; p != nil {
		own.text = settingsHeader + proxyenv.Format(ProxyEnviron(p))
		if c.isNode() {
			runtime[0].text = settingsHeader + proxyenv.Format(proxyenv.Environ(p.URL, p.NoProxy))
			runtime[1].text = settingsHeader + "[Service]\nEnvironmentFile=-" + runtimeProxy + "\n"
		}
	}
	return own, runtime
}

func (c *Configuration) runtimeProxyDiffers(ctx context.Context) bool {
	_, runtime := c.proxyFiles()
	return c.Record.RestartRuntime || len(c.outdated(ctx, runtime)) > 0
}

func (c *Configuration) proxyDifferences(ctx context.Context) ([]string, error) {
	own, _ := c.proxyFiles()
	have := c.text(ctx, own.path)
	switch foreign := have != "" && !strings.HasPrefix(have, settingsHeader); {
	case c.Settings.Proxy != nil && c.isNode() && !c.usesContainerd():
		return nil, faults.CodeUnsafe.Fault("hactl can give only containerd a proxy", nil, "remove proxy, and set it in the runtime's own unit")
	case foreign && own.text != "":
		return nil, faults.CodeUnsafe.Fault(own.path+" has other settings already", nil, "remove that file")
	case c.runtimeProxyDiffers(ctx):
		return c.proxyChange(ctx, "the proxy of containerd"), nil
	case !foreign && have != own.text:
		return c.proxyChange(ctx, "the proxy"), nil
	}
	return nil, nil
}

// proxyChange notes the proxy's URLs, and returns the difference.
func (c *Configuration) proxyChange(ctx context.Context, name string) []string {
	urlOf := func(environ []string) string {
		for _, variable := range environ {
			if url, found := strings.CutPrefix(variable, "HTTPS_PROXY="); found {
				return url
			}
		}
		return ""
	}
	c.Values.Note(name, urlOf(proxyenv.Read(ctx, c.Host)), urlOf(ProxyEnviron(c.Settings.Proxy)))
	return []string{name}
}

func (c *Configuration) applyProxy(ctx context.Context) error {
	own, runtime := c.proxyFiles()
	c.Record.RestartRuntime = c.runtimeProxyDiffers(ctx)
	if err := c.Save(ctx); err != nil {
		return err
	}
	if err := c.sync(ctx, append(runtime, own)...); err != nil || !c.Record.RestartRuntime {
		return err
	}
	status, err := c.Host.Services().Status(ctx, containerdUnit)
	if err == nil && (status.Active || status.Failed) {
		err = c.awaitRuntime(ctx, units.Restart(ctx, c.Host.Services(), containerdUnit)) // containers keep running
	} else if err == nil {
		err = c.Host.Services().Reload(ctx)
	}
	if err != nil {
		return err
	}
	c.Record.RestartRuntime = false
	return c.Save(ctx)
}

// absentPackages returns the wanted ones that are not installed, and that of sysctl if it is needed.
func (c *Configuration) absentPackages(ctx context.Context) []string {
	manager := c.packageManager(ctx)
	names := manager.Absent(ctx, c.Host, c.Settings.Packages)
	if len(c.Settings.Sysctls) > 0 && c.find(ctx, "sysctl") == "" {
		return append(names, manager.Packages("sysctl")...)
	}
	return names
}

func (c *Configuration) packageDifferences(ctx context.Context) ([]string, error) {
	return prefixed("package ", c.absentPackages(ctx)), nil
}

func (c *Configuration) applyPackages(ctx context.Context) error {
	if err := c.installPackages(ctx, c.absentPackages(ctx)...); err != nil {
		return err
	}
	if left := c.absentPackages(ctx); len(left) > 0 {
		return faults.CodeUsage.Fault("the package manager has installed others instead of "+strings.Join(left, ", "), nil,
			"name the real packages, not virtual ones or patterns")
	}
	return nil
}

func prefixed(prefix string, names []string) (list []string) {
	for _, name := range names {
		list = append(list, prefix+name)
	}
	return list
}
