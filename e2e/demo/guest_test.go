//go:build linux && e2e && soak

package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/hactl/hactl/e2e/build"
	"github.com/hactl/hactl/e2e/internal/laptop"
	"github.com/hactl/hactl/e2e/nodes"
)

// artifactsFile says where the virtual machine has the programs of its nodes.
const artifactsFile = "bin/artifacts.json"

// emulated is the demo for an emulator: one control plane, with wide time limits.
var emulated = demo{
	nodes:    nodes.Options{ControlPlanes: 1},
	chapters: []chapter{(*stage).addLaptop, (*stage).create, (*stage).useApplication, (*stage).reboot},
	example:  "single",
	documents: `---
apiVersion: kubeadm.k8s.io/v1beta4
kind: InitConfiguration
timeouts: {controlPlaneComponentHealthCheck: 15m, kubeletHealthCheck: 15m, kubernetesAPICall: 5m}
`,
}

// TestMain plays that demo if this program is called as the demo, which it is in the virtual machine.
func TestMain(m *testing.M) {
	if filepath.Base(os.Args[0]) != "demo" {
		os.Exit(m.Run())
	}
	syscall.Umask(0o022)
	var artifacts build.Artifacts
	data, err := os.ReadFile(artifactsFile)
	err = errors.Join(err, json.Unmarshal(data, &artifacts))
	if err == nil {
		_, err = emulated.play(context.Background(), &artifacts)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// reboot reboots the node from within, and then shows the memory limit of CoreDNS, as the kernel has it.
func (s *stage) reboot(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 20*time.Minute)
	defer cancel()
	err := s.showAll(ctx, "cp-1", "touch /run/first-boot; systemd-run -q --on-active=1 --timer-property=AccuracySec=1s systemctl reboot --force")
	if err != nil {
		return err
	}
	for {
		time.Sleep(10 * time.Second)
		_, err = s.Node("cp-1").Run(ctx, "sh", "-c", "test ! -e /run/first-boot && pgrep -x coredns && "+s.callApplication())
		if err == nil {
			break
		}
		if ctx.Err() != nil {
			return fmt.Errorf("the application has not come back: %w", err)
		}
	}
	err = s.showAll(ctx, laptop.Name, "hactl cluster check --timeout 5m")
	if err != nil {
		return err
	}
	return s.showAll(ctx, "cp-1", "cat /sys/fs/cgroup$(cut -d: -f3 /proc/$(pgrep -nx coredns)/cgroup)/memory.max")
}
