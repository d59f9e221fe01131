//go:build linux

package build

import (
	"context"
	"io/fs"
	"os"
	"path/filepath"
)

// ApplicationsImage has Debian's PostgreSQL, Patroni and nginx.
const ApplicationsImage = "hactl.lab/applications:1"

var applicationPackages = []string{"postgresql", "patroni", "python3-kubernetes"}

const copyingTree = onOverlay + `umount merged/proc
cd merged
rm -rf dev/* etc/apt etc/ssh var/lib/apt var/lib/dpkg var/lib/postgresql/* var/cache usr/share/doc usr/share/man usr/share/locale \
	usr/share/i18n usr/lib/*/libLLVM* usr/lib/*/libz3* usr/lib/postgresql/*/lib/llvmjit* usr/lib/postgresql/*/lib/bitcode \
	usr/lib/systemd usr/lib/*/perl usr/share/perl usr/lib/python3/dist-packages/kubernetes
cd ..
cp -a merged tree
umount merged
rm -rf upper work merged`

// Applications returns an archive with ApplicationsImage, for "ctr images import".
func Applications(ctx context.Context, o Options) (string, error) {
	b, err := newBuilder(ctx, o)
	if err != nil {
		return "", err
	}
	root, err := b.root(ctx)
	if err != nil {
		return "", err
	}
	key := digest(append([]string{root, copyingTree}, applicationPackages...)...)
	dir, err := b.cache.ensure(ctx, "applications", key, func(ctx context.Context, dir string) error {
		done := b.log.during("assemble the image of the applications", nil)
		defer done()
		err := runOnOverlay(ctx, dir, root, copyingTree, applicationPackages)
		if err != nil {
			return err
		}
		tree := filepath.Join(dir, "tree")
		defer os.RemoveAll(tree)
		debian, err := layerOfTree(tree)
		if err != nil {
			return err
		}
		images := []image{{name: ApplicationsImage, layers: []string{"debian"}}}
		return writeArchive(filepath.Join(dir, "images.tar"), dir, b.arch, map[string]layer{"debian": debian}, images)
	})
	return filepath.Join(dir, "images.tar"), err
}

func layerOfTree(tree string) (layer, error) {
	l := layer{files: map[string]string{}, links: map[string]string{}, dirs: map[string]os.FileMode{}}
	err := fs.WalkDir(os.DirFS(tree), ".", func(name string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil, name == ".":
		case entry.IsDir():
			l.dirs[name] = 0o755
		case entry.Type() == fs.ModeSymlink:
			l.links[name], err = os.Readlink(filepath.Join(tree, name))
		case entry.Type().IsRegular():
			l.files[name] = filepath.Join(tree, name)
		}
		return err
	})
	l.dirs["tmp"] = 0o777 | 0o1000
	return l, err
}
