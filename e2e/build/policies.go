//go:build linux

package build

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"strings"
)

const (
	routerModule = "github.com/cloudnativelabs/kube-router/v2"
	// RouterRepository has the images of the policy controller.
	RouterRepository = "docker.io/cloudnativelabs/kube-router"
	// OtherRouter is only another tag of the usual program.
	OtherRouter = "v2.12.0"
)

// policyController is the component with kube-router, which only bare nodes get.
func (b *builder) policyController(ctx context.Context) component {
	components := filepath.Join(b.module, "e2e", "components")
	return component{
		name: "policies", dir: filepath.Join(components, "policies"), pin: routerModule,
		programs:  map[string]string{"./kube-router": "kube-router"},
		ldflags:   func(version string) string { return "-X " + routerModule + "/pkg/version.Version=" + version },
		overlay:   routerOverlay,
		workspace: filepath.Join(components, "policies.work"),
	}.alone(ctx)
}

// otherControllers matches where kube-router imports, starts and cleans up the controllers that hactl switches off.
var otherControllers = regexp.MustCompile(`(?ms)^\t"[^"]+/controllers/(lballoc|proxy|routing)"$|` +
	`^\tif kr\.Config\.Run(Router|ServiceProxy|LoadBalancer) \{$.*?^\t\}$|^\tn[rs]c[ .][^\n]*$`)

// routerOverlay makes ./kube-router kube-router's own program without those controllers, which need a cloud's SDK.
func routerOverlay(ctx context.Context, c component, dir string) (string, error) {
	module, err := c.goOutput(ctx, "list", "-m", "-f", "{{.Dir}}", routerModule)
	if err != nil {
		return "", fmt.Errorf("find the sources of kube-router: %w", err)
	}
	onePackage := strings.NewReplacer("package cmd\n", "package main\n", `"`+routerModule+`/pkg/cmd"`, "", "cmd.", "", "clientcmd.", "clientcmd.")
	replace := map[string]string{}
	for name, upstream := range map[string]string{"main.go": "cmd/kube-router/kube-router.go", "run.go": "pkg/cmd/kube-router.go"} {
		source, err := os.ReadFile(filepath.Join(module, upstream))
		if err != nil {
			return "", err
		}
		lean := onePackage.Replace(otherControllers.ReplaceAllString(string(source), ""))
		file := filepath.Join(dir, name)
		if err := os.WriteFile(file, []byte(lean), 0o644); err != nil {
			return "", err
		}
		replace["kube-router/"+name] = file
	}
	data, err := json.Marshal(map[string]map[string]string{"Replace": replace})
	if err != nil {
		return "", err
	}
	overlay := filepath.Join(dir, "overlay.json")
	return overlay, os.WriteFile(overlay, data, 0o644)
}

// routerImages returns the images of the policy controller.
func (b *builder) routerImages(ctx context.Context) ([]image, error) {
	version, err := b.policyController(ctx).version()
	return []image{
		{name: RouterRepository + ":" + version, layers: []string{"kube-router"}},
		{name: RouterRepository + ":" + OtherRouter, layers: []string{"kube-router"}},
	}, err
}

// ipsetFiles returns a directory with Debian's ipset and its library.
func (b *builder) ipsetFiles(ctx context.Context, root string) (string, error) {
	library := "libipset13t64"
	if nodeSuite() == "bookworm" {
		library = "libipset13"
	}
	script := strings.Replace(unpackScript, "apt-get -q update", "dpkg --add-architecture "+b.arch+"; apt-get -q update", 1)
	script += `find "$root/tmp/files" \( -path '*bin/ipset' -o -name libipset.so.13 \) -exec cp -L {} . \;`
	return b.script(ctx, "ipset", script, "ROOT="+root, "PACKAGES=ipset:"+b.arch+" "+library+":"+b.arch)
}

// routerLayer has, like kube-router's own image, BusyBox, ipset and the packet filter's tools.
func routerLayer(filters layer, router, ipset, busybox string) layer {
	l := layer{files: maps.Clone(filters.files), links: maps.Clone(filters.links)}
	delete(l.files, "usr/local/bin/kube-proxy")
	l.files["usr/local/bin/kube-router"] = router
	l.files["usr/bin/busybox"] = busybox
	l.files["usr/sbin/ipset"] = filepath.Join(ipset, "ipset")
	l.files["usr/lib/libipset.so.13"] = filepath.Join(ipset, "libipset.so.13")
	for _, applet := range []string{"sh", "awk", "nc", "rm", "sleep"} {
		l.links["usr/bin/"+applet] = "busybox"
	}
	return l
}
