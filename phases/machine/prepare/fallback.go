package prepare

import (
	"context"
	"errors"
	"strings"

	known "github.com/hactl/hactl/config/release"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/port/download"
	"github.com/hactl/hactl/internal/state"
	"github.com/hactl/hactl/internal/workflow"
)

// containerdDatabase exists once containerd has run.
const containerdDatabase = "/var/lib/containerd/io.containerd.metadata.v1.bolt/meta.db"

// or returns r with a fallback.
func (r release) or(fallback release) release {
	if fallback.version != r.version {
		r.fallback = &fallback
	}
	return r
}

// usual returns the default release of a project, with its fallback if it has one.
func usual(s known.Software, at func(version string) release) release {
	if s.Fallback() == "" {
		return at(s.Default())
	}
	return at(s.Default()).or(at(s.Fallback()))
}

// isLacking reports whether a source or a list of checksums was filled without a release. After any other
// failure, such as that of the network, a machine must not end up with an earlier release.
func isLacking(err error) bool { return download.IsMissing(err) || errors.Is(err, errNoSum) }

// stageOrFallBack is stage for a release that may have a fallback. It returns the one that it has staged.
func (t *Task) stageOrFallBack(ctx context.Context, r release) (release, error) {
	err := diskFault(r.dir, t.stage(ctx, r))
	if r.fallback == nil || !isLacking(err) {
		return r, err
	}
	switch second := diskFault(r.dir, t.stage(ctx, *r.fallback)); {
	case isLacking(second):
		return r, err
	case second != nil:
		return r, second
	}
	warnOfFallback(ctx, r, err)
	return *r.fallback, nil
}

func warnOfFallback(ctx context.Context, r release, why error) {
	taken := r.name + " " + r.fallback.version
	if flaw := known.Software(r.name).Flaw(r.fallback.version); flaw != "" {
		taken += ", which " + flaw + ","
	}
	workflow.Warn(ctx, "this machine takes "+taken+" instead of "+r.version+": "+why.Error())
}

// noteContainerd records the version that writes containerd's data, for the day on which all of its programs are lost.
func (t *Task) noteContainerd(ctx context.Context, version string) error {
	return t.Host.WriteFile(ctx, state.ContainerdVersionFile, []byte(version+"\n"), 0o600)
}

// fitData returns r, unless that is a default containerd for a machine that has data of another one. An
// earlier minor version cannot take that over.
func (t *Task) fitData(ctx context.Context, r release) release {
	isDefault := r.name == nodeinfo.Containerd && t.Versions[r.name] == ""
	if !isDefault || !t.exists(ctx, containerdDatabase) {
		return r
	}
	noted := nodeinfo.Versions{}
	if noted.Set(r.name, strings.TrimSpace(t.text(ctx, state.ContainerdVersionFile))) == nil {
		return containerd(noted[r.name], t.Arch)
	}
	if !t.hasSetUpContainerd(ctx) {
		return r
	}
	earlier := known.Containerd.Fallback() // from before there was a record
	return containerd(known.Containerd.Line(earlier).Newest, t.Arch).or(containerd(earlier, t.Arch))
}
