package prepare

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strings"

	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/machine/linux"
	"github.com/hactl/hactl/internal/state"
	"github.com/hactl/hactl/internal/workflow"
)

func (c *Configuration) modulesFile() configFile {
	f := configFile{path: state.ConfiguredModules, mode: 0o644}
	if len(c.Settings.Modules) > 0 {
		f.text = settingsHeader + strings.Join(c.Settings.Modules, "\n") + "\n"
	}
	return f
}

// unloadedModules also returns an error if the machine cannot load one of them.
func (c *Configuration) unloadedModules(ctx context.Context) (list []string, problem error) {
	for _, name := range c.Settings.Modules {
		if c.exists(ctx, "/sys/module/"+strings.ReplaceAll(name, "-", "_")) {
			continue
		}
		// It prints nothing for a module that is built in, or loaded under another name.
		out, err := c.Host.Probe(ctx, "modprobe", "--dry-run", "--verbose", name)
		if err == nil && len(out) == 0 {
			continue
		}
		if list = append(list, name); c.inContainer(ctx) {
			problem = c.loadModule(ctx, name) // which only refuses
		} else if err != nil {
			problem = faults.CodePreflight.Fault("the kernel has no module "+name, err, "check its name, or add the package that has it to packages")
		}
	}
	return list, problem
}

func (c *Configuration) moduleDifferences(ctx context.Context) ([]string, error) {
	unloaded, err := c.unloadedModules(ctx)
	if err != nil && len(c.absentPackages(ctx)) == 0 {
		return nil, err
	}
	if f := c.modulesFile(); len(unloaded) == 0 && c.text(ctx, f.path) != f.text {
		return []string{"the list of modules"}, nil
	}
	return prefixed("module ", unloaded), nil
}

func (c *Configuration) applyModules(ctx context.Context) error {
	unloaded, _ := c.unloadedModules(ctx) // loadModule has the error
	for _, name := range unloaded {
		if err := c.loadModule(ctx, name); err != nil {
			return err
		}
	}
	return c.sync(ctx, c.modulesFile())
}

func (c *Configuration) sysctlsFile() configFile {
	var list []sysctl
	for _, key := range slices.Sorted(maps.Keys(c.Settings.Sysctls)) {
		list = append(list, sysctl{key, c.Settings.Sysctls[key]})
	}
	if len(list) == 0 {
		return configFile{path: state.ConfiguredSysctls}
	}
	f := sysctlConfig(state.ConfiguredSysctls, list)
	f.text = settingsHeader + strings.TrimPrefix(f.text, header)
	return f
}

func (c *Configuration) sysctlDifferences(ctx context.Context) (list []string, _ error) {
	for _, key := range slices.Sorted(maps.Keys(c.Settings.Sysctls)) {
		now, err := c.readSysctl(ctx, key)
		if err != nil {
			if unloaded, _ := c.unloadedModules(ctx); len(unloaded) == 0 || !errors.Is(err, fs.ErrNotExist) {
				return nil, faults.CodePreflight.Fault("the kernel has no setting "+key, err,
					"check its name; if a kernel module provides it, add that to modules")
			}
		}
		if now != linux.SysctlValue(c.Settings.Sysctls[key]) {
			list = append(list, "sysctl "+key)
			c.Values.Note("sysctl "+key, now, linux.SysctlValue(c.Settings.Sysctls[key]))
		}
	}
	for _, key := range slices.Sorted(maps.Keys(c.Record.Sysctls)) {
		if _, wanted := c.Settings.Sysctls[key]; !wanted {
			list = append(list, "sysctl "+key)
			now, _ := c.readSysctl(ctx, key) // it may have gone with its module
			c.Values.Note("sysctl "+key, now, c.Record.Sysctls[key])
		}
	}
	if f := c.sysctlsFile(); len(list) == 0 && c.text(ctx, f.path) != f.text {
		list = append(list, "the list of sysctls")
	}
	return list, nil
}

func (c *Configuration) setSysctl(ctx context.Context, key, value string) error {
	if now, err := c.readSysctl(ctx, key); err != nil || now == linux.SysctlValue(value) {
		return err
	}
	if err := c.run(ctx, "sysctl", "-w", key+"="+value); err != nil {
		return err
	}
	now, err := c.readSysctl(ctx, key) // some versions of sysctl exit with 0 after an error
	if err == nil && now != linux.SysctlValue(value) {
		err = fmt.Errorf("it then has the value %q", now)
	}
	return err
}

// applySysctls changes all settings or none, and only then the file for the next boot.
func (c *Configuration) applySysctls(ctx context.Context) error {
	keys, before, known := slices.Sorted(maps.Keys(c.Settings.Sysctls)), map[string]string{}, maps.Clone(c.Record.Sysctls)
	for _, key := range keys {
		before[key], _ = c.readSysctl(ctx, key) // sysctlDifferences has read it
	}
	c.Record.Sysctls = maps.Clone(before)
	maps.Copy(c.Record.Sysctls, known)
	if err := c.Save(ctx); err != nil {
		return err
	}
	for i, key := range keys {
		if err := c.setSysctl(ctx, key, c.Settings.Sysctls[key]); err != nil {
			for _, earlier := range slices.Backward(keys[:i+1]) {
				err = errors.Join(err, c.setSysctl(ctx, earlier, before[earlier]))
			}
			c.Record.Sysctls = known
			return faults.CodeFailed.Fault("the kernel does not take the value of "+key, errors.Join(err, c.Save(ctx)),
				"write the value as sysctl prints it; in a container, most settings are read-only")
		}
	}
	if err := c.sync(ctx, c.sysctlsFile()); err != nil {
		return err
	}
	for key, original := range known {
		if slices.Contains(keys, key) {
			continue
		}
		if err := c.setSysctl(ctx, key, original); err != nil && !errors.Is(err, fs.ErrNotExist) {
			workflow.Warn(ctx, key+" keeps its value until the next boot: "+textfile.Foreign(err.Error()))
		}
		delete(c.Record.Sysctls, key)
	}
	return c.Save(ctx)
}
