//go:build linux

package build

import (
	"bufio"
	"cmp"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
)

// component is a set of programs built from one Go module.
type component struct {
	name     string
	dir      string            // where the module's go.mod is, below hactl's own
	pin      string            // the module that determines the version; "" for our own tools
	programs map[string]string // package → file name
	links    map[string][]string
	tags     string
	ldflags  func(version string) string
	patch    bool // has the number of the patch release before
	jobs     int  // how many compilers run at the same time
	// arch is a value of GOARCH, "" for that of this machine.
	arch string
	// workspace is the path of a go.work, "" for none.
	workspace string
	// env has further variables for the go command.
	env []string
	// overlay, if set, writes a file for go build -overlay into dir, and returns its path.
	overlay func(ctx context.Context, c component, dir string) (string, error)
	// packages lists the import paths of the programs' packages, and downloads
	// their modules. It does so once.
	packages func() (map[string]bool, error)
}

// kubernetesNames are the names under which the binary built from
// components/kubernetes/kube can be called.
var kubernetesNames = []string{
	"kube-apiserver", "kube-controller-manager", "kube-scheduler", "kube-proxy", "kubelet", "kubectl",
}

func (b *builder) components() []component {
	dir := func(name string) string { return filepath.Join(b.module, "e2e", "components", name) }
	const plugins = "github.com/containernetworking/plugins/plugins/"
	const containerd = "github.com/containerd/containerd/v2/"
	return []component{{
		name: "containerd", dir: dir("containerd"), pin: "github.com/containerd/containerd/v2",
		tags: "no_btrfs,no_devmapper,no_zfs",
		programs: map[string]string{
			containerd + "cmd/containerd":              "containerd",
			containerd + "cmd/containerd-shim-runc-v2": "containerd-shim-runc-v2",
			containerd + "cmd/ctr":                     "ctr",
		},
		ldflags: func(version string) string {
			return "-X " + containerd + "version.Version=" + version
		},
	}, {
		name: "cni", dir: dir("cni"), pin: "github.com/containernetworking/plugins",
		programs: map[string]string{
			plugins + "ipam/host-local": "host-local",
			plugins + "main/bridge":     "bridge",
			plugins + "main/loopback":   "loopback",
			plugins + "meta/portmap":    "portmap",
		},
		ldflags: func(version string) string {
			return "-X " + plugins[:len(plugins)-len("plugins/")] + "pkg/utils/buildversion.BuildVersion=" + version
		},
	}, {
		name: "etcd", dir: dir("etcd"), pin: "go.etcd.io/etcd/server/v3",
		programs: map[string]string{
			"go.etcd.io/etcd/server/v3":  "etcd",
			"go.etcd.io/etcd/etcdctl/v3": "etcdctl",
			"go.etcd.io/etcd/etcdutl/v3": "etcdutl",
		},
	}, {
		name: "coredns", dir: dir("coredns"), pin: "github.com/coredns/coredns",
		programs: map[string]string{"./dns": "coredns"}, workspace: b.sharedWorkspace(),
	}, {
		name: "kubernetes", dir: dir("kubernetes"), pin: "k8s.io/kubernetes",
		programs: map[string]string{"./kube": "kube", "k8s.io/kubernetes/cmd/kubeadm": "kubeadm"},
		links:    map[string][]string{"kube": kubernetesNames},
		ldflags:  kubernetesFlags,
	}, {
		name: "tools", dir: b.module,
		programs: map[string]string{
			"./e2e/tools/echo": "echo", "./e2e/tools/pause": "pause", "./e2e/tools/shield": "shield",
		},
	}, {
		// Separate from the others, because changing those changes large images.
		name: "keeper", dir: b.module,
		programs: map[string]string{"./e2e/tools/keeper": "keeper"},
	}}
}

// sharedWorkspace returns the workspace whose programs reuse the packages that are compiled for hactl.
func (b *builder) sharedWorkspace() string {
	return filepath.Join(b.module, "e2e", "components", "shared.work")
}

// kubernetesFlags returns linker flags that set the components' version. Without
// them, the version is v0.0.0 and the version checks between components fail.
func kubernetesFlags(version string) string {
	parts := strings.Split(strings.TrimPrefix(version, "v"), ".")
	var flags []string
	for _, pkg := range []string{"k8s.io/component-base/version", "k8s.io/client-go/pkg/version"} {
		flags = append(flags,
			"-X "+pkg+".gitVersion="+version, "-X "+pkg+".gitMajor="+parts[0], "-X "+pkg+".gitMinor="+parts[1])
	}
	return strings.Join(flags, " ")
}

