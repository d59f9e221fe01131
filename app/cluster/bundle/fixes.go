package bundle

import (
	"context"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/hactl/hactl/app/cluster/plan/step"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/release"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/phases/addons/podnetwork"
	"github.com/hactl/hactl/phases/machine/prepare"
)

// fixes has the releases that a host in service gets without being asked. "" means none.
type fixes struct{ etcd, containerd, runc string }

// fixesOf returns the fixes in a plan, by host.
func fixesOf(p *step.Plan) map[string]fixes {
	all := map[string]fixes{}
	for _, stage := range p.Stages {
		for _, t := range stage.Tasks {
			for _, s := range t.Steps {
				if s.Optional && s.Has(step.NeedsRelease) {
					all[s.Host] = all[s.Host].with(s.Effects)
				}
			}
		}
	}
	return all
}

func (f fixes) with(effects []step.Effect) fixes {
	for _, e := range effects {
		if e.Kind != step.SetsVersion {
			continue
		}
		switch e.Subject {
		case step.ProgramEtcd:
			f.etcd = e.Version
		case nodeinfo.Containerd:
			f.containerd = e.Version
		case nodeinfo.Runc:
			f.runc = e.Version
		}
	}
	return f
}

func (f fixes) files(arch string) []prepare.File {
	versions := nodeinfo.Versions{nodeinfo.Containerd: f.containerd, nodeinfo.Runc: f.runc}
	files := (&prepare.Task{Arch: arch, Versions: versions}).UpdateFiles()
	if f.etcd == "" {
		return files
	}
	named := &config.Cluster{Etcd: config.Etcd{Local: &config.LocalEtcd{ImageTag: f.etcd}}}
	return append(files, (&prepare.Task{Role: prepare.EtcdHost, Arch: arch, Cluster: named}).Files()...)
}

// releases returns Spec.Bundled.
func (b *Bundle) releases(s *spec.Spec) map[release.Software][]string {
	found := map[release.Software][]string{}
	add := func(software release.Software, version string, f fixes) {
		if b.hasFiles(f) && !slices.Contains(found[software], version) {
			found[software] = append(found[software], version)
		}
	}
	for _, file := range slices.Sorted(maps.Keys(b.Files)) {
		version := path.Base(path.Dir(file))
		bare := strings.TrimPrefix(version, "v")
		if bare == "" {
			continue
		}
		add(release.EtcdServer, bare, fixes{etcd: bare})
		add(release.Containerd, version, fixes{containerd: version})
		add(release.Runc, version, fixes{runc: version})
	}
	if s.PodNetwork == "" || s.Versions[nodeinfo.Flannel] != "" {
		return found
	}
	for _, version := range []string{release.Flannel.Fallback(), release.Flannel.Default()} {
		if names, err := canonical([]string{podnetwork.Image(&s.Cluster, version)}); err == nil && b.hasImage(names[0]) {
			found[release.Flannel] = append(found[release.Flannel], version)
		}
	}
	return found
}

func (b *Bundle) hasFiles(f fixes) bool {
	isMissing := func(file prepare.File) bool { return b.Files[file.Name].Hex == "" }
	for arch := range b.Images {
		if slices.ContainsFunc(f.files(arch), isMissing) {
			return false
		}
	}
	return true
}

// addRuntimeFix gives the bundle of an upgrade the patch release for hosts with the earlier default of containerd,
// if the source has it. They cannot take the present default, whose minor version is lower.
func (w *writer) addRuntimeFix(ctx context.Context, arch string) error {
	if w.From == w.Spec.Cluster.Version || w.Spec.Versions[nodeinfo.Containerd] != "" {
		return nil
	}
	fix := fixes{containerd: release.Containerd.Patch(release.Containerd.Fallback())}
	return w.addFirstOffered(ctx, fix.files(arch))
}
