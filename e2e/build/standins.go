//go:build linux

package build

import (
	"context"
	_ "embed"
	"fmt"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
)

//go:embed scripts/testtools.sh
var testToolsScript string

// standIns are the lab's substitutes for the images of the conformance tests, by the last part of their names.
// Upstream, most are based on Alpine.
var standIns = map[string]image{
	"busybox":           {layers: []string{"busybox", "bash"}, command: []string{"sh"}},
	"glibc-dns-testing": {layers: []string{"busybox", "tools"}},
	"nginx":             {layers: []string{"busybox", "nginx"}, command: []string{"nginx"}},
	"nonewprivs":        {layers: []string{"busybox", "nnp"}, command: []string{"nnp"}},
	"sample-apiserver":  {layers: []string{"busybox", "sample-apiserver"}, entrypoint: []string{"/sample-apiserver"}},
	"agnhost":           agnhostImage("pause"),
	"kitten":            agnhostImage("test-webserver", "kitten"),
	"nautilus":          agnhostImage("test-webserver", "nautilus"),
}

func agnhostImage(command string, moreLayers ...string) image {
	return image{
		layers:     append([]string{"busybox", "tools", "agnhost"}, moreLayers...),
		entrypoint: []string{"/agnhost"},
		command:    []string{command},
	}
}

// debianPrograms has the layers that consist of Debian's programs, by their paths in the image and in Debian.
var debianPrograms = map[string]map[string]string{
	// BusyBox's shell drops variables such as data-1, but one test expects its messages from /bin/sh.
	"bash": {"usr/local/bin/sh": "usr/bin/bash"},
	// BusyBox lacks these, or has them with other flags. Its shell would prefer its own.
	"tools": {
		"usr/bin/sh":       "usr/bin/bash",
		"usr/bin/bash":     "usr/bin/bash",
		"usr/bin/curl":     "usr/bin/curl",
		"usr/bin/dig":      "usr/bin/dig",
		"usr/bin/getent":   "usr/bin/getent",
		"usr/bin/nc":       "usr/bin/nc.openbsd",
		"usr/bin/nslookup": "usr/bin/nslookup",
		"usr/bin/ss":       "usr/bin/ss",
	},
	"nginx": {"usr/sbin/nginx": "usr/sbin/nginx"},
}

// standInParts are the directories from which the stand-ins are assembled.
type standInParts struct {
	programs string // built from Kubernetes' source
	sources  string // its directory test/images
	tools    string // the results of testToolsScript
}

const standInArchive = "images.tar"

// standInStorage returns a copy of the registry's storage base, with the stand-ins for those names that have one.
// It also holds them as standInArchive.
func (b *builder) standInStorage(ctx context.Context, names []string, parts standInParts, base string) (string, error) {
	debian, err := b.root(ctx)
	if err != nil {
		return "", err
	}
	parts.tools, err = b.script(ctx, "testtools", testToolsScript, "ROOT="+filepath.Join(debian, "root"))
	if err != nil {
		return "", err
	}
	layers, err := parts.layers(ctx)
	if err != nil {
		return "", err
	}
	var images []image
	for _, name := range slices.Sorted(slices.Values(names)) {
		repository, _, _ := strings.Cut(path.Base(name), ":")
		if img, ok := standIns[repository]; ok && strings.HasPrefix(name, registry) {
			img.name = name
			images = append(images, img)
		}
	}
	return b.cache.ensure(ctx, "testimages", digest(base, standInArchive, fmt.Sprint(layers, images)), func(ctx context.Context, dir string) error {
		defer b.log.during("assemble the images of the conformance tests", nil)()
		if err := output(ctx, nil, "cp", "-a", "--reflink=auto", filepath.Join(base, "docker"), dir); err != nil {
			return err
		}
		if err := writeArchive(filepath.Join(dir, standInArchive), dir, b.arch, layers, images); err != nil {
			return err
		}
		return fillRegistry(dir, b.arch, layers, images)
	})
}

func (p standInParts) layers(ctx context.Context) (map[string]layer, error) {
	program := func(name string) string { return filepath.Join(p.programs, name) }
	source := func(name string) string { return filepath.Join(p.sources, name) }
	tool := func(name string) string { return filepath.Join(p.tools, name) }
	busybox, err := p.busyboxLayer()
	if err != nil {
		return nil, err
	}
	layers := map[string]layer{
		"busybox": busybox,
		"agnhost": {
			files: map[string]string{
				"agnhost":       program("agnhost"),
				"localhost.crt": source("agnhost/porter/localhost.crt"),
				"localhost.key": source("agnhost/porter/localhost.key"),
				"etc/passwd":    tool("agnhost-passwd"),
				"etc/group":     tool("agnhost-group"),
			},
			links: map[string]string{"agnhost-2": "agnhost"},
			dirs:  map[string]os.FileMode{"uploads": 0o755},
		},
		"kitten": {files: map[string]string{
			"data.json":      source("kitten/html/data.json"),
			"kitten.jpg":     source("kitten/html/kitten.jpg"),
			"etc/os-release": tool("kitten-os-release"),
		}},
		"nautilus": {files: map[string]string{
			"data.json":    source("nautilus/html/data.json"),
			"nautilus.jpg": source("nautilus/html/nautilus.jpg"),
		}},
		"nnp":              {files: map[string]string{"usr/local/bin/nnp": program("nnp")}, setuid: []string{"usr/local/bin/nnp"}},
		"sample-apiserver": {files: map[string]string{"sample-apiserver": program("sample-apiserver")}},
	}
	for name, programs := range debianPrograms {
		if layers[name], err = debianLayer(ctx, tool("root"), programs); err != nil {
			return nil, err
		}
	}
	nginx := layers["nginx"]
	nginx.files["etc/nginx/nginx.conf"] = tool("nginx.conf")
	nginx.files["usr/share/nginx/html/index.html"] = tool("root/usr/share/nginx/html/index.html")
	nginx.dirs = map[string]os.FileMode{"var/lib/nginx": 0o755}
	layers["nginx"] = nginx
	return layers, nil
}

func (p standInParts) busyboxLayer() (layer, error) {
	applets, err := os.ReadFile(filepath.Join(p.tools, "applets"))
	if err != nil {
		return layer{}, err
	}
	l := layer{
		files: map[string]string{
			"usr/bin/busybox": filepath.Join(p.tools, "root/usr/bin/busybox"),
			"etc/passwd":      filepath.Join(p.tools, "passwd"),
			"etc/group":       filepath.Join(p.tools, "group"),
		},
		links: map[string]string{"bin": "usr/bin", "lib": "usr/lib", "lib64": "usr/lib64"},
		dirs:  map[string]os.FileMode{"tmp": 0o777 | 0o1000},
	}
	for _, applet := range strings.Fields(string(applets)) {
		if applet != "busybox" {
			l.links["usr/bin/"+applet] = "busybox"
		}
	}
	return l, nil
}

// debianLayer has programs of the Debian in root, with their libraries.
func debianLayer(ctx context.Context, root string, programs map[string]string) (layer, error) {
	l := layer{files: make(map[string]string)}
	for name, file := range programs {
		l.files[name] = filepath.Join(root, file)
	}
	libraries, err := sharedLibraries(ctx, root, slices.Collect(maps.Values(programs)))
	if err != nil {
		return layer{}, err
	}
	for _, file := range append(libraries, "etc/nsswitch.conf") {
		if err := l.addFrom(root, file); err != nil {
			return layer{}, err
		}
	}
	return l, nil
}
