// Package requirements has the rules for what no installation can give a machine: processors, memory,
// disk space and cgroup controllers. What is not known refuses nothing.
package requirements

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/util/version"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/nodeinfo"
)

const (
	// What a control plane needs (kubeadm v1.37, cmd/kubeadm/app/constants).
	leastCPUs      = 2
	leastMemoryMiB = 1700
	// installationMiB is for the programs and the first images of any node.
	installationMiB = 1024
	imageDir        = "/var/lib/containerd"

	// DiskCheck is the name under which ignorePreflightErrors accepts a full disk.
	DiskCheck = "DiskSpace"
)

var fault = faults.CodePreflight.Fault

// Node is what a machine is meant to become.
type Node struct {
	Cluster      *config.Cluster
	ControlPlane bool
	// Kubelet is the version of the installed one, "" if it will be the cluster's.
	Kubelet string
	// Ignore names the preflight checks that refuse nothing, or is "all".
	Ignore []string
}

// Judge returns one fault with everything that disqualifies a machine, or nil.
func Judge(r nodeinfo.Resources, n Node) error {
	var reasons []error
	var fixes, checks []string
	add := func(check string, err error) {
		ignored := slices.ContainsFunc(slices.Concat(n.Ignore, r.Ignored), func(name string) bool {
			return strings.EqualFold(name, check) || strings.EqualFold(name, "all")
		})
		f, failed := errors.AsType[*faults.Fault](err)
		if failed && !ignored {
			reasons, fixes, checks = append(reasons, errors.New(f.Error())), append(fixes, f.Fixes.Texts()...), append(checks, check)
		}
	}
	if n.ControlPlane {
		add("NumCPU", CPUs(r))
		add("Mem", Memory(r))
	}
	add(DiskCheck, n.space(r))
	add("SystemVerification", Controllers(r.MissingControllers...))
	if r.CgroupV1 {
		add("SystemVerification", n.onCgroupV1())
	}
	if len(reasons) == 0 {
		return nil
	}
	ignore := "or, if this is intentional, add " + strings.Join(slices.Compact(checks), ", ") + " to nodeRegistration.ignorePreflightErrors"
	return fault("this machine cannot become a node", errors.Join(reasons...), append(fixes, ignore)...)
}

// CPUs returns a fault if a control plane would have too few.
func CPUs(r nodeinfo.Resources) error {
	if r.CPUs == 0 || r.CPUs >= leastCPUs {
		return nil
	}
	return fault(fmt.Sprintf("too few processors: %d", r.CPUs), fmt.Errorf("a control-plane node needs %d or more", leastCPUs),
		fmt.Sprintf("give this machine %d processors", leastCPUs))
}

// Memory returns a fault if a control plane would have too little.
func Memory(r nodeinfo.Resources) error {
	if r.MemoryMiB == 0 || r.MemoryMiB >= leastMemoryMiB {
		return nil
	}
	return fault(fmt.Sprintf("too little memory: %d MB", r.MemoryMiB),
		fmt.Errorf("a control-plane node needs %d MB or more", leastMemoryMiB), "give this machine 2 GB of memory")
}

// space returns a fault if the kubelet would report DiskPressure right after the installation.
func (n Node) space(r nodeinfo.Resources) error {
	reserve := 0
	if !r.OwnThresholds {
		reserve = reserveMiB(&n.Cluster.Kubelet, r.DiskMiB)
	}
	if r.DiskMiB == 0 || r.FreeMiB >= installationMiB+reserve {
		return nil
	}
	why := fmt.Errorf("a node needs %d MB or more", installationMiB)
	if reserve > 0 {
		why = fmt.Errorf("a node needs %d MB for its software, and its kubelet evicts pods unless %d MB more stay free", installationMiB, reserve)
	}
	return fault(fmt.Sprintf("too little disk space for %s: %d of %d MB are free", imageDir, r.FreeMiB, r.DiskMiB),
		why, "enlarge the disk and its file system, or make room")
}

// Controllers returns a fault for cgroup controllers that are off, or nil if none is named.
func Controllers(missing ...string) error {
	if len(missing) == 0 {
		return nil
	}
	arguments := textfile.Foreign("cgroup_enable=" + strings.Join(missing, " cgroup_enable="))
	return fault("cgroup controllers are off: "+textfile.Foreign(strings.Join(missing, ", ")), errors.New("the kubelet needs them"),
		"add "+arguments+" to the kernel's command line, on a Raspberry Pi in /boot/firmware/cmdline.txt, and reboot",
		"if that line has cgroup_disable, remove it; a container must get the controllers from its host")
}

func (n Node) onCgroupV1() error {
	refuses := n.Cluster.Kubelet.FailCgroupV1
	kubelet, err := version.ParseGeneric(cmp.Or(n.Kubelet, n.Cluster.Version))
	if err != nil || kubelet.Minor() < 35 || refuses != nil && !*refuses { // KEP-5573
		return nil
	}
	return CgroupV1(kubelet.String())
}

// CgroupV1 returns the fault for a kubelet, such as "1.37.1", that refuses cgroup v1.
func CgroupV1(kubelet string) error {
	return fault("this machine has cgroup v1", fmt.Errorf("a kubelet of v%s does not start with it", kubelet),
		"boot with cgroup v2: systemd.unified_cgroup_hierarchy=1 on the kernel's command line",
		"or configure the kubelet to accept it: failCgroupV1: false in a KubeletConfiguration in the file of --config")
}
