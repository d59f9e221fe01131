//go:build linux

package build

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// The releases that a mirror with more software has besides the usual ones.
const (
	OtherContainerd = "v2.3.8"
	OtherRunc       = "v1.4.1"
	OtherCNIPlugins = "v1.9.0"
	// OtherFlannel is only another tag of the usual program.
	OtherFlannel = "v0.28.10"
	// BrokenContainerd and BrokenRunc print their versions, and fail at everything else.
	BrokenContainerd = "v2.3.99"
	BrokenRunc       = "v1.5.99"
)

//go:embed scripts/software.sh
var softwareScript string

//go:embed scripts/flannel-cni.sh
var flannelPlugin []byte

// Software has the files for tests of charts, registries and updates.
type Software struct {
	// Files are those of Mirror, with helm, the other releases, and the chart repository charts/.
	Files string
	// Helm is the program, and Seccomp the library that OtherRunc needs.
	Helm, Seccomp string
	// Images is the storage of a registry with those of the charts, and OtherFlannel.
	Images string
}

// EnsureSoftware builds what is missing of it. earlierHelm and OtherRunc are conda-forge's, so it needs micromamba.
func EnsureSoftware(ctx context.Context, o Options) (s Software, _ error) {
	a, err := EnsureBare(ctx, o)
	if err != nil {
		return s, err
	}
	b, err := newBuilder(ctx, o)
	if err != nil {
		return s, err
	}
	packaged, err := b.packaged(ctx)
	if err != nil {
		return s, err
	}
	helm, err := b.helm(ctx)
	if err != nil {
		return s, err
	}
	variables := []string{
		"ARCH=" + b.arch, "FILES=" + a.Mirror.Files, "PACKAGED=" + packaged, "RUNC_VERSION=" + OtherRunc,
		"HELM=" + helm, "HELM_VERSION=" + helmVersion, "EARLIER_HELM_VERSION=" + earlierHelm,
		"BROKEN_CONTAINERD=" + BrokenContainerd, "BROKEN_RUNC=" + BrokenRunc,
	}
	for _, other := range [][2]string{{"containerd", OtherContainerd}, {"cni", OtherCNIPlugins}} {
		dir, err := b.otherRelease(ctx, b.component(other[0]), other[1])
		if err != nil {
			return s, err
		}
		name := strings.ToUpper(other[0])
		variables = append(variables, name+"="+dir, name+"_VERSION="+other[1])
	}
	metrics := component{dir: filepath.Join(b.module, "e2e", "components", "metrics"), pin: metricsModule}
	for i, c := range []component{b.nodeTools(ctx), metrics} {
		if _, err := c.goOutput(ctx, "mod", "download", c.pin); err != nil { // until then, it has no directory
			return s, err
		}
		dir, err := c.goOutput(ctx, "list", "-m", "-f", "{{.Dir}}", c.pin)
		if err != nil {
			return s, err
		}
		variables = append(variables, []string{"FLANNEL=", "METRICS="}[i]+dir)
	}
	s.Helm, s.Seccomp = filepath.Join(helm, "helm"), filepath.Join(packaged, "libseccomp.so.2")
	if s.Images, err = b.chartImages(ctx, o, a.Mirror); err != nil {
		return s, err
	}
	s.Files, err = b.script(ctx, "software", softwareScript, variables...)
	return s, err
}

// Helm returns the path of the program, without building the rest of Software.
func Helm(ctx context.Context, o Options) (string, error) {
	b, err := newBuilder(ctx, o)
	if err != nil {
		return "", err
	}
	dir, err := b.helm(ctx)
	return filepath.Join(dir, "helm"), err
}

// packaged returns the directory with the programs from conda-forge.
func (b *builder) packaged(ctx context.Context) (string, error) {
	return b.cache.ensure(ctx, "packaged", digest(earlierHelm, OtherRunc, b.arch), b.installHelmAndRunc)
}

func (b *builder) installHelmAndRunc(ctx context.Context, dir string) (err error) {
	defer b.log.during("download helm and runc", nil)()
	prefix := filepath.Join(dir, "env")
	defer func() { err = errors.Join(err, os.RemoveAll(prefix)) }()
	err = output(ctx, nil, "micromamba", "create", "--quiet", "--yes", "--no-deps", "--prefix", prefix, "--override-channels", "--channel", "conda-forge",
		"kubernetes-helm=="+earlierHelm[1:], "runc=="+OtherRunc[1:], "libseccomp>=2.6")
	if err != nil {
		return err
	}
	return output(ctx, nil, "cp", "-L", prefix+"/bin/helm", prefix+"/bin/runc", prefix+"/lib/libseccomp.so.2", dir)
}

// otherRelease returns the directory with the programs of another version of a component.
func (b *builder) otherRelease(ctx context.Context, c component, version string) (string, error) {
	c.name += "-" + version
	return b.cache.ensure(ctx, c.name, b.arch, func(ctx context.Context, dir string) error {
		return b.compileUpstream(ctx, c, version, dir)
	})
}

// chartImages returns Software.Images. The names and tags are the charts' defaults.
func (b *builder) chartImages(ctx context.Context, o Options, mirror Mirror) (string, error) {
	root, err := b.root(ctx)
	if err != nil {
		return "", err
	}
	bins, err := b.mirrorBinaries(ctx, o)
	if err != nil {
		return "", err
	}
	metrics, err := MetricsServer(ctx, o)
	if err != nil {
		return "", err
	}
	tools := b.nodeTools(ctx)
	tools.name, tools.overlay, tools.programs = "flannel-conf", nil, map[string]string{flannelModule + "/cmd/install_conf": "install-conf"}
	installer, err := b.buildAlone(ctx, tools)
	if err != nil {
		return "", err
	}
	images := []image{
		{name: registry + "metrics-server/metrics-server:v0.8.0", layers: []string{"metrics"}, entrypoint: []string{"/metrics-server"}},
		{name: "ghcr.io/flannel-io/flannel:v0.29.0", layers: []string{"flannel"}},
		{name: "ghcr.io/flannel-io/flannel:" + OtherFlannel, layers: []string{"flannel"}},
		{name: "ghcr.io/flannel-io/flannel-cni-plugin:v1.10.0-flannel1", layers: []string{"flannel"}},
	}
	key := digest(root, mirror.Busybox, bins.key("flanneld"), metrics, installer, string(flannelPlugin), fmt.Sprint(images, flannelApplets))
	return b.cache.ensure(ctx, "chartimages", key, func(ctx context.Context, dir string) error {
		defer b.log.during("assemble the images of the charts", nil)()
		filters, err := proxyLayer(ctx, filepath.Join(root, "root"))
		if err != nil {
			return err
		}
		flannel := flannelLayer(filters, bins.path("flanneld"), mirror.Busybox)
		flannel.files["opt/bin/install-conf"], flannel.files["flannel"] = filepath.Join(installer, "install-conf"), filepath.Join(dir, "flannel")
		flannel.links["usr/bin/cp"] = "busybox"
		if err := os.WriteFile(flannel.files["flannel"], flannelPlugin, 0o755); err != nil {
			return err
		}
		return fillRegistry(dir, b.arch, map[string]layer{"flannel": flannel, "metrics": {files: map[string]string{"metrics-server": metrics}}}, images)
	})
}
