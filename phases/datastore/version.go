package datastore

import (
	"context"
	"debug/buildinfo"
	"fmt"
	"runtime/debug"

	"k8s.io/apimachinery/pkg/util/version"

	"github.com/hactl/hactl/config/release"
)

const module = "github.com/k3s-io/kine"

// checkVersion refuses a kine that is known to lose data. It accepts one whose version is unknown.
func (t *Task) checkVersion(ctx context.Context) error {
	program, err := t.Host.Open(ctx, t.Program)
	if err != nil {
		return nil
	}
	defer func() { _ = program.Close() }()
	info, err := buildinfo.Read(program)
	if err != nil || !losesData(info.Main) {
		return nil
	}
	line := release.Kine.DefaultLine()
	return refuse(t.Program+" is too old: kine "+info.Main.Version, fmt.Errorf("before %s, kine %s", line.Fixed, line.Flaw), install...)
}

func losesData(m debug.Module) bool {
	v, err := version.ParseSemantic(m.Version)
	return err == nil && m.Path == module && v.LessThan(version.MustParseSemantic(release.Kine.DefaultLine().Fixed))
}
