//go:build linux && e2e && soak

package main

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/hactl/hactl/e2e/build"
	"github.com/hactl/hactl/e2e/nodes"
)

// TestOrdinaryMachine runs sudo make demo in a virtual machine that is like a developer's laptop.
func TestOrdinaryMachine(t *testing.T) {
	t.Chdir("../..")
	m := bootLaptop(t)
	before := m.run(script(t, "state.sh"), nil)
	contains(t, before, "cgroup2fs", "/swapfile", "-P FORWARD DROP", "resolved: active", "br_netfilter: 0")

	contains(t, m.asUser("! make demo"), "sudo make demo")
	m.run("mv /lib/modules /lib/updated", nil)
	contains(t, m.asUser("! sudo taskset 1 make demo"), "two processors", "br_netfilter", "reboot after a kernel update")
	m.run("mv /lib/updated /lib/modules", nil)

	shown := m.asUser("sudo make demo")
	creation, afterReboot, _ := strings.Cut(shown, "systemctl reboot")
	contains(t, creation, "it will load the kernel module br_netfilter", "Checked on", "\nshop-", "Its certificate expires at")
	contains(t, afterReboot, "The cluster works", "\n178257920\n") // 170 MiB
	contains(t, m.run("swapon; sysctl net.bridge", nil), "/swapfile", "bridge-nf-call-iptables = 0")

	m.asUser("sudo make demo-down")
	left := cmp.Diff(before, m.run(script(t, "state.sh"), nil))
	if left != "" {
		t.Errorf("the machine has changed (-before +after):\n%s", left)
	}
}

// machine is the virtual machine, which a node of the outer lab reaches by SSH.
type machine struct {
	*testing.T
	client  *nodes.Node
	address string
}

func bootLaptop(t *testing.T) machine {
	artifacts, err := buildPrograms(t.Context())
	fatalIf(t, err)
	cache, err := build.CacheDir()
	fatalIf(t, err)
	guest := build.Guest{Packages: []string{"sudo", "make", "iptables", "systemd-resolved", "systemd-container", "debootstrap"}}
	for _, path := range []*string{&artifacts.Root, &artifacts.NodeLayer, &artifacts.Containerd, &artifacts.Keeper} {
		inCache := strings.TrimPrefix(*path, cache+"/")
		guest.Carried, *path = append(guest.Carried, inCache), filepath.Join(build.CarriedDir, inCache)
	}
	checkout := packCheckout(t, artifacts)

	keep := os.Getenv("HACTL_KEEP") != ""
	lab, err := nodes.Up(t.Context(), nodes.Options{Name: "ordinary", Bare: true, Workers: 1, Keep: keep, Progress: t.Output()})
	fatalIf(t, err)
	t.Cleanup(func() {
		if !keep || !t.Failed() {
			fatalIf(t, lab.Down(context.WithoutCancel(t.Context())))
		}
	})
	vm, err := lab.BootGuest(t.Context(), guest)
	fatalIf(t, err)
	m := machine{t, lab.Node("worker-1"), vm.Address.String()}
	fatalIf(t, m.client.CopyTo(t.Context(), vm.Key, "/root/.ssh/id_ed25519", 0o600))
	m.run(script(t, "laptop.sh"), checkout)
	return m
}

// packCheckout returns an archive with what make demo needs of the checkout, and the programs that it would build.
func packCheckout(t *testing.T, artifacts *build.Artifacts) io.Reader {
	description, err := json.Marshal(artifacts)
	fatalIf(t, err)
	self, err := os.Executable()
	fatalIf(t, err)
	const pack = `go build -ldflags '-s -w' -o "$0/bin/lab" ./e2e/lab
		cp "$1" "$0/bin/demo"
		echo "$2" >"$0/` + artifactsFile + `"
		tar -c Makefile e2e/lab docs/examples bin/hactl -C "$0" bin`
	command := exec.CommandContext(t.Context(), "sh", "-ec", pack, t.TempDir(), self, string(description))
	command.Stderr = t.Output()
	archive, err := command.Output()
	fatalIf(t, err)
	return bytes.NewReader(archive)
}

// run runs a script as root, and returns its output.
func (m machine) run(script string, input io.Reader) string {
	m.Helper()
	ssh, err := m.client.Command(m.Context(), "ssh", "-q", "-o", "StrictHostKeyChecking=accept-new", m.address, script)
	fatalIf(m.T, err)
	var output strings.Builder
	ssh.Stdin, ssh.Stdout = input, io.MultiWriter(&output, m.Output())
	ssh.Stderr = ssh.Stdout
	fatalIf(m.T, ssh.Run())
	return output.String()
}

func (m machine) asUser(command string) string {
	m.Helper()
	return m.run("runuser -l dev -c '"+command+"'", nil)
}

func script(t *testing.T, name string) string {
	text, err := os.ReadFile("e2e/demo/testdata/" + name)
	fatalIf(t, err)
	return string(text)
}

func contains(t *testing.T, output string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(output, part) {
			t.Errorf("the output lacks %q", part)
		}
	}
}

func fatalIf(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
