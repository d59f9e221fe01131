// Package crashlog turns the last log lines of a component that does not stay up
// into instructions for the user.
package crashlog

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/hactl/hactl/internal/port/cri"
	"github.com/hactl/hactl/internal/port/host"
)

// Lines is the number of log lines that are shown.
const Lines = 5

// Journal returns the last Lines lines of a unit's journal, without those of the
// service manager. It returns nil if the journal cannot be read.
func Journal(ctx context.Context, commands host.Commands, unit string) []string {
	out, err := commands.Probe(ctx, "journalctl", "-u", unit, "-n", fmt.Sprint(Lines*4), "-o", "cat", "--no-pager")
	if err != nil {
		return nil
	}
	var lines []string
	for line := range strings.Lines(string(out)) {
		if line = strings.TrimSpace(line); line != "" && !strings.HasPrefix(line, unit+":") {
			lines = append(lines, line)
		}
	}
	return lines[max(0, len(lines)-Lines):]
}

// usageLines is more than any component prints about its flags.
const usageLines = 60

// LastWords returns the last Lines lines of a container's log, without those that explain
// its flags: etcd prints them after an error in one of them.
func LastWords(ctx context.Context, r cri.Runtime, c cri.Container) []string {
	lines, _ := r.Logs(ctx, c, usageLines)
	if at := slices.Index(lines, "Usage:"); at > 0 {
		lines = lines[:at]
	}
	return lines[max(0, len(lines)-Lines):]
}

// Tail returns the lines as the end of an error message, "" for no lines.
func Tail(lines []string) string {
	if len(lines) == 0 {
		return ""
	}
	return "; its last lines:\n  " + strings.Join(lines, "\n  ")
}

// Hints returns instructions for known errors in the lines.
func Hints(lines []string) []string {
	text := strings.ToLower(strings.Join(lines, "\n"))
	known := []struct{ says, do string }{
		{"address already in use", "free the port in the log; find its process with: ss -ltnp"},
		{"no space left on device", "make room on the disk: df -h"},
		{"permission denied", "check the owner and the mode of the file in the log"},
		{"cgroup v1", "boot the machine with cgroup v2, or set failCgroupV1: false in a KubeletConfiguration document"},
		{"cgroup driver", "set cgroupDriver in a KubeletConfiguration document to that of the runtime"},
		{"running with swap on is not supported", "disable swap: swapoff -a, and remove it from /etc/fstab"},
		{"unauthorized", "the token is no longer valid; create one on a control-plane node: hactl token create --print-join-command"},
		{"certificate signed by unknown authority", "the certificates do not match; compare: openssl verify -CAfile /etc/kubernetes/pki/ca.crt /etc/kubernetes/pki/apiserver.crt"},
		{"unknown flag", "remove the flag in the log from extraArgs or kubeletExtraArgs"},
		{"flag provided but not defined", "remove the flag in the log from extraArgs or kubeletExtraArgs"},
	}
	var list []string
	for _, k := range known {
		if strings.Contains(text, k.says) {
			list = append(list, k.do)
		}
	}
	return list
}
