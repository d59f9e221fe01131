package obstacle

import (
	"context"
	"errors"
	"maps"
	"strconv"

	"sigs.k8s.io/yaml"

	"github.com/hactl/hactl/config/release"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/kubeletconf"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/port/host"
)

// configLimit is how much of a configuration file of the kubelet is read.
const configLimit = 1 << 20

// Kubelet returns why this node's kubelet would no longer start in another version. It reads the
// unit, its environment files, the configuration and its drop-ins.
func Kubelet(ctx context.Context, files host.Files, from, to string) error {
	unit, err := kubeletconf.ReadUnit(ctx, files)
	if err != nil {
		return err
	}
	command := unit.Command(ctx, files)
	if !command.IsKubelet() {
		command = nil // the flags are those of a wrapper
	}
	s := Parse("kubelet", "this node's unit or configuration (systemctl cat kubelet)", command)
	c := struct {
		FeatureGates map[string]bool `json:"featureGates"`
		FailCgroupV1 bool            `json:"failCgroupV1"`
	}{FailCgroupV1: true}
	for _, file := range kubeletconf.Read(ctx, files).Files {
		data, _ := files.ReadHead(ctx, file, configLimit)
		_ = yaml.Unmarshal(data, &c) // no version of the kubelet starts with a broken file
	}
	if c.FeatureGates != nil {
		maps.Copy(c.FeatureGates, s.Gates)
		s.Gates = c.FeatureGates
	}
	if fail, err := strconv.ParseBool(s.Flags["fail-cgroupv1"]); err == nil {
		c.FailCgroupV1 = fail
	}
	err = s.Removed(from, to)
	begins := release.Nearest(to).Host.CgroupV2 && !release.Nearest(from).Host.CgroupV2
	if begins && c.FailCgroupV1 && nodefiles.Any(ctx, files, "/sys/fs/cgroup/memory/memory.limit_in_bytes") {
		err = errors.Join(err, faults.CodePreflight.Fault("kubelet "+to+" does not start on this node, which has cgroup v1", nil,
			"boot with systemd.unified_cgroup_hierarchy=1", "or set failCgroupV1: false in the kubelet's configuration"))
	}
	return err
}
