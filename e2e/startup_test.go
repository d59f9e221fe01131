//go:build e2e

package e2e

import (
	"os"
	"os/exec"
	"testing"
	"time"
)

// TestLimits checks the size and the start time of the program.
func TestLimits(t *testing.T) {
	info, err := os.Stat(binary)
	if err != nil {
		t.Fatal(err)
	}
	t.Logf("hactl is %.1f MB", float64(info.Size())/1e6)
	if limit := int64(50e6); info.Size() > limit {
		t.Errorf("hactl has %d bytes, the limit is %d", info.Size(), limit)
	}
	// How long a program takes to start depends on the machine, and on what else
	// runs there. So hactl is compared with kubeadm, in turns, and the best of
	// several runs is used.
	own, kubeadms := time.Hour, time.Hour
	for range 20 {
		own = min(own, startTime(t, binary))
		kubeadms = min(kubeadms, startTime(t, os.Getenv("HACTL_KUBEADM")))
	}
	t.Logf("--help takes hactl %d ms, and kubeadm %d ms", own.Milliseconds(), kubeadms.Milliseconds())
	if limit := kubeadms * 5 / 4; own > limit { // such short times vary by a quarter
		t.Errorf("hactl --help takes %s, and kubeadm %s: the limit is %s", own, kubeadms, limit)
	}
}

func startTime(t *testing.T, program string) time.Duration {
	t.Helper()
	began := time.Now()
	if out, err := exec.Command(program, "--help").CombinedOutput(); err != nil {
		t.Fatalf("%s --help: %v: %s", program, err, out)
	}
	return time.Since(began)
}
