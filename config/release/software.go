package release

import (
	"slices"
	"time"
)

// Software is a project that hactl installs beside Kubernetes.
type Software string

// The projects, by the names that users type.
const (
	EtcdServer Software = "etcd"
	Containerd Software = "containerd"
	Runc       Software = "runc"
	CNIPlugins Software = "cni-plugins"
	Helm       Software = "helm"
	Kine       Software = "kine"
	Flannel    Software = "flannel"
	KubeRouter Software = "kube-router"
)

// Line is one minor version of a project. Versions are spelled as the project does.
type Line struct {
	// Fixed is the first release without Flaw, "" if there is none. Newest is the last that hactl knows of.
	Fixed, Newest string
	// Flaw completes a sentence about an earlier release; "" means that hactl knows of none.
	Flaw string
	// EndOfSupport is the last day on which it gets patches, "" if that is not known.
	EndOfSupport string
}

// project is what hactl knows of a Software.
type project struct {
	// lines has the oldest first.
	lines []Line
	// usual is the minor version for new hosts; for etcd, Kubernetes decides.
	usual string
	// fallback is the default before it, which mirrors, lists of checksums and bundles may still have instead.
	fallback string
}

const (
	// GO-2026-6107, and etcd's changelogs.
	etcdFlaw = "does not limit unfinished TLS handshakes (GHSA-6vch-q96h-7gc3)"
	// containerd's releases/v2.0.15.toml, v2.3.9.toml and v2.4.4.toml. The ends of support are in its RELEASES.md.
	containerdFlaw = "has three vulnerabilities (CVE-2026-53490, CVE-2026-156993, CVE-2026-156994)"
	// runc's CHANGELOG.md.
	runcFlaw = "can be made to read or write files of the host (CVE-2026-151720)"
	helmFlaw = "lets a chart fetch any URL and read local files (GHSA-93vf-7wpc-3qjq)"
)

var projects = map[Software]project{
	EtcdServer: {lines: []Line{
		{Fixed: "3.5.33", Newest: "3.5.37", Flaw: etcdFlaw},
		{Fixed: "3.6.14", Newest: "3.6.18", Flaw: etcdFlaw},
		{Fixed: "3.7.1", Newest: "3.7.5", Flaw: etcdFlaw},
	}},
	Containerd: {usual: "2.3", fallback: "v2.4.3", lines: []Line{
		{Fixed: "v2.0.15", Newest: "v2.0.15", Flaw: containerdFlaw, EndOfSupport: "2027-03-31"},
		{Newest: "v2.1.9", EndOfSupport: "2026-07-03"},
		{Newest: "v2.2.10", EndOfSupport: "2026-11-06"},
		{Fixed: "v2.3.9", Newest: "v2.3.9", Flaw: containerdFlaw, EndOfSupport: "2028-04-30"},
		{Fixed: "v2.4.4", Newest: "v2.4.4", Flaw: containerdFlaw, EndOfSupport: "2027-05-16"},
	}},
	Runc: {usual: "1.5", lines: []Line{
		{Fixed: "v1.3.7", Newest: "v1.3.7", Flaw: "has a vulnerability (CVE-2026-119101)"},
		{Fixed: "v1.4.5", Newest: "v1.4.5", Flaw: runcFlaw},
		{Fixed: "v1.5.4", Newest: "v1.5.4", Flaw: runcFlaw},
		{Fixed: "v1.6.1", Newest: "v1.6.1", Flaw: runcFlaw},
	}},
	CNIPlugins: {usual: "1.10", fallback: "v1.9.1", lines: []Line{{Newest: "v1.10.0"}}},
	Helm: {usual: "4.3", fallback: "v4.2.0", lines: []Line{
		{Newest: "v4.2.4", Flaw: helmFlaw},
		{Fixed: "v4.3.3", Newest: "v4.3.3", Flaw: helmFlaw},
	}},
	// kine v0.17.6, pkg/logstructured/logstructured.go: Create. The two bugs that v0.17.10 fixes cannot
	// occur with hactl's flags; see phases/datastore/unit.go.
	Kine: {usual: "0.17", fallback: "v0.17.8", lines: []Line{
		{Fixed: "v0.17.6", Newest: "v0.17.10", Flaw: "confirms new objects that the database has refused"},
	}},
	// flannel's commit 4372bf0e.
	Flannel: {usual: "0.29", fallback: "v0.28.11", lines: []Line{
		{Newest: "v0.28.11", Flaw: "keeps the routes of nodes that were deleted while it was down"},
		{Fixed: "v0.29.0", Newest: "v0.29.0"},
	}},
	KubeRouter: {usual: "2.12", lines: []Line{{Newest: "v2.12.1"}}},
}

// find returns the index of a version's line, or -1.
func (s Software) find(version string) int {
	return slices.IndexFunc(projects[s].lines, func(l Line) bool { return minor(parse(l.Newest)) == minor(parse(version)) })
}

// Line returns the line of a version, which is empty if hactl does not know it.
func (s Software) Line(version string) Line {
	if i := s.find(version); i >= 0 {
		return projects[s].lines[i]
	}
	return Line{}
}

// DefaultLine returns the line that new hosts get.
func (s Software) DefaultLine() Line { return s.Line(projects[s].usual) }

// Default returns the release that new hosts get.
func (s Software) Default() string { return s.DefaultLine().Newest }

// Fallback returns the release to take from a source that lacks Default, "" if there is none.
func (s Software) Fallback() string { return projects[s].fallback }

// Flaw returns what is wrong with a release, "" if hactl knows of nothing.
func (s Software) Flaw(version string) string {
	if l := s.Line(version); l.Fixed == "" || Older(version, l.Fixed) {
		return l.Flaw
	}
	return ""
}

// Patch returns the newest release of a version's line, if the version has a flaw which that one lacks; otherwise "".
func (s Software) Patch(version string) string {
	if l := s.Line(version); l.Flaw != "" && Older(version, l.Fixed) {
		return l.Newest
	}
	return ""
}

// Judge completes a sentence about a release that has a flaw or no support, and returns the release to go to
// next. The problem is "" if there is none, and the cure is "" if hactl knows of no later release.
func (s Software) Judge(version string, now time.Time) (problem, cure string) {
	l := s.Line(version)
	problem = s.Flaw(version)
	if patch := s.Patch(version); patch != "" {
		return problem, patch
	}
	if hasEnded := l.EndOfSupport != "" && now.UTC().Format(time.DateOnly) > l.EndOfSupport; hasEnded {
		problem = "has had no support since " + l.EndOfSupport
	}
	if later := projects[s].lines[s.find(version)+1:]; problem != "" && len(later) > 0 {
		cure = later[0].Newest
	}
	return problem, cure
}
