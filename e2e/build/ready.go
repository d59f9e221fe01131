//go:build linux

package build

import (
	"context"
	"errors"
	"maps"
	"os/exec"
	"path/filepath"
	"sync"
)

// source is one way to get the programs of the nodes.
type source struct {
	// what and takes complete sentences for people.
	what, takes string
	cached      bool
	available   func(context.Context) error
	// programs also sets the versions of the builder.
	programs func(context.Context) (binaries, error)
}

// readyBuilder prefers programs that others have built.
type readyBuilder struct {
	*builder
	// hactl waits until that is built, and returns its path.
	hactl func() (string, error)
	// debian waits for the entry with the root file system.
	debian func() (string, error)
}

// EnsureReady is Ensure for a first look, not for tests: it takes the quickest source of programs that
// this machine reaches, even if its Kubernetes is older. The nodes also get crictl, and only the etcd
// that hactl takes. Hactl returns the path of that program once it is built.
func EnsureReady(ctx context.Context, o Options, hactl func() (string, error)) (*Artifacts, error) {
	plain, err := newBuilder(ctx, o)
	if err != nil {
		return nil, err
	}
	b := readyBuilder{plain, hactl, sync.OnceValues(func() (string, error) { return plain.root(ctx) })}
	b.versions.Etcd = NewestEtcd(b.versions.Etcd)
	go func() { _, _ = b.debian() }() // the next call gets its error
	bins, err := b.firstThatWorks(ctx, b.official(), b.fromPackages(), b.fromSource())
	root, noRoot := b.debian()
	if err := errors.Join(err, noRoot); err != nil {
		return nil, err
	}
	for _, name := range []string{"tools", "keeper"} {
		if err := b.addComponent(ctx, bins, b.component(name).alone(ctx)); err != nil {
			return nil, err
		}
	}
	return b.assemble(ctx, root, bins)
}

// firstThatWorks takes a source that is in the cache, or else the first one that delivers.
func (b readyBuilder) firstThatWorks(ctx context.Context, sources ...source) (bins binaries, err error) {
	for _, s := range sources {
		if s.cached {
			b.log.printf("The nodes run %s, which are in the cache %s.", s.what, b.cache.dir)
			return s.programs(ctx)
		}
	}
	for _, s := range sources {
		if err = s.available(ctx); err == nil {
			b.log.printf("The nodes will run %s. Getting them takes %s; later runs use the cache %s.", s.what, s.takes, b.cache.dir)
			bins, err = s.programs(ctx)
		}
		if err == nil || ctx.Err() != nil {
			break
		}
		b.log.printf("Cannot get %s: %v", s.what, err)
	}
	return bins, err
}

// add makes the named files of a cache entry known.
func (b binaries) add(dir string, names ...string) {
	for _, name := range names {
		b[name] = binary{path: filepath.Join(dir, name), key: filepath.Base(dir)}
	}
}

func (b *builder) addComponent(ctx context.Context, bins binaries, c component) error {
	dir, _, err := b.programs(ctx, c)
	bins.add(dir, c.names()...)
	return err
}

func (b readyBuilder) fromSource() source {
	return source{
		what:      "programs of Kubernetes " + b.versions.Kubernetes + " that are built from source",
		takes:     "about 20 minutes on two cores",
		cached:    b.built(b.component("kubernetes")),
		available: func(context.Context) error { return nil },
		programs: func(ctx context.Context) (binaries, error) {
			if _, err := b.hactl(); err != nil {
				return nil, err
			}
			bins, err := b.currentBinaries(ctx)
			if err != nil {
				return nil, err
			}
			etcd, err := b.etcdServer(ctx, b.versions.Etcd)
			bins.add(etcd, "etcd")
			return bins, errors.Join(err, b.addComponent(ctx, bins, b.nodeTools(ctx)))
		},
	}
}

// packagedKubernetes is the latest release that conda-forge has.
const packagedKubernetes = "v1.34.3"

func (b readyBuilder) fromPackages() source {
	return source{
		what:   "conda-forge's programs of Kubernetes " + packagedKubernetes + " and Debian's of containerd",
		takes:  "about 6 minutes on two cores, because hactl, etcd, CoreDNS and crictl are compiled",
		cached: b.cache.has("conda-kubernetes", digest(packagedKubernetes, b.arch)),
		available: func(context.Context) error {
			_, err := exec.LookPath("micromamba")
			return err
		},
		programs: b.packagedPrograms,
	}
}

func (b readyBuilder) packagedPrograms(ctx context.Context) (binaries, error) {
	fromConda := append([]string{"kubectl"}, releasePrograms...)
	conda, err := b.cache.ensure(ctx, "conda-kubernetes", digest(packagedKubernetes, b.arch), func(ctx context.Context, dir string) error {
		return b.installPackaged(ctx, packagedKubernetes, dir, fromConda)
	})
	if err != nil {
		return nil, err
	}
	bins := binaries{}
	bins.add(conda, fromConda...)
	tags, err := kubeadmTags(ctx, conda, packagedKubernetes)
	if err != nil {
		return nil, err
	}
	tags.Etcd = NewestEtcd(tags.Etcd)
	var runtime binaries
	var noRuntime error
	var download sync.WaitGroup
	download.Go(func() { runtime, noRuntime = b.debianRuntime(ctx) })
	err = b.compileUnpackaged(ctx, bins, tags.Etcd)
	download.Wait()
	maps.Copy(bins, runtime)
	if err := errors.Join(err, noRuntime); err != nil {
		return nil, err
	}
	b.versions, b.distributed = tags, true
	return bins, nil
}

// debianRuntime returns containerd and the CNI plugins.
func (b readyBuilder) debianRuntime(ctx context.Context) (binaries, error) {
	root, err := b.debian()
	if err != nil {
		return nil, err
	}
	dir, err := b.debianFiles(ctx, root, "containerd", "containernetworking-plugins")
	bins := binaries{}
	for folder, c := range map[string]string{"usr/bin": "containerd", "usr/lib/cni": "cni"} {
		for _, name := range b.component(c).names() {
			bins[name] = binary{path: filepath.Join(dir, folder, name), key: filepath.Base(dir)}
		}
	}
	return bins, err
}

// compileUnpackaged adds the programs of which no package is recent enough. CoreDNS and crictl share
// most of their compiled packages with hactl, so they come after it.
func (b readyBuilder) compileUnpackaged(ctx context.Context, bins binaries, etcdTag string) error {
	c := b.component("coredns")
	c.name, c.programs = "coredns-crictl", map[string]string{"./dns": "coredns", "sigs.k8s.io/cri-tools/cmd/crictl": "crictl"}
	c = c.alone(ctx)
	b.download(ctx, []component{c})
	if _, err := b.hactl(); err != nil {
		return err
	}
	// Side by side, one build uses the processor that the other leaves idle while it links.
	var etcd string
	var noEtcd error
	var build sync.WaitGroup
	build.Go(func() { etcd, noEtcd = b.etcdServer(ctx, etcdTag) })
	err := b.addComponent(ctx, bins, c)
	build.Wait()
	bins.add(etcd, "etcd")
	return errors.Join(err, noEtcd)
}
