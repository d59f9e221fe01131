package preflight

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"strings"

	"k8s.io/apimachinery/pkg/util/version"

	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/kubeletunit"
	"github.com/hactl/hactl/internal/node/requirements"
)

// kubeletVersion runs kubelet --version, which prints "Kubernetes v1.37.1".
func (t *Task) kubeletVersion(ctx context.Context) (*version.Version, error) {
	ctx, cancel := context.WithTimeout(ctx, commandLimit)
	defer cancel()
	text, err := kubeletunit.Version(ctx, t.Host)
	if err != nil {
		return nil, err
	}
	return version.ParseSemantic(text)
}

// kubeletFits reports a kubelet that cannot work with the control plane.
func (i *inspection) kubeletFits(context.Context) error {
	plane, err := version.ParseSemantic(i.KubernetesVersion)
	if err != nil {
		return fault("the Kubernetes version is not one", err, "--kubernetes-version v1.37.1, for example")
	}
	install := fmt.Sprintf("install the kubelet of Kubernetes v%d.%d: hactl node prepare --kubernetes-version v%s", plane.Major(), plane.Minor(), plane)
	kubelet, err := i.kubelet()
	switch {
	case errors.Is(err, exec.ErrNotFound):
		return fault("the kubelet is not installed", err, install)
	case err != nil:
		return fault("cannot determine the version of the kubelet", err, "try it: kubelet --version", install)
	}
	difference := int(plane.Minor()) - int(kubelet.Minor())
	switch {
	case kubelet.Major() > plane.Major() || difference < 0:
		return fault(fmt.Sprintf("the kubelet is too new: v%s", kubelet), fmt.Errorf("the control plane will be %s, and a kubelet is never newer", i.KubernetesVersion),
			install, fmt.Sprintf("or set up a newer control plane: --kubernetes-version v%s", kubelet))
	case kubelet.Major() < plane.Major() || difference > kubeletunit.MaxSkew:
		return fault(fmt.Sprintf("the kubelet is too old: v%s", kubelet), fmt.Errorf("with a control plane of %s it is v%d.%d or newer", i.KubernetesVersion, plane.Major(), plane.Minor()-kubeletunit.MaxSkew),
			install)
	}
	return nil
}

// kubeletService reports a unit that hactl cannot complete, and warns of one that is not enabled.
func (t *Task) kubeletService(ctx context.Context) error {
	const unit = "kubelet.service"
	status, err := t.Host.Services().Status(ctx, unit)
	if err == nil {
		err = status.Unknown
	}
	if err != nil {
		return faults.Warningf("cannot determine whether the kubelet is a service of this machine: %v", err)
	}
	if _, err := kubeletunit.Missing(ctx, t.Host); err != nil {
		return err
	}
	if status.Exists && !status.Enabled {
		return faults.WarningError("the kubelet will not start after a reboot: systemctl enable " + unit)
	}
	return nil
}

// newest warns of a Kubernetes that was not known when this hactl was made.
func (t *Task) newest(context.Context) error {
	if t.Newest == "" {
		return nil
	}
	known, err := version.ParseSemantic(t.Newest)
	if err != nil {
		return err
	}
	wanted, err := version.ParseSemantic(t.KubernetesVersion)
	if err != nil {
		return nil // KubeletVersion says so
	}
	if wanted.Major() > known.Major() || wanted.Minor() > known.Minor() {
		return faults.Warningf("%s is newer than this hactl, which knows Kubernetes up to v%d.%d", t.KubernetesVersion, known.Major(), known.Minor())
	}
	return nil
}

// system is SystemVerification: kernel, cgroups, operating system.
func (i *inspection) system(ctx context.Context) error {
	kubelet := ""
	// The version only matters for cgroup v1, which a kubelet from 1.35 on
	// refuses unless its configuration allows it. A kubelet that does not answer
	// is reported by another check.
	if v, err := i.kubelet(); err == nil && !i.CgroupV1Allowed {
		kubelet = v.String()
	}
	warned, problems := i.Verify(ctx, kubelet)
	var errs []error
	for _, w := range warned {
		if isCgroupV1(w) {
			w = errors.New("this machine has cgroup v1, which a coming Kubernetes will no longer support")
		}
		errs = append(errs, faults.WarningError(w.Error()))
	}
	for _, p := range problems {
		switch {
		case isCgroupV1(p):
			errs = append(errs, requirements.CgroupV1(kubelet))
		case strings.HasPrefix(p.Error(), "missing required cgroups") && strings.Contains(p.Error(), "memory"):
			errs = append(errs, fault("the system cannot run Kubernetes", p,
				"add cgroup_enable=memory to the kernel's command line, on a Raspberry Pi in /boot/firmware/cmdline.txt, and reboot"))
		case isUnknownKernel(p):
			errs = append(errs, faults.Warningf("cannot determine how this kernel was built: %v", p))
		default:
			errs = append(errs, fault("the system cannot run Kubernetes", p,
				"use a kernel that has it, or load its module; how this one was built: zcat /proc/config.gz, or /boot/config-$(uname -r)"))
		}
	}
	return errors.Join(errs...)
}

// The library returns plain errors, so its words are all there is to go by
// (k8s.io/system-validators v1.12.1 cgroup_validator_linux.go,
// kernel_validator.go).
func isCgroupV1(err error) bool { return strings.HasPrefix(err.Error(), "cgroups v1 support") }

func isUnknownKernel(err error) bool {
	return strings.HasPrefix(err.Error(), "failed to parse kernel config")
}
