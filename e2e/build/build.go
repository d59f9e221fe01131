//go:build linux

package build

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
)

// Options configures a build. The zero value selects the defaults.
type Options struct {
	Cache    string    // "" is $HACTL_LAB_CACHE, else hactl-lab in the user's cache directory
	Binaries string    // a directory of ready binaries; "" is $LAB_BINARIES, else none
	Progress io.Writer // nil prints nothing
	From     Release   // that the nodes run
	// To is the last release that the nodes can be upgraded to: they have the images and
	// programs of each minor version on the way. "" is none, but Current for PatchBefore
	// and MinorBefore.
	To Release
	// Debian is the release of bare nodes, 12 or 13; 0 is that of all other nodes.
	Debian int
}

// Artifacts are the results of a build that nodes use. Every path is a directory or
// file in the cache: it may be read, hard-linked, or used as the lower layer of an
// overlay, but never be written.
type Artifacts struct {
	Root       string   // Debian root file system
	NodeLayer  string   // overlay on Root on every node: binaries, units, settings
	Containerd string   // a /var/lib/containerd with every image imported
	Keeper     string   // the program that holds a lab's namespaces
	Versions   Versions // that the nodes run
	Next       Versions // to which they can be upgraded, if that is another one
	Mirror     Mirror   // only for bare nodes
}

// Versions are the releases that the lab's nodes run, written as in image tags.
type Versions struct {
	Kubernetes string // such as v1.37.1
	Etcd       string // such as 3.7.0-0
	CoreDNS    string // such as v1.14.6
	Pause      string // such as 3.10.2
}

// EchoImage is the workload for tests, see e2e/tools/echo.
const EchoImage = "hactl.lab/echo:1"

// Ensure returns the artifacts and builds those that are missing. Several processes
// may call it at once: one builds, the others wait for it.
func Ensure(ctx context.Context, o Options) (*Artifacts, error) {
	b, err := newBuilder(ctx, o)
	if err != nil {
		return nil, err
	}
	b.announce()
	var (
		root    string
		rootErr error
		rootWG  sync.WaitGroup
	)
	// debootstrap is limited by the network and the disk, compilers by the
	// processor: together they take little longer than the slower one.
	rootWG.Go(func() { root, rootErr = b.root(ctx) })
	bins, err := b.binaries(ctx)
	rootWG.Wait()
	if err := errors.Join(err, rootErr); err != nil {
		return nil, err
	}
	return b.assemble(ctx, root, bins)
}

// assemble makes the files and images of the nodes from their programs.
func (b *builder) assemble(ctx context.Context, root string, bins binaries) (*Artifacts, error) {
	layer, err := b.nodeLayer(ctx, bins)
	if err != nil {
		return nil, err
	}
	template, err := b.template(ctx, root, bins)
	if err != nil {
		return nil, err
	}
	a := &Artifacts{
		Root:       filepath.Join(root, "root"),
		NodeLayer:  layer,
		Containerd: template,
		Keeper:     bins.path("keeper"),
		Versions:   b.versions,
	}
	if all := b.others.kubernetes; len(all) > 0 {
		a.Versions = all[0].Versions
		if len(all) > 1 {
			a.Next = all[len(all)-1].Versions
		}
	}
	return a, nil
}

// builder has what every build action needs.
type builder struct {
	cache    cache
	log      *reporter
	module   string // directory of hactl's go.mod
	ready    string // directory of ready binaries, or ""
	goVer    string
	arch     string
	versions Versions
	suite    string // of bare nodes, such as trixie
	from     Release
	path     []string   // see upgradePath
	others   releaseSet // set by binaries
	// distributed says that Kubernetes and containerd are a distribution's: they need glibc, and containerd is 1.x.
	distributed bool
}

func newBuilder(ctx context.Context, o Options) (*builder, error) {
	log := newReporter(o.Progress)
	if err := prepareHost(ctx, log); err != nil {
		return nil, err
	}
	dir, err := cacheDir(o.Cache)
	if err != nil {
		return nil, err
	}
	env, err := goEnv(ctx)
	if err != nil {
		return nil, err
	}
	b := &builder{
		cache:  cache{dir: dir, log: log},
		log:    log,
		module: filepath.Dir(env["GOMOD"]),
		ready:  o.Binaries,
		goVer:  env["GOVERSION"],
		arch:   env["GOARCH"],
	}
	if b.ready == "" {
		b.ready = os.Getenv("LAB_BINARIES")
	}
	if b.versions, err = pinnedVersions(b.components()); err != nil {
		return nil, err
	}
	if b.suite, err = suiteOf(o.Debian); err != nil {
		return nil, err
	}
	b.from = o.From
	b.path, err = upgradePath(o.From, o.To, b.versions.Kubernetes)
	return b, err
}

// goEnv returns settings of the go command and of the lab's module.
func goEnv(ctx context.Context) (map[string]string, error) {
	names := []string{"GOMOD", "GOVERSION", "GOARCH"}
	out, err := exec.CommandContext(ctx, "go", append([]string{"env"}, names...)...).Output()
	if err != nil {
		return nil, fmt.Errorf("go env: %w", err)
	}
	lines := strings.Split(strings.TrimRight(string(out), "\n"), "\n")
	if len(lines) != len(names) {
		return nil, fmt.Errorf("go env: %d lines, want %d", len(lines), len(names))
	}
	env := make(map[string]string)
	for i, name := range names {
		env[name] = lines[i]
	}
	sources := filepath.Join(filepath.Dir(env["GOMOD"]), "e2e", "components")
	if info, err := os.Stat(sources); err != nil || !info.IsDir() {
		return nil, errors.New("the lab builds from hactl's sources: run this inside the hactl repository")
	}
	return env, nil
}

// CacheDir returns the default of Options.Cache.
func CacheDir() (string, error) { return cacheDir("") }

func cacheDir(dir string) (string, error) {
	if dir == "" {
		dir = os.Getenv("HACTL_LAB_CACHE")
	}
	if dir == "" {
		user, err := os.UserCacheDir()
		if err != nil {
			return "", fmt.Errorf("no cache directory: %w; set HACTL_LAB_CACHE", err)
		}
		dir = filepath.Join(user, "hactl-lab")
	}
	return filepath.Abs(dir)
}
