//go:build linux && e2e

package e2e

import (
	"os"
	"os/exec"
	"testing"
	"time"
)

// BenchmarkStartup reports the start time and the size of hactl, relative to kubeadm's.
func BenchmarkStartup(b *testing.B) {
	kubeadm := os.Getenv("HACTL_KUBEADM")
	if kubeadm == "" {
		b.Fatal("HACTL_KUBEADM is not set: run make bench-limits")
	}
	ours, theirs := time.Hour, time.Hour
	for b.Loop() {
		ours = min(ours, startTime(b, binary))
		theirs = min(theirs, startTime(b, kubeadm))
	}
	b.ReportMetric(ours.Seconds()/theirs.Seconds(), "time/kubeadm")
	b.ReportMetric(fileSize(b, binary)/fileSize(b, kubeadm), "size/kubeadm")
}

func startTime(b *testing.B, program string) time.Duration {
	b.Helper()
	began := time.Now()
	if out, err := exec.Command(program, "--help").CombinedOutput(); err != nil {
		b.Fatalf("%s --help: %v: %s", program, err, out)
	}
	return time.Since(began)
}

func fileSize(b *testing.B, file string) float64 {
	b.Helper()
	info, err := os.Stat(file)
	if err != nil {
		b.Fatal(err)
	}
	return float64(info.Size())
}
