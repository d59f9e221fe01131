//go:build linux

package build

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
)

// releasePrograms are the programs that every release of Kubernetes has in the lab.
var releasePrograms = []string{
	"kubeadm", "kubelet", "kube-apiserver", "kube-controller-manager", "kube-scheduler", "kube-proxy",
}

// newestPackaged is the last minor version of conda-forge's package kubernetes-server.
const newestPackaged = 34

// Programs returns a read-only directory with kubeadm, the kubelet and the components of a release.
func Programs(ctx context.Context, o Options, r Release) (string, error) {
	o.From, o.To = r, ""
	b, err := newBuilder(ctx, o)
	if err != nil {
		return "", err
	}
	return b.kubernetesPrograms(ctx, b.path[0])
}

// EtcdPrograms returns a read-only directory with the etcd of a version such as 3.5.12.
// Only that of the current release also has etcdctl and etcdutl.
func EtcdPrograms(ctx context.Context, o Options, version string) (string, error) {
	b, err := newBuilder(ctx, o)
	if err != nil {
		return "", err
	}
	return b.etcdPrograms(ctx, version)
}

func (b *builder) kubernetesPrograms(ctx context.Context, version string) (string, error) {
	c := b.component("kubernetes")
	if version == b.versions.Kubernetes {
		return b.buildAlone(ctx, c)
	}
	if b.from == PatchBefore && version == b.path[0] {
		c.name, c.patch = "kubernetes-patch-before", true
		return b.buildAlone(ctx, c)
	}
	c.name, c.links, c.programs = "kubernetes-"+version, nil, map[string]string{}
	for _, name := range releasePrograms {
		c.programs[c.pin+"/cmd/"+name] = name
	}
	_, minor, _ := Release(version).resolve(b.versions.Kubernetes)
	return b.cache.ensure(ctx, c.name, b.arch, func(ctx context.Context, dir string) error {
		if minor <= newestPackaged {
			err := b.installPackaged(ctx, version, dir, releasePrograms)
			if err == nil || ctx.Err() != nil {
				return err
			}
			b.log.printf("Kubernetes %s is built from source, since conda-forge's package is not available: %v", version, err)
		}
		return b.compileUpstream(ctx, c, version, dir)
	})
}

func (b *builder) etcdPrograms(ctx context.Context, version string) (string, error) {
	if version+"-0" == b.versions.Etcd {
		return b.buildAlone(ctx, b.component("etcd"))
	}
	return b.etcdServer(ctx, version)
}

// component returns one of the components of the current release.
func (b *builder) component(name string) component {
	all := b.components()
	return all[slices.IndexFunc(all, func(c component) bool { return c.name == name })]
}

// alone prepares a component to be compiled with all processors.
func (c component) alone(ctx context.Context) component {
	c.jobs = runtime.NumCPU()
	c.packages = sync.OnceValues(func() (map[string]bool, error) { return c.list(ctx) })
	return c
}

// buildAlone returns the directory of a component's programs.
func (b *builder) buildAlone(ctx context.Context, c component) (string, error) {
	dir, _, err := b.programs(ctx, c.alone(ctx))
	return dir, err
}

// installPackaged fills dir with the programs of conda-forge's packages.
func (b *builder) installPackaged(ctx context.Context, version, dir string, names []string) (err error) {
	defer b.log.during("download Kubernetes "+version, nil)()
	scratch := filepath.Join(dir, "conda")
	defer func() { err = errors.Join(err, os.RemoveAll(scratch)) }()
	prefix, number := filepath.Join(scratch, "env"), strings.TrimPrefix(version, "v")
	argv := []string{
		"micromamba", "create", "--quiet", "--yes", "--no-deps", "--prefix", prefix,
		"--override-channels", "--channel", "conda-forge", "kubernetes-server==" + number, "kubernetes-node==" + number,
	}
	if slices.Contains(names, "kubectl") {
		argv = append(argv, "kubernetes-client=="+number)
	}
	if err := output(ctx, nil, argv...); err != nil {
		return err
	}
	for _, name := range names {
		if err := linkOrCopy(filepath.Join(prefix, "bin", name), filepath.Join(dir, name)); err != nil {
			return err
		}
	}
	return nil
}

// compileUpstream fills dir with the programs of another version of a component. It builds them
// in a temporary module; Go's checksum database vouches for the sources.
func (b *builder) compileUpstream(ctx context.Context, c component, version, dir string) (err error) {
	if c.dir, err = os.MkdirTemp("", "hactl-lab-module-"); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(c.dir)) }()
	file, err := c.goOutput(ctx, "list", "-m", "-f", "{{.GoMod}}", c.pin+"@"+version)
	if err != nil {
		return err
	}
	upstream, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	if err := os.WriteFile(filepath.Join(c.dir, "go.mod"), []byte(wrapperModule(c.pin, version, string(upstream))), 0o644); err != nil {
		return err
	}
	done := b.log.during("download the modules of "+c.name, nil)
	_, err = c.goOutput(ctx, append([]string{"list", "-mod=mod", "-deps", "-tags", c.tags}, sortedKeys(c.programs)...)...)
	done()
	if err != nil {
		return err
	}
	return c.alone(ctx).compile(ctx, b.log, dir)
}

// wrapperModule returns a go.mod that requires one version of a module, whose own go.mod is upstream.
// Kubernetes v1.N.P publishes the modules of its staging directory as v0.N.P.
func wrapperModule(module, version, upstream string) string {
	text := fmt.Sprintf("module hactl.lab/upstream\nrequire %s %s\n", module, version)
	for line := range strings.Lines(upstream) {
		if strings.HasPrefix(line, "go ") {
			text += line
		} else if _, staged, ok := strings.Cut(strings.TrimSpace(line), "=> ./staging/src/"); ok {
			text += fmt.Sprintf("replace %s => %s v0%s\n", staged, staged, strings.TrimPrefix(version, "v1"))
		}
	}
	return text
}

// goOutput returns what a go command prints in the component's module.
func (c component) goOutput(ctx context.Context, args ...string) (string, error) {
	out, err := c.goCommand(ctx, append([]string{"go"}, args...)...).Output()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		err = fmt.Errorf("go %s: %w\n%s", args[0], err, lastLines(string(exit.Stderr), 20))
	}
	return strings.TrimSpace(string(out)), err
}
