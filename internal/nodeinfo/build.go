package nodeinfo

import (
	"cmp"
	"regexp"
	"runtime/debug"
	"strconv"
	"time"

	"k8s.io/apimachinery/pkg/util/version"
)

// InstallPath is where the hosts of hactl cluster have hactl.
const InstallPath = "/usr/local/bin/hactl"

// Build identifies a build of hactl. What is not known is zero.
type Build struct {
	// Version is as hactl version prints it.
	Version string `json:"version,omitempty"`
	// Committed is the time of its commit.
	Committed time.Time `json:"committed,omitzero"`
}

// CommitTime returns the time that the Go toolchain has recorded, or zero.
func CommitTime(info *debug.BuildInfo) (t time.Time) {
	for _, s := range info.Settings {
		if s.Key == "vcs.time" {
			t, _ = time.Parse(time.RFC3339, s.Value)
		}
	}
	return t
}

// described matches git describe: a tag, and the number of commits since.
var described = regexp.MustCompile(`^(v\d.*?)(?:-(\d+)-g[0-9a-f]+)?(?:-dirty)?$`)

func (b Build) parse() (tag *version.Version, commits int) {
	if m := described.FindStringSubmatch(b.Version); m != nil {
		tag, _ = version.ParseSemantic(m[1])
		commits, _ = strconv.Atoi(m[2])
	}
	return tag, commits
}

// Compare orders builds by their versions or, if one has no tag, by the times of their commits.
// It returns zero if it knows neither.
func (b Build) Compare(other Build) int {
	x, xCommits := b.parse()
	y, yCommits := other.parse()
	switch {
	case x == nil || y == nil:
		if b.Committed.IsZero() || other.Committed.IsZero() {
			return 0
		}
		return b.Committed.Compare(other.Committed)
	case x.LessThan(y):
		return -1
	case y.LessThan(x):
		return 1
	}
	return cmp.Compare(xCommits, yCommits)
}

// ProgramCache has what is costly to learn about a host's programs: hactl's sum and the kubelet's version,
// each with the identity of its file. Only hactl cluster creates it, and anyone may remove it.
const ProgramCache = "/run/hactl-programs"
