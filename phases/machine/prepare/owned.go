package prepare

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/hactl/hactl/internal/machine/linux"
	"github.com/hactl/hactl/internal/node/kubeletconf"
	"github.com/hactl/hactl/internal/node/kubeletunit"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/state"
)

// signed reports whether this package has written one of the files.
func (t *Task) signed(ctx context.Context, files ...string) bool {
	return slices.ContainsFunc(files, func(file string) bool { return strings.HasPrefix(t.text(ctx, file), header) })
}

// hasSetUpContainerd is ownsContainerd for a machine on which any of the files may be damaged. The
// containerd of a package has its unit elsewhere.
func (t *Task) hasSetUpContainerd(ctx context.Context) bool {
	if !t.usesContainerd() {
		return false
	}
	packaged := t.exists(ctx, "/lib/systemd/system/"+containerdUnit, "/usr/lib/systemd/system/"+containerdUnit, "/usr/local/lib/systemd/system/"+containerdUnit)
	return t.ownsContainerd(ctx) || !packaged && t.signed(ctx, containerdConfig, sandboxConfig, crictlConfig)
}

// Prepared reports whether the machine has been prepared as a node.
func (t *Task) Prepared(ctx context.Context) bool {
	return t.signed(ctx, state.PreparedSysctls, state.PreparedModules) || t.hasSetUpContainerd(ctx)
}

// OwnFiles returns the settings that the preparation has written on this node, as it would write
// them now. Cluster names the sandbox image.
func (t *Task) OwnFiles(ctx context.Context) (list []host.Content) {
	var files []configFile
	if t.Prepared(ctx) {
		files = slices.DeleteFunc(t.kernelFiles(ctx), func(f configFile) bool { // NetworkManager may have come later
			return f.path == state.NetworkManagerFile && !t.exists(ctx, f.path)
		})
	}
	if t.hasSetUpContainerd(ctx) {
		empty := *t
		empty.Host = hiding{t.Host, []string{containerdConfig, crictlConfig, containerdUnitFile, sandboxConfig}}
		more, _ := empty.containerdFiles(ctx) // none without the program, which is reported first
		files = append(files, more...)
	}
	for _, f := range files {
		list = append(list, host.Content{Path: f.path, Data: []byte(f.text)})
	}
	return list
}

// hiding is a machine on which some files seem not to exist.
type hiding struct {
	host.Host
	files []string
}

func (h hiding) Stat(ctx context.Context, file string) (host.Info, error) {
	if slices.Contains(h.files, file) {
		return host.Info{}, errors.New(file + " is hidden")
	}
	return h.Host.Stat(ctx, file)
}

// Binary is a program that a machine needs.
type Binary struct {
	Path string
	// Own says that Reinstall can bring it back. Any other belongs to a package.
	Own bool
}

// Binaries returns the programs that this machine's role needs. Of those that the user has
// installed, it returns only the ones that exist, and the kubelet.
func (t *Task) Binaries(ctx context.Context) (list []Binary) {
	prepared, runtime := t.Prepared(ctx), t.hasSetUpContainerd(ctx)
	for _, r := range t.releases() {
		required := prepared || t.Role == EtcdHost || r.name == "kine"
		if r.name == nodeinfo.Containerd || r.name == nodeinfo.Runc {
			required = runtime
		}
		for i, name := range r.binaries {
			own := path.Join(r.dir, name)
			file := t.locate(ctx, name, own)
			if name == "kubelet" {
				file = cmp.Or(kubeletunit.Program(ctx, t.Host), file, own)
			}
			// Who has brought the main program may have left out the others.
			companion := i > 0 && (t.Role == EtcdHost || t.locate(ctx, r.binaries[0], path.Join(r.dir, r.binaries[0])) != path.Join(r.dir, r.binaries[0]))
			if file == "" && required && !companion {
				file = own
			}
			if file != "" {
				list = append(list, Binary{Path: file, Own: file == own})
			}
		}
	}
	return list
}

// locate returns the file of a program even if it is not executable, "" if there is none.
func (t *Task) locate(ctx context.Context, name, usual string) string {
	if t.exists(ctx, usual) {
		return usual
	}
	dirs := slices.Concat(t.Programs, kubeletunit.ProgramDirs())
	if path.Dir(usual) == cniDir {
		dirs = []string{"/usr/lib/cni", "/usr/libexec/cni"}
	}
	for _, dir := range dirs {
		if path.IsAbs(dir) && t.exists(ctx, path.Join(dir, name)) {
			return path.Join(dir, name)
		}
	}
	return ""
}

// Reinstall downloads and verifies the release of a missing program. It replaces no other program,
// and takes the version of those from the same release.
func (t *Task) Reinstall(ctx context.Context, program string) (err error) {
	own := *t
	own.Versions = t.installedVersions(ctx)
	releases := own.releases()
	i := slices.IndexFunc(releases, func(r release) bool {
		return r.dir == path.Dir(program) && slices.Contains(r.binaries, path.Base(program))
	})
	if i < 0 {
		return fmt.Errorf("%s is in no release that hactl installs", program)
	}
	if err := errors.Join(t.checkArch(), t.Host.RemoveAll(ctx, t.stagingDirs(ctx)...)); err != nil {
		return err
	}
	defer func() {
		ctx := context.WithoutCancel(ctx)
		err = errors.Join(err, t.Host.RemoveAll(ctx, t.stagingDirs(ctx)...))
	}()
	r, err := own.stageOrFallBack(ctx, own.fitData(ctx, releases[i]))
	if err != nil {
		return err
	}
	if err := t.Host.Rename(ctx, r.staged(path.Base(program)), program); err != nil {
		return err
	}
	if t.hasSELinux(ctx) && t.find(ctx, "restorecon") != "" {
		return t.run(ctx, "restorecon", "-i", program)
	}
	return nil
}

// installedVersions returns Versions with those that the remaining programs of each release state.
func (t *Task) installedVersions(ctx context.Context) nodeinfo.Versions {
	versions := nodeinfo.Versions{}
	maps.Copy(versions, t.Versions)
	for _, r := range t.updatable() {
		for _, name := range r.binaries {
			file := path.Join(r.dir, name)
			if !t.exists(ctx, file) {
				continue
			}
			if versions.Set(r.name, t.versionOf(ctx, file)) == nil {
				break
			}
		}
	}
	return versions
}

// KernelDamage reports whether swap is on although the kubelet refuses it, and names the kernel
// modules that the preparation has loaded and that are gone.
func (t *Task) KernelDamage(ctx context.Context) (swap bool, modules []string) {
	if t.Prepared(ctx) {
		modules = t.missingModules(ctx)
	}
	hasOwnSwap := linux.SwapIsOn(ctx, t.Host) && !t.inContainer(ctx)
	if !hasOwnSwap || t.kubeletAcceptsSwap(ctx) {
		return false, modules
	}
	// A file that cannot be read may be the one that allows swap.
	return kubeletconf.Read(ctx, t.Host).Unreadable == nil, modules
}
