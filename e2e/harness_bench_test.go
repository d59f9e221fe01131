//go:build linux && e2e

package e2e

import (
	"context"
	"errors"
	"fmt"
	"syscall"
	"testing"
	"time"

	"github.com/hactl/hactl/e2e/internal/laptop"
	"github.com/hactl/hactl/e2e/nodes"
)

// benchLab is a lab with a laptop, which has /root/cluster.yaml.
type benchLab struct {
	*nodes.Lab
	b        *testing.B
	operator *nodes.Node
}

// startBench takes the format of the file, with places for the version and the endpoint.
func startBench(b *testing.B, o nodes.Options, format string) *benchLab {
	ctx := b.Context()
	lab, err := nodes.Up(ctx, o)
	if err != nil {
		b.Fatal(err)
	}
	f := &benchLab{Lab: lab, b: b}
	b.Cleanup(f.down)
	installCrictl(b, lab)
	if f.operator, err = laptop.Add(ctx, lab, binary); err != nil {
		b.Fatal(err)
	}
	file := laptop.Localize(lab, fmt.Sprintf(format, lab.Versions().Kubernetes, lab.Endpoint()))
	if err := errors.Join(lab.InstallHactl(ctx, binary), f.operator.WriteFile(ctx, "/root/cluster.yaml", []byte(file), 0o600)); err != nil {
		b.Fatal(err)
	}
	syscall.Sync() // or writing out the lab would delay etcd
	return f
}

// time runs a script on the laptop, and returns its seconds.
func (f *benchLab) time(script string) float64 {
	began := time.Now()
	r, err := f.operator.Run(f.b.Context(), "env", "-C", "/root", "version="+f.Versions().Kubernetes, "endpoint="+f.Endpoint(),
		"ignore=--ignore-preflight-errors="+f.IgnoredChecks(), "sh", "-ec", laptop.Localize(f.Lab, script))
	if err != nil {
		f.b.Fatal(err)
	}
	seconds := time.Since(began).Seconds()
	f.b.Logf("%.12q: %.1f s", script, seconds)
	if testing.Verbose() {
		f.b.Logf("%s", r.Stderr)
	}
	return seconds
}

func (f *benchLab) down() {
	if f.Lab == nil {
		return
	}
	if err := f.Down(context.WithoutCancel(f.b.Context())); err != nil {
		f.b.Error(err)
	}
	f.Lab = nil
}