// names returns the files in the component's finished directory, without those that
// only links point to.
func (c component) names() []string {
	var names []string
	for _, name := range c.programs {
		if links := c.links[name]; links != nil {
			names = append(names, links...)
		} else {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// version returns the release that the component's go.mod requires.
func (c component) version() (string, error) {
	file := filepath.Join(c.dir, "go.mod")
	data, err := os.ReadFile(file)
	if err != nil {
		return "", err
	}
	for line := range strings.Lines(string(data)) {
		fields := strings.Fields(strings.TrimPrefix(strings.TrimSpace(line), "require "))
		if len(fields) >= 2 && fields[0] == c.pin && strings.HasPrefix(fields[1], "v") {
			if c.patch {
				return patchBefore(fields[1])
			}
			return fields[1], nil
		}
	}
	return "", fmt.Errorf("%s does not require %s", file, c.pin)
}

// patchBefore returns the patch release before a version.
func patchBefore(version string) (string, error) {
	i := strings.LastIndex(version, ".") + 1
	patch, err := strconv.Atoi(version[i:])
	if err != nil || patch == 0 {
		return "", fmt.Errorf("%s has no patch release before it", version)
	}
	return version[:i] + strconv.Itoa(patch-1), nil
}

func pinnedVersions(components []component) (Versions, error) {
	// The tag that kubeadm v1.37 uses, see cmd/kubeadm/app/constants.
	v := Versions{Pause: "3.10.2"}
	for _, c := range components {
		if c.pin == "" {
			continue
		}
		if err := v.pin(c); err != nil {
			return v, err
		}
	}
	return v, nil
}

// pin sets the version of a component.
func (v *Versions) pin(c component) error {
	version, err := c.version()
	if err != nil {
		return err
	}
	switch filepath.Base(c.dir) {
	case "kubernetes":
		v.Kubernetes = version
	case "coredns":
		v.CoreDNS = version
	case "etcd":
		v.Etcd = strings.TrimPrefix(version, "v") + "-0"
	}
	return nil
}

// key returns a hash of everything that the component's binaries depend on.
func (c component) key(b *builder) (string, error) {
	roots := []string{"."}
	if c.pin == "" {
		roots = sortedKeys(c.programs)
		for i := range roots {
			roots[i] = filepath.Clean(roots[i])
		}
	}
	sources, err := digestTree(os.DirFS(c.dir), roots...)
	if err != nil {
		return "", err
	}
	argv, err := c.command("")
	if err != nil {
		return "", err
	}
	return digest(append(argv, b.goVer, b.arch, sources)...), nil
}

// command returns the go command that builds the component into dir.
func (c component) command(dir string) ([]string, error) {
	flags := "-s -w"
	if c.ldflags != nil {
		version, err := c.version()
		if err != nil {
			return nil, err
		}
		flags += " " + c.ldflags(version)
	}
	argv := []string{"go", "build", "-v", "-trimpath", "-buildvcs=false", "-ldflags", flags}
	if c.tags != "" {
		argv = append(argv, "-tags", c.tags)
	}
	argv = append(argv, "-o", dir+string(filepath.Separator))
	return append(argv, sortedKeys(c.programs)...), nil
}

// goCommand returns a command of Go that runs in the component's module.
func (c component) goCommand(ctx context.Context, argv ...string) *exec.Cmd {
	command := exec.CommandContext(ctx, argv[0], argv[1:]...)
	command.Dir = c.dir
	// With less garbage collection, compilers need a sixth less time and up to
	// twice the memory.
	command.Env = append([]string{"GOGC=400"}, os.Environ()...)
	command.Env = append(command.Env, "CGO_ENABLED=0", "GOWORK="+cmp.Or(c.workspace, "off"))
	if c.arch != "" {
		command.Env = append(command.Env, "GOARCH="+c.arch)
	}
	command.Env = append(command.Env, c.env...)
	return command
}

// list returns the import paths of all packages in the component's programs.
func (c component) list(ctx context.Context) (map[string]bool, error) {
	out, err := c.goOutput(ctx, append([]string{"list", "-deps", "-tags", c.tags}, sortedKeys(c.programs)...)...)
	if err != nil {
		return nil, err
	}
	packages := make(map[string]bool)
	for _, path := range strings.Fields(out) {
		packages[path] = true
	}
	return packages, nil
}

// compile fills dir with the component's programs and links.
func (c component) compile(ctx context.Context, log *reporter, dir string) error {
	argv, err := c.command(dir)
	if err != nil {
		return err
	}
	command := c.goCommand(ctx, slices.Insert(argv, 2, "-p="+strconv.Itoa(c.jobs))...)
	stderr, err := command.StderrPipe()
	if err != nil {
		return err
	}
	var compiled, total atomic.Int64
	done := log.during("build "+c.name, func() string { return compileStatus(compiled.Load(), total.Load()) })
	defer done()
	packages, err := c.packages()
	if err != nil {
		return err
	}
	total.Store(int64(len(packages)))
	if c.overlay != nil {
		overlay, err := c.overlay(ctx, c, dir)
		if err != nil {
			return err
		}
		command.Args = slices.Insert(command.Args, 2, "-overlay="+overlay)
	}
	if err := command.Start(); err != nil {
		return err
	}
	var said strings.Builder
	for lines := bufio.NewScanner(stderr); lines.Scan(); {
		// Other lines are downloads and errors.
		if packages[lines.Text()] {
			compiled.Add(1)
		}
		fmt.Fprintln(&said, lines.Text())
	}
	if err := command.Wait(); err != nil {
		return fmt.Errorf("go build: %w\n%s", err, lastLines(said.String(), 20))
	}
	return c.arrange(dir)
}

// compileStatus describes a build that compiles some of its packages: the others
// are in Go's build cache. A total of 0 is not known yet.
func compileStatus(compiled, total int64) string {
	switch {
	case total == 0:
		return "downloading the modules"
	case compiled == 0:
		return "already compiled, linking"
	}
	return fmt.Sprintf("compiled %d of %d packages", compiled, total)
}

// arrange renames the programs, because go build names a file after its package.
func (c component) arrange(dir string) error {
	for pkg, name := range c.programs {
		built := filepath.Base(pkg)
		if built == "v3" {
			built = filepath.Base(filepath.Dir(pkg))
		}
		if built == name {
			continue
		}
		if err := os.Rename(filepath.Join(dir, built), filepath.Join(dir, name)); err != nil {
			return err
		}
	}
	for target, names := range c.links {
		for _, name := range names {
			if err := os.Link(filepath.Join(dir, target), filepath.Join(dir, name)); err != nil {
				return err
			}
		}
		if err := os.Remove(filepath.Join(dir, target)); err != nil {
			return err
		}
	}
	return nil
}
