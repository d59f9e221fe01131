package prepare

import (
	"errors"
	"fmt"
	"path"
	"strings"

	"github.com/hactl/hactl/config"
	known "github.com/hactl/hactl/config/release"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/nodeinfo"
)

const (
	binDir = "/usr/local/bin"
	cniDir = "/opt/cni/bin"
)

// release is one file that a project publishes: a binary, or an archive of binaries.
type release struct {
	name, version string
	// file and sums are names for a download.Source.
	file, sums string
	dir        string
	// binaries must be in the file. The first one is installed last, so that it is only
	// found once the release is complete.
	binaries []string
	// whole says that all other binaries of the archive are installed too.
	whole bool
	// fallback, if set, is an earlier release for a source that lacks this one.
	fallback *release
}

func (r release) archive() bool { return strings.HasSuffix(r.file, "gz") }

// releases returns what the role needs on a bare machine.
func (t *Task) releases() []release {
	arch := t.Arch
	switch t.Role {
	case LoadBalancer:
		return nil
	case runningNode:
		return []release{kubernetes("kubelet", t.Cluster.Version, arch), kubernetes("kubectl", t.Cluster.Version, arch)}
	case EtcdHost:
		return []release{etcd(t.Cluster.NewestEtcdTag(), arch).or(etcd(t.Cluster.EtcdTag(), arch))}
	}
	list := append(t.updatable(),
		kubernetes("kubelet", t.Cluster.Version, arch), kubernetes("kubectl", t.Cluster.Version, arch),
		crictl(t.Cluster.Version, arch),
	)
	if t.Role == ControlPlane && t.Cluster.Datastore != nil {
		list = append(list, t.chosen(known.Kine, kine))
	}
	return list
}

// chosen returns the release that the user has named, or else the default.
func (t *Task) chosen(s known.Software, at func(version, arch string) release) release {
	if version := t.Versions[string(s)]; version != "" {
		return at(version, t.Arch)
	}
	return usual(s, func(version string) release { return at(version, t.Arch) })
}

// updatable returns the releases whose versions users can name.
func (t *Task) updatable() []release {
	return []release{t.chosen(known.Containerd, containerd), t.chosen(known.Runc, runc), t.chosen(known.CNIPlugins, cniPlugins)}
}

// URLs returns the addresses of all files that the role needs, at the projects' own servers.
func (t *Task) URLs() ([]string, error) {
	list, needed := []string{}, t.releases()
	if t.Role == ControlPlane { // for the first chart
		needed = append(needed, t.helm("linux", ""))
	}
	for _, r := range needed {
		list = append(list, "https://"+r.file, "https://"+r.sums)
	}
	return list, t.checkArch()
}

func (t *Task) checkArch() error {
	if t.Arch == "amd64" || t.Arch == "arm64" {
		return nil
	}
	return faults.CodePreflight.Fault(fmt.Sprintf("hactl knows no release files for the architecture %q", t.Arch),
		errors.New("it downloads those for amd64 and arm64"),
		"install the binaries from your distribution or from source; hactl keeps them and does the rest")
}

func gitHub(project, version string) string {
	return "github.com/" + project + "/releases/download/" + version + "/"
}

func kubernetes(name, version, arch string) release {
	file := "dl.k8s.io/release/" + version + "/bin/linux/" + arch + "/" + name
	return release{name: name, version: version, file: file, sums: file + ".sha256", dir: binDir, binaries: []string{name}}
}

// containerd is the static build: the other one needs a newer C library than RHEL 9 has.
func containerd(version, arch string) release {
	file := gitHub("containerd/containerd", version) +
		"containerd-static-" + strings.TrimPrefix(version, "v") + "-linux-" + arch + ".tar.gz"
	return release{
		name: nodeinfo.Containerd, version: version, file: file, sums: file + ".sha256sum",
		dir: binDir, binaries: []string{"containerd", "containerd-shim-runc-v2", "ctr"},
	}
}

func runc(version, arch string) release {
	at := gitHub("opencontainers/runc", version)
	return release{
		name: nodeinfo.Runc, version: version, file: at + "runc." + arch, sums: at + "runc.sha256sum",
		dir: binDir, binaries: []string{"runc"},
	}
}

func cniPlugins(version, arch string) release {
	file := gitHub("containernetworking/plugins", version) + "cni-plugins-linux-" + arch + "-" + version + ".tgz"
	return release{
		name: nodeinfo.CNIPlugins, version: version, file: file, sums: file + ".sha256",
		dir: cniDir, binaries: []string{"bridge", "host-local", "loopback", "portmap"}, whole: true,
	}
}

// crictl has a release for each minor version of Kubernetes.
func crictl(kubernetesVersion, arch string) release {
	version := "v" + strings.TrimPrefix(config.Minor(kubernetesVersion), "v") + ".0"
	file := gitHub("kubernetes-sigs/cri-tools", version) + "crictl-" + version + "-linux-" + arch + ".tar.gz"
	return release{name: "crictl", version: version, file: file, sums: file + ".sha256", dir: binDir, binaries: []string{"crictl"}}
}

func etcd(tag, arch string) release {
	version, _, _ := strings.Cut("v"+strings.TrimPrefix(tag, "v"), "-")
	at := gitHub("etcd-io/etcd", version)
	return release{
		name: "etcd", version: version, file: at + "etcd-" + version + "-linux-" + arch + ".tar.gz", sums: at + "SHA256SUMS",
		dir: binDir, binaries: []string{"etcd", "etcdctl", "etcdutl"},
	}
}

func kine(version, arch string) release {
	at := gitHub("k3s-io/kine", version)
	return release{
		name: "kine", version: version, file: at + "kine-" + arch, sums: at + "sha256sum-" + arch + ".txt",
		dir: binDir, binaries: []string{"kine"},
	}
}

// helm has a directory for each version below dir.
func (t *Task) helm(system, dir string) release {
	return usual(known.Helm, func(version string) release {
		file := "get.helm.sh/helm-" + version + "-" + system + "-" + t.Arch + ".tar.gz"
		return release{
			name: "helm", version: version, file: file, sums: file + ".sha256sum",
			dir: path.Join(dir, "helm-"+version), binaries: []string{"helm"},
		}
	})
}
