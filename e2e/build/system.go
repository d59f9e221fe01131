//go:build linux

package build

import (
	"context"
	"embed"
	"fmt"
	"path/filepath"
)

// System is what a bare node is like. All are made of Debian's packages.
type System string

// The systems.
const (
	Debian     System = "debian"
	UbuntuLike System = "ubuntu-like"
	RHELLike   System = "rhel-like"
)

// User returns who may log in over SSH. Any other user than root has sudo.
func (s System) User() string {
	if s == UbuntuLike || s == RHELLike {
		return "operator-1"
	}
	return "root"
}

//go:embed scripts/system.sh scripts/*-like.sh
var systemScripts embed.FS

// EnsureSystem is EnsureBare for nodes that are like another distribution. The mirror has their packages.
func EnsureSystem(ctx context.Context, o Options, s System) (*Artifacts, error) {
	own, err := systemScripts.ReadFile("scripts/" + string(s) + ".sh")
	if err != nil {
		return nil, fmt.Errorf("the lab has no system %q: want %s, %s or %s", s, Debian, UbuntuLike, RHELLike)
	}
	common, err := systemScripts.ReadFile("scripts/system.sh")
	if err != nil {
		return nil, err
	}
	o.Debian = 13
	a, err := EnsureBare(ctx, o)
	if err != nil {
		return nil, err
	}
	b, err := newBuilder(ctx, o)
	if err != nil {
		return nil, err
	}
	node, err := b.script(ctx, string(s), string(common)+string(own), "BARE="+filepath.Dir(a.Root))
	if err != nil {
		return nil, err
	}
	a.Root, a.NodeLayer = filepath.Join(node, "root"), filepath.Join(node, "layer")
	a.Mirror.Files, err = b.withPackagesOf(ctx, node, a.Mirror.Files)
	return a, err
}
