//go:build linux

package nodes

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"

	"github.com/hactl/hactl/e2e/build"
)

// VirtualMachine is a bare machine with a kernel of its own, on the lab's network.
type VirtualMachine struct {
	Address netip.Addr
	// Key is the file on this machine with which root logs in over SSH.
	Key string
}

// hardware is a kind of machine, with the program that emulates it.
type hardware struct{ qemu, debianPackage, board, processor, console string }

var (
	amd64Machine = hardware{"qemu-system-x86_64", "qemu-system-x86", "pc", "Westmere", "ttyS0"}
	arm64Machine = hardware{"qemu-system-aarch64", "qemu-system-arm", "virt", "cortex-a72", "ttyAMA0"}
)

// BootVirtualMachine starts the lab's one virtual machine, and waits for its SSH server. It is
// emulated, and ends with the lab. Its disk outlasts reboots, but not the lab.
// These packages of the lab's Debian are installed on it already, such as containerd.
func (l *Lab) BootVirtualMachine(ctx context.Context, packages ...string) (VirtualMachine, error) {
	return l.BootGuest(ctx, build.Guest{Packages: packages})
}

// BootGuest is BootVirtualMachine for a machine with further packages and files.
func (l *Lab) BootGuest(ctx context.Context, guest build.Guest) (VirtualMachine, error) {
	emulated := amd64Machine
	if guest.Arm64 {
		emulated = arm64Machine
	}
	qemu, err := exec.LookPath(emulated.qemu)
	if err != nil || runtime.GOARCH != "amd64" {
		return VirtualMachine{}, errors.New("a virtual machine needs QEMU on amd64: apt-get install --no-install-recommends " + emulated.debianPackage)
	}
	kernel, disk, err := guest.Build(ctx, build.Options{Debian: l.record.Debian})
	if err != nil {
		return VirtualMachine{}, err
	}
	vm := VirtualMachine{Address: netip.MustParseAddr("10.77.0.2"), Key: filepath.Join(filepath.Dir(disk), "key")}
	// The root of onNetwork has no /dev/net/tun, so QEMU creates the device and a script plugs it in.
	plug := filepath.Join(stateDir(l.name), "plug")
	script := fmt.Sprintf("#!/bin/sh\nexec chroot %q ip link set \"$1\" master %s up\n", l.record.Artifacts.Root, bridge)
	if err := os.WriteFile(plug, []byte(script), 0o700); err != nil {
		return vm, err
	}
	board := []string{qemu, "-accel", "tcg,thread=multi", "-machine", emulated.board, "-cpu", emulated.processor,
		"-smp", "2", "-m", "6144", "-nodefaults", "-display", "none"}
	// With norandmaps, QEMU translates a program only once, however often that starts.
	kernelArgs := fmt.Sprintf("root=/dev/nvme0n1 rootwait rw console=%s quiet mitigations=off norandmaps lab.address=%s/%d",
		emulated.console, vm.Address, subnet.Bits())
	if guest.Arm64 {
		tree := filepath.Join(filepath.Dir(plug), "vm.dtb")
		if err := writeSlowClock(ctx, board, tree); err != nil {
			return vm, err
		}
		board = append(board, "-dtb", tree)
	} else if guest.SlowClock {
		kernelArgs += " " + slowClockArgs
	}
	return vm, l.serve(ctx, "vm", vm.Address.String()+":22", append(board, "-serial", "stdio",
		"-drive", "if=none,id=disk,format=raw,snapshot=on,file="+disk, "-device", "nvme,drive=disk,serial=lab",
		"-netdev", "tap,id=net,downscript=no,script="+plug, "-device", "virtio-net-pci,netdev=net,romfile=",
		"-kernel", kernel, "-append", kernelArgs)...)
}

// slowClockArgs tell an amd64 kernel that its cycle counter runs at 8 GHz. QEMU passes the host's counter on,
// so on a 2 GHz host the clock runs at a quarter of the speed. The kernel gets a fixed tick, because
// one-shot timers keep the real speed and would always fire too early.
const slowClockArgs = "tsc_early_khz=8000000 tsc=reliable clocksource=tsc nohz=off highres=off"

// writeSlowClock writes the device tree of an arm64 board, with four times the timer's real frequency of
// 62.5 MHz. The machine's clock then runs at a quarter of the speed. Otherwise periodic work takes most of
// the emulated processors, and the API server misses deadlines that no flag extends.
func writeSlowClock(ctx context.Context, board []string, tree string) error {
	if _, err := exec.LookPath("fdtput"); err != nil {
		return errors.New("an arm64 machine needs fdtput: apt-get install device-tree-compiler")
	}
	for _, argv := range [][]string{
		slices.Concat(board, []string{"-machine", "dumpdtb=" + tree}),
		{"fdtput", "-t", "u", tree, "/timer", "clock-frequency", "250000000"},
	} {
		if out, err := exec.CommandContext(ctx, argv[0], argv[1:]...).CombinedOutput(); err != nil {
			return fmt.Errorf("%s: %w: %s", argv[0], err, out)
		}
	}
	return nil
}
