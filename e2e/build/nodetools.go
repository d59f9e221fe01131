//go:build linux

package build

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
)

const flannelModule = "github.com/flannel-io/flannel"

// nodeTools is the component with flanneld and crictl, which only bare nodes and old releases get.
func (b *builder) nodeTools(ctx context.Context) component {
	c := component{
		name: "nodetools", dir: filepath.Join(b.module, "e2e", "components", "nodetools"), pin: flannelModule,
		programs: map[string]string{"./flanneld": "flanneld", "sigs.k8s.io/cri-tools/cmd/crictl": "crictl"},
		jobs:     runtime.NumCPU(), overlay: flannelOverlay, workspace: b.sharedWorkspace(),
	}
	c.packages = sync.OnceValues(func() (map[string]bool, error) { return c.list(ctx) })
	return c
}

// lastWithCrictl is the last minor version whose kubeadm looks for crictl.
const lastWithCrictl = 31

// crictlForKubeadm returns the path of crictl, or "" if the nodes' kubeadm does not need it.
func (b *builder) crictlForKubeadm(ctx context.Context) (string, error) {
	if _, minor, err := b.from.resolve(b.versions.Kubernetes); err != nil || minor > lastWithCrictl {
		return "", err
	}
	dir, _, err := b.programs(ctx, b.nodeTools(ctx))
	return filepath.Join(dir, "crictl"), err
}

// flannelOverlay makes ./flanneld flannel's own main package, without the backends that need a
// cloud's SDK or cgo.
func flannelOverlay(ctx context.Context, c component, dir string) (string, error) {
	module, err := c.goCommand(ctx, "go", "list", "-m", "-f", "{{.Dir}}", flannelModule).Output()
	if err != nil {
		return "", fmt.Errorf("find the sources of flannel: %w", err)
	}
	source, err := os.ReadFile(filepath.Join(strings.TrimSpace(string(module)), "main.go"))
	if err != nil {
		return "", err
	}
	main, overlay := filepath.Join(dir, "main.go"), filepath.Join(dir, "overlay.json")
	const backend = `_ "` + flannelModule + `/pkg/backend/`
	lean := strings.NewReplacer(backend+`tencentvpc"`, "", backend+`udp"`, "").Replace(string(source))
	if err := os.WriteFile(main, []byte(lean), 0o644); err != nil {
		return "", err
	}
	data, err := json.Marshal(map[string]map[string]string{"Replace": {"flanneld/main.go": main}})
	if err != nil {
		return "", err
	}
	return overlay, os.WriteFile(overlay, data, 0o644)
}
