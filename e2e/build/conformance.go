//go:build linux

package build

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"strings"
)

const agnhostPackage = "k8s.io/kubernetes/test/images/agnhost"

// Conformance has the files for Kubernetes' own tests of SIG Network.
type Conformance struct {
	Suite  string // e2e.test
	Ginkgo string // runs Suite in several processes
	Images string // an archive for "ctr images import"
}

// EnsureConformance builds what is missing of them. Their module has the versions of the
// lab's Kubernetes, so that both share compiled packages.
func EnsureConformance(ctx context.Context, o Options) (Conformance, error) {
	b, err := newBuilder(ctx, o)
	if err != nil {
		return Conformance{}, err
	}
	c := component{
		name: "conformance", dir: filepath.Join(b.module, "e2e", "components", "conformance"), pin: "k8s.io/kubernetes",
		programs: map[string]string{
			"./suite":                          "e2e.test",
			"github.com/onsi/ginkgo/v2/ginkgo": "ginkgo",
			agnhostPackage:                     "agnhost",
		},
		ldflags: kubernetesFlags,
	}
	programs, err := b.buildAlone(ctx, c)
	if err != nil {
		return Conformance{}, err
	}
	images, err := b.testImages(ctx, c, programs)
	return Conformance{Suite: filepath.Join(programs, "e2e.test"), Ginkgo: filepath.Join(programs, "ginkgo"), Images: images}, err
}

// testToolsScript unpacks the programs that the tests run in their pods.
const testToolsScript = `set -eu
cp -a "$ROOT" root
cp /etc/resolv.conf root/etc/resolv.conf
chroot root apt-get -q update
chroot root apt-get -q install -y --download-only --no-install-recommends bind9-dnsutils netcat-openbsd busybox-static
for deb in root/var/cache/apt/archives/*.deb; do
	dpkg-deb --fsys-tarfile "$deb" | tar -C root -x --keep-directory-symlink
done
chroot root busybox --list >applets`

// testTools are those that BusyBox lacks, or has with other flags, by their paths in Debian.
// BusyBox's shell would prefer its own.
var testTools = map[string]string{
	"sh": "usr/bin/bash", "bash": "usr/bin/bash", "curl": "usr/bin/curl", "dig": "usr/bin/dig", "getent": "usr/bin/getent",
	"nc": "usr/bin/nc.openbsd", "nslookup": "usr/bin/nslookup", "ss": "usr/bin/ss",
}

// testImageLayers are the images that the lab has, by the last part of their names. Upstream,
// glibc-dns-testing is Debian with dig, and agnhost is based on Alpine.
var testImageLayers = map[string]image{
	"busybox":           {layers: []string{"busybox"}},
	"glibc-dns-testing": {layers: []string{"busybox", "tools"}},
	"agnhost": {
		layers:     []string{"busybox", "tools", "agnhost"},
		entrypoint: []string{"sh", "-c", `exec /agnhost "${@:-pause}"`, "sh"},
	},
}

// testImages returns an archive of images under the names that the suite asks for.
func (b *builder) testImages(ctx context.Context, c component, programs string) (string, error) {
	debian, err := b.root(ctx)
	if err != nil {
		return "", err
	}
	tools, err := b.script(ctx, "testtools", testToolsScript, "ROOT="+filepath.Join(debian, "root"))
	if err != nil {
		return "", err
	}
	const archive = "images.tar"
	key := digest(programs, tools, fmt.Sprint(testTools, testImageLayers))
	dir, err := b.cache.ensure(ctx, "testimages", key, func(ctx context.Context, dir string) error {
		defer b.log.during("assemble the images of the conformance tests", nil)()
		names, err := exec.CommandContext(ctx, filepath.Join(programs, "e2e.test"), "--list-images").Output()
		if err != nil {
			return fmt.Errorf("e2e.test --list-images: %w", err)
		}
		var images []image
		for _, name := range strings.Fields(string(names)) {
			repository, _, _ := strings.Cut(path.Base(name), ":")
			if img, ok := testImageLayers[repository]; ok && strings.HasPrefix(name, registry) {
				img.name = name
				images = append(images, img)
			}
		}
		layers, err := toolLayers(ctx, tools)
		if err != nil {
			return err
		}
		if layers["agnhost"], err = agnhostLayer(ctx, c, programs); err != nil {
			return err
		}
		return writeArchive(filepath.Join(dir, archive), dir, b.arch, layers, images)
	})
	return filepath.Join(dir, archive), err
}

// agnhostLayer has the program, and the certificate that its command porter serves.
func agnhostLayer(ctx context.Context, c component, programs string) (layer, error) {
	source, err := c.goOutput(ctx, "list", "-f", "{{.Dir}}", agnhostPackage)
	porter := filepath.Join(strings.TrimSpace(source), "porter")
	return layer{files: map[string]string{
		"agnhost":       filepath.Join(programs, "agnhost"),
		"localhost.crt": filepath.Join(porter, "localhost.crt"),
		"localhost.key": filepath.Join(porter, "localhost.key"),
	}}, err
}

// toolLayers returns the layers busybox and tools, from the results of testToolsScript in dir.
func toolLayers(ctx context.Context, dir string) (map[string]layer, error) {
	root := filepath.Join(dir, "root")
	applets, err := os.ReadFile(filepath.Join(dir, "applets"))
	if err != nil {
		return nil, err
	}
	busybox := layer{
		files: map[string]string{"usr/bin/busybox": filepath.Join(root, "usr/bin/busybox")},
		links: map[string]string{"bin": "usr/bin", "lib": "usr/lib", "lib64": "usr/lib64"},
		dirs:  map[string]os.FileMode{"tmp": 0o777 | 0o1000},
	}
	for _, applet := range strings.Fields(string(applets)) {
		if applet != "busybox" {
			busybox.links["usr/bin/"+applet] = "busybox"
		}
	}
	tools := layer{files: make(map[string]string)}
	var programs []string
	for name, file := range testTools {
		tools.files["usr/bin/"+name] = filepath.Join(root, file)
		programs = append(programs, file)
	}
	libraries, err := sharedLibraries(ctx, root, programs)
	if err != nil {
		return nil, err
	}
	for _, file := range append(libraries, "etc/nsswitch.conf", "etc/passwd", "etc/group") {
		if err := tools.addFrom(root, file); err != nil {
			return nil, err
		}
	}
	return map[string]layer{"busybox": busybox, "tools": tools}, nil
}
