//go:build linux

package build

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	known "github.com/hactl/hactl/config/release"
)

func TestUpgradePath(t *testing.T) {
	for name, c := range map[string]struct {
		from, to Release
		want     string // "" is an error
	}{
		"Current":      {Current, "", "v1.37.1"},
		"PatchBefore":  {PatchBefore, "", "v1.37.0 v1.37.1"},
		"MinorBefore":  {MinorBefore, "", "v1.36.5 v1.37.1"},
		"OneMinor":     {"v1.32", "", "v1.32.3"},
		"TwoPatches":   {"v1.32.2", "v1.32", "v1.32.2 v1.32.3"},
		"ToTheCurrent": {"v1.34", "v1.37", "v1.34.3 v1.35.4 v1.36.5 v1.37.1"},
		"ToTheNext":    {Current, "v1.38", "v1.37.1 v1.38.0-rc.0"},
		"Backwards":    {"v1.34", "v1.33", ""},
		"UnknownMinor": {"v1.12", "", ""},
		"NoVersion":    {"../v1.32", "", ""},
	} {
		versions, err := upgradePath(c.from, c.to, "v1.37.1")
		if got := strings.Join(versions, " "); got != c.want || (err != nil) != (c.want == "") {
			t.Errorf("%s: got %q, %v; want %q", name, got, err, c.want)
		}
	}
}

func TestEtcdTagsHaveTheStepBeforeANewMinor(t *testing.T) {
	var releases []release
	for _, tag := range []string{"3.5.16-0", "3.5.21-0", "3.6.5-0", "3.7.0-0", "3.7.0-0"} {
		releases = append(releases, release{Versions: Versions{Etcd: tag}})
	}
	want := []string{"3.5.16-0", "3.5.21-0", "3.5.32-0", "3.5.37-0", "3.6.16-0", "3.6.18-0", "3.6.5-0", "3.7.0-0", "3.7.5-0"}
	if diff := cmp.Diff(want, etcdTags(releases)); diff != "" {
		t.Errorf("tags (-want +got):\n%s", diff)
	}
}

func TestWrapperModuleReplacesStagingModules(t *testing.T) {
	upstream := "module k8s.io/kubernetes\n\ngo 1.25.0\n\nreplace (\n\tk8s.io/api => ./staging/src/k8s.io/api\n)\n"
	want := "module hactl.lab/upstream\nrequire k8s.io/kubernetes v1.35.4\ngo 1.25.0\nreplace k8s.io/api => k8s.io/api v0.35.4\n"
	if diff := cmp.Diff(want, wrapperModule("k8s.io/kubernetes", "v1.35.4", upstream)); diff != "" {
		t.Errorf("go.mod (-want +got):\n%s", diff)
	}
}

func TestLabBuildsWhatHactlInstalls(t *testing.T) {
	pinned := func(dir, module string) string {
		version, err := component{dir: "../components/" + dir, pin: module}.version()
		if err != nil {
			t.Fatal(err)
		}
		return version
	}
	for software, built := range map[known.Software]string{
		known.Containerd: pinned("containerd", "github.com/containerd/containerd/v2"),
		known.CNIPlugins: pinned("cni", "github.com/containernetworking/plugins"),
		known.Kine:       pinned("kine", "github.com/k3s-io/kine"),
		known.Flannel:    pinned("nodetools", flannelModule),
		known.KubeRouter: pinned("policies", routerModule),
		known.Runc:       Runc,
		known.Helm:       helmVersion,
	} {
		if software.Default() != built {
			t.Errorf("hactl installs %s %s, and the lab builds %s", software, software.Default(), built)
		}
	}
	for _, r := range known.All() {
		if want := known.Etcd(r.Etcd).NewestTag(); NewestEtcd(r.Etcd) != want {
			t.Errorf("for %s, hactl takes etcd %s, and the lab builds %q", r.Version, want, NewestEtcd(r.Etcd))
		}
	}
}
