//go:build linux

package build

import (
	"cmp"
	"context"
	"fmt"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// Release is a release of Kubernetes with the etcd of its kubeadm: a minor version such as
// v1.32, a patch release such as v1.32.3, or one of the constants.
type Release string

// The releases that are named after the current one.
const (
	Current Release = "" // which hactl installs
	// PatchBefore is the code of Current, linked with the number of the patch release
	// before. That takes a minute.
	PatchBefore Release = "patch"
	// MinorBefore is the minor version before. It takes as long to build as Current.
	MinorBefore Release = "minor"
)

// olderPatches are the patch releases that stand for the minor versions before the current one.
var olderPatches = map[int]int{29: 4, 30: 3, 31: 4, 32: 3, 33: 4, 34: 3, 35: 4, 36: 5}

// candidates stand for the minor versions after the current one, whose release the lab cannot build yet.
var candidates = map[int]string{38: "v1.38.0-rc.0"}

// etcdSteps are the tags from which etcd may go on to its next minor version.
var etcdSteps = map[string]string{"3.5": "3.5.32-0", "3.6": "3.6.16-0"}

var releaseName = regexp.MustCompile(`^v1\.(\d{1,3})(\.\d{1,3}(?:-rc\.\d{1,2})?)?$`)

// resolve returns the patch release that r stands for, and its minor version.
func (r Release) resolve(current string) (version string, minor int, err error) {
	newest, _ := strconv.Atoi(strings.Split(current, ".")[1])
	switch r {
	case Current, Release(fmt.Sprint("v1.", newest)):
		return current, newest, nil
	case PatchBefore:
		version, err = patchBefore(current)
		return version, newest, err
	case MinorBefore:
		r = Release(fmt.Sprint("v1.", newest-1))
	}
	parts := releaseName.FindStringSubmatch(string(r))
	if parts == nil {
		return "", 0, fmt.Errorf("%q is not a release: use v1.32, v1.32.3, patch or minor", r)
	}
	minor, _ = strconv.Atoi(parts[1])
	if parts[2] != "" {
		return string(r), minor, nil
	}
	if candidate := candidates[minor]; candidate != "" {
		return candidate, minor, nil
	}
	patch, known := olderPatches[minor]
	if !known {
		return "", 0, fmt.Errorf("the lab has no default patch release of %s: name one, such as %s.3", r, r)
	}
	return fmt.Sprintf("%s.%d", r, patch), minor, nil
}

// upgradePath returns the version that the nodes run, and then those that they can be upgraded to.
func upgradePath(from, to Release, current string) ([]string, error) {
	first, low, err := from.resolve(current)
	if err != nil {
		return nil, err
	}
	versions := []string{first}
	if to == "" && from != PatchBefore && from != MinorBefore {
		return versions, nil
	}
	last, high, err := to.resolve(current)
	if err != nil {
		return nil, err
	}
	if high < low {
		return nil, fmt.Errorf("cannot upgrade from %s to the older %s", first, last)
	}
	for minor := low + 1; minor < high; minor++ {
		between, _, err := Release(fmt.Sprint("v1.", minor)).resolve(current)
		if err != nil {
			return nil, err
		}
		versions = append(versions, between)
	}
	return slices.Compact(append(versions, last)), nil
}

// release is a release of Kubernetes whose programs are in the cache.
type release struct {
	Versions
	dir string
}

// releaseSet is what nodes get besides the current release and the etcd of its kubeadm.
type releaseSet struct {
	kubernetes []release         // the nodes run the first
	etcd       map[string]string // image tag → directory of the program
}

// keys returns what the set adds to a cache key. The directories are named by their own keys.
func (s releaseSet) keys() []string {
	if len(s.kubernetes)+len(s.etcd) == 0 {
		return nil
	}
	return []string{fmt.Sprint(s)}
}

// releases builds or downloads the releases that the options ask for.
func (b *builder) releases(ctx context.Context) (releaseSet, error) {
	set := releaseSet{etcd: map[string]string{}}
	others := b.path
	if slices.Equal(b.path, []string{b.versions.Kubernetes}) {
		others = nil
	}
	for _, version := range others {
		dir, err := b.kubernetesPrograms(ctx, version)
		if err != nil {
			return set, err
		}
		tags, err := kubeadmTags(ctx, dir, version)
		if err != nil {
			return set, err
		}
		set.kubernetes = append(set.kubernetes, release{tags, dir})
	}
	for _, tag := range append(etcdTags(set.kubernetes), NewestEtcd(b.versions.Etcd)) {
		version, _, _ := strings.Cut(tag, "-")
		dir, err := b.etcdPrograms(ctx, version)
		if err != nil {
			return set, err
		}
		set.etcd[tag] = dir
	}
	return set, nil
}

// etcdTags returns kubeadm's and hactl's etcd for each release, and the step before each new minor version.
func etcdTags(releases []release) []string {
	var tags []string
	var previous string
	for _, r := range releases {
		minor := etcdMinor(r.Etcd)
		if step := etcdSteps[previous]; step != "" && minor != previous {
			tags = append(tags, step)
		}
		tags, previous = append(tags, r.Etcd, NewestEtcd(r.Etcd)), minor
	}
	slices.Sort(tags)
	return slices.Compact(tags)
}

// kubeadmTags asks the kubeadm in dir for its images, so that they do not come from hactl's table.
func kubeadmTags(ctx context.Context, dir, version string) (Versions, error) {
	list := exec.CommandContext(ctx, filepath.Join(dir, "kubeadm"), "config", "images", "list", "--kubernetes-version", version)
	out, err := list.Output()
	if err != nil {
		return Versions{}, fmt.Errorf("%s: %w", list, err)
	}
	tags := map[string]string{}
	for _, image := range strings.Fields(string(out)) {
		name, tag, _ := strings.Cut(path.Base(image), ":")
		tags[name] = tag
	}
	return Versions{Kubernetes: version, Etcd: tags["etcd"], CoreDNS: tags["coredns"], Pause: tags["pause"]}, nil
}

// Upgrades returns the releases that nodes with these options can be upgraded to, in order.
func Upgrades(ctx context.Context, o Options) ([]Versions, error) {
	if cmp.Or(o.From, o.To) == Current {
		return nil, nil
	}
	b, err := newBuilder(ctx, o)
	if err != nil {
		return nil, err
	}
	set, err := b.releases(ctx)
	if err != nil || len(set.kubernetes) == 0 {
		return nil, err
	}
	var upgrades []Versions
	for _, r := range set.kubernetes[1:] {
		upgrades = append(upgrades, r.Versions)
	}
	return upgrades, nil
}
