// Package runtimeconf says whether the settings of a container runtime fit the kubelet and the CNI
// plugins. A runtime reports ready either way.
package runtimeconf

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/release"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/kubeletconf"
	"github.com/hactl/hactl/internal/port/cri"
	"github.com/hactl/hactl/internal/port/host"
)

// CheckName is what --ignore-preflight-errors calls Driver.
const CheckName = "CgroupDriver"

const (
	file    = "/etc/containerd/config.toml"
	restart = "then: systemctl restart containerd"
	// asksRuntime is the first version whose kubelet takes its cgroup driver from the runtime (KEP-4033).
	asksRuntime = "v1.31.0"
)

// KubeletDriver returns the cgroup driver in the configuration of this machine's kubelet.
func KubeletDriver(ctx context.Context, files host.Files, c *config.Cluster) string {
	return cmp.Or(kubeletconf.Read(ctx, files).CgroupDriver, c.Kubelet.CgroupDriver, "systemd")
}

// Driver returns a fault if the kubelet would use another cgroup driver than the runtime.
func Driver(ctx context.Context, files host.Files, s cri.Status, c *config.Cluster) *faults.Fault {
	if s.CgroupDriver != "" && !release.Older(config.Minor(c.Version), config.Minor(asksRuntime)) {
		return nil
	}
	has, want := cmp.Or(s.CgroupDriver, s.ConfiguredDriver), KubeletDriver(ctx, files, c)
	if has == "" || has == want {
		return nil
	}
	return faults.CodePreflight.Fault(fmt.Sprintf("the container runtime uses the cgroup driver %s, but the kubelet %s", has, want),
		errors.New("pods would not start, or restart again and again"),
		fmt.Sprintf("in %s, in the table that ends with runtimes.runc.options, set: SystemdCgroup = %t", file, want == "systemd"), restart)
}

// Plugins returns a fault if the runtime does not look for CNI plugins in the directory that has them.
func Plugins(s cri.Status, dir string) *faults.Fault {
	if s.CNIDirs == "" || slices.Contains(strings.Split(s.CNIDirs, ":"), dir) {
		return nil
	}
	return faults.CodePreflight.Fault(
		fmt.Sprintf("the container runtime looks for CNI plugins in %s, not in %s", textfile.Foreign(s.CNIDirs), dir),
		errors.New("pods would get no network"),
		fmt.Sprintf("in %s, in the table that ends with cni, set: bin_dir = %q", file, dir), restart)
}
