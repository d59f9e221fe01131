package bundle

import (
	"cmp"
	"path"
	"slices"
	"strings"

	"github.com/hactl/hactl/app/cluster/manifest"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/release"
	"github.com/hactl/hactl/internal/etcd/etcdupgrade"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/phases/addons/podnetwork"
	"github.com/hactl/hactl/phases/machine/prepare"
)

// Demand is what a host has to do.
type Demand struct {
	Role spec.Role
	Arch string
	// From is the cluster's version now. A New host joins at that version.
	From string
	New  bool
	// OnlyHelm says that the host installs charts, and needs nothing else.
	OnlyHelm bool
	// OnlyImages says that the host needs no program.
	OnlyImages bool

	fixes fixes
}

// needs is the software for a Demand. Images are as the runtime names them.
type needs struct {
	files  []prepare.File
	images []string
	// preferred has the later releases that hactl takes if it can, by the images that they replace.
	preferred map[string]string
}

func needsOf(s *spec.Spec, d Demand) (n needs, err error) {
	named := prepare.Task{Arch: d.Arch, Versions: s.Versions}
	var tools []prepare.File
	if d.Role == spec.ControlPlane && len(s.Charts) > 0 {
		tools = append(tools, named.HelmFile())
	}
	if d.OnlyHelm {
		return needs{files: tools}, nil
	}
	if d.Role.IsNode() && !d.New {
		tools = append(tools, named.UpdateFiles()...)
	}
	for i, version := range way(d.From, s.Cluster.Version) {
		c := s.Cluster
		c.SetVersion(version)
		if d.Role == spec.Etcd {
			s.PinEtcd(&c)
		}
		t := prepare.Task{Role: prepare.Role(d.Role), Arch: d.Arch, Cluster: &c, Versions: s.NewHostVersions()}
		switch {
		case i == 0 && d.New:
			n.files = t.Files()
		case i == 0 && version != s.Cluster.Version: // the host has it
			n.images = etcdOnTheWay(c, d.Role)
			continue
		case d.Role.IsNode():
			n.files = append(n.files, t.ForUpgrade().Files()...)
		}
		n.images = slices.Concat(n.images, imagesOf(&c, d.Role), etcdOnTheWay(c, d.Role))
	}
	if n.files = append(n.files, tools...); !d.Role.IsNode() {
		return needs{files: n.files}, nil
	}
	if s.PodNetwork != "" {
		n.images = append(n.images, podnetwork.Image(&s.Cluster, cmp.Or(s.Versions[nodeinfo.Flannel], release.Flannel.Fallback())))
	}
	if image, _ := controllerImage(s); image != "" {
		n.images = append(n.images, image)
	}
	if n.preferred, err = preferredImages(s, d.From); err != nil {
		return n, err
	}
	var manifests []spec.File
	for _, m := range s.AllManifests() {
		manifests = append(manifests, spec.File{From: m.From, Content: manifest.Encode(m.Objects)})
	}
	listed, err := manifestImages(manifests)
	if err != nil {
		return n, err
	}
	n.images, err = canonical(slices.Concat(n.images, listed, staticPodImages(s, d.Role), s.Software.Images))
	return n, err
}

// staticPodImages returns the images of the static pods among the files of a role.
func staticPodImages(s *spec.Spec, role spec.Role) (images []string) {
	for _, f := range s.Files {
		isStaticPod := path.Dir(f.To) == config.ManifestsDir && !strings.HasPrefix(path.Base(f.To), ".")
		if isStaticPod && (f.Role == "" || f.Role == role) {
			listed, _ := manifestImages([]spec.File{f}) // the kubelet runs nothing for a file that is no manifest
			images = append(images, listed...)
		}
	}
	return images
}

// way returns the versions of an upgrade, with both ends.
func way(from, to string) []string {
	list := []string{from}
	for _, r := range release.All() {
		if release.Older(config.Minor(from), r.Minor()) && release.Older(r.Minor(), config.Minor(to)) {
			list = append(list, r.Version)
		}
	}
	return slices.Compact(append(list, to))
}

func imagesOf(c *config.Cluster, role spec.Role) []string {
	everywhere := []string{c.Image("kube-proxy"), c.DNSImage(), c.PauseImage()}
	return slices.DeleteFunc(c.Images(), func(image string) bool {
		return role != spec.ControlPlane && !slices.Contains(everywhere, image)
	})
}

// etcdOnTheWay returns the image that a member needs before the next minor version of etcd, if any.
func etcdOnTheWay(c config.Cluster, role spec.Role) []string {
	r := release.Nearest(c.Version)
	if c.Running.Etcd = etcdupgrade.Goal(r); role != spec.ControlPlane || c.Etcd.Local == nil || c.Running.Etcd == r.Etcd {
		return nil
	}
	return []string{c.EtcdImage()}
}
