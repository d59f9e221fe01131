//go:build linux

package build

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"sync"

	"golang.org/x/sync/errgroup"
)

// binaries maps the name of each program to its file.
type binaries map[string]binary

type binary struct {
	path string
	key  string // changes with the program
}

func (b binaries) path(name string) string { return b[name].path }

// key returns a hash that changes with any of the named programs.
func (b binaries) key(names ...string) string {
	var parts []string
	for _, name := range names {
		parts = append(parts, name, b[name].key)
	}
	return digest(parts...)
}

// binaries builds the programs that are neither provided nor in the cache.
func (b *builder) binaries(ctx context.Context) (binaries, error) {
	current, err := b.currentBinaries(ctx)
	if err == nil {
		b.others, err = b.releases(ctx)
	}
	return current, err
}

func (b *builder) currentBinaries(ctx context.Context) (binaries, error) {
	components := b.components()
	group, ctx := errgroup.WithContext(ctx)
	for i := range components {
		components[i].packages = sync.OnceValues(func() (map[string]bool, error) { return components[i].list(ctx) })
	}
	// Downloads are limited by the network. Kubernetes takes longer than all others
	// together; half as many compilers for those use the time when it only links.
	group.Go(func() error { b.download(ctx, components); return nil })
	all := make(binaries)
	var mu sync.Mutex
	for _, lane := range lanes(components) {
		group.Go(func() error {
			for _, c := range lane {
				dir, key, err := b.programs(ctx, c)
				if err != nil {
					return err
				}
				mu.Lock()
				for _, name := range c.names() {
					all[name] = binary{path: filepath.Join(dir, name), key: key}
				}
				mu.Unlock()
			}
			return nil
		})
	}
	return all, group.Wait()
}

// lanes returns the components that are built at the same time as the others, and
// limits how many compilers run for each.
func lanes(components []component) [][]component {
	var all [2][]component
	for _, c := range components {
		lane := 0
		c.jobs = runtime.NumCPU()
		if filepath.Base(c.dir) != "kubernetes" {
			lane, c.jobs = 1, (c.jobs+1)/2
		}
		all[lane] = append(all[lane], c)
	}
	return all[:]
}

// download fetches the modules of the components that must be built, in their order.
// An error is reported when the component is compiled.
func (b *builder) download(ctx context.Context, components []component) {
	for _, c := range components {
		if ctx.Err() == nil && !b.built(c) {
			_, _ = c.packages()
		}
	}
}

// built reports whether the component's programs are provided or in the cache.
func (b *builder) built(c component) bool {
	if _, provided := b.readyKey(c.names()); provided {
		return true
	}
	key, err := c.key(b)
	return err == nil && b.cache.has(c.name, key)
}

// programs returns the directory of one component's programs.
func (b *builder) programs(ctx context.Context, c component) (dir, key string, err error) {
	if key, ok := b.readyKey(c.names()); ok {
		return b.ready, key, nil
	}
	if key, err = c.key(b); err != nil {
		return "", "", err
	}
	dir, err = b.cache.ensure(ctx, c.name, key, func(ctx context.Context, dir string) error {
		return c.compile(ctx, b.log, dir)
	})
	return dir, key, err
}

// readyKey reports whether the directory of provided binaries has all of names, and
// returns a key that changes with them.
func (b *builder) readyKey(names []string) (key string, ok bool) {
	if b.ready == "" {
		return "", false
	}
	parts := []string{b.ready}
	for _, name := range names {
		info, err := os.Stat(filepath.Join(b.ready, name))
		if err != nil {
			return "", false
		}
		parts = append(parts, name, fmt.Sprint(info.Size(), info.ModTime().UnixNano()))
	}
	return digest(parts...), true
}
