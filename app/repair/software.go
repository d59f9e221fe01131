package repair

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"runtime"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/etcd/etcdmember"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/machine/linux"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/port/download"
	"github.com/hactl/hactl/phases/machine/prepare"
	"github.com/hactl/hactl/phases/repair"
)

// preparation returns the task for this machine's software. Without a cluster, it has the defaults.
func (s *session) preparation(c *config.Cluster) *prepare.Task {
	if c == nil {
		c = &config.Cluster{Version: "v1.0.0"} // no path depends on it
		if s.task.Kine {
			c.Datastore = &config.Datastore{}
		}
		c.Default()
	}
	return &prepare.Task{
		Host: s.m.Host, Runtime: s.m.Runtime, Socket: s.task.Socket, Role: prepare.Role(s.task.Role), Cluster: c,
		Arch: runtime.GOARCH, Programs: s.m.Programs,
	}
}

// programReaders are the units that fail without a program.
var programReaders = map[string][]string{
	"kubelet": {config.KubeletUnit}, "containerd": {repair.ContainerdUnit},
	"kine": {nodefiles.KineUnit}, "etcd": {etcdmember.UnitName},
	"runc": {nodeinfo.AnyPod}, "containerd-shim-runc-v2": {nodeinfo.AnyPod},
}

// software returns the programs and the settings that the preparation has given this machine.
func (s *session) software(ctx context.Context) []repair.File {
	list := slices.Clone(s.extra)
	if !s.task.IsNode() && !s.task.EtcdService {
		return list
	}
	t := s.preparation(nil)
	for _, b := range t.Binaries(ctx) {
		f := repair.File{Path: b.Path, Form: repair.Program, Mode: 0o755, Remedy: nodeinfo.Download, Readers: programReaders[path.Base(b.Path)]}
		if !b.Own {
			f.Remedy = ""
			f.Action = faults.Action{
				Text:    "install its package again, with " + strings.Join(linux.ReinstallCommands(), " or ") + "; to find it",
				Command: linux.HowToFindPackage(ctx, s.m.Host, b.Path),
			}
		}
		list = append(list, f)
	}
	if !s.task.IsNode() {
		return list
	}
	for _, c := range t.OwnFiles(ctx) {
		f := repair.File{Path: c.Path, Mode: 0o644, Want: c.Data, Remedy: nodeinfo.Write}
		if strings.Contains(c.Path, "containerd") {
			f.Readers = []string{repair.ContainerdUnit}
		}
		if strings.Contains(string(c.Data), "sandbox = ") { // the image is the cluster's
			f.Form, f.Want = repair.SandboxConfig, nil
		}
		list = append(list, f)
	}
	return list
}

func (s *session) kernel(ctx context.Context) (swap bool, modules []string) {
	if !s.task.IsNode() {
		return false, nil
	}
	return s.preparation(nil).KernelDamage(ctx)
}

func (s *session) prepare(ctx context.Context, phase string) error {
	return run(ctx, s, prepare.Phase(), s.preparation(nil), prepare.Phase().Name+"/"+phase)
}

// download installs a missing program in the version that this machine has had, as far as that is known.
func (s *session) download(ctx context.Context, program string) error {
	t := s.preparation(nil)
	t.Checksums = s.in.Checksums
	t.Versions, _ = s.in.versions() // validate has read them
	var err error
	if t.Source, err = download.New(s.in.Mirror, s.m.Host, s.m.Downloads); err != nil {
		return err
	}
	switch path.Base(program) {
	case "kubelet", "kubectl", "crictl":
		t.Cluster.Version, err = s.kubeletVersion(ctx)
	case "etcd", "etcdctl", "etcdutl":
		t.Cluster.Etcd.Local.ImageTag, err = s.etcdVersion(ctx, path.Dir(program))
	}
	if err != nil {
		return err
	}
	return t.Reinstall(ctx, program)
}

// printedVersion returns the first version in the output of a program, "" if there is none.
func (s *session) printedVersion(ctx context.Context, argv ...string) string {
	out, _ := s.m.Host.Probe(ctx, argv...)
	for word := range strings.FieldsSeq(string(out)) {
		if word = "v" + strings.TrimPrefix(word, "v"); strings.Count(word, ".") >= 2 && config.Minor(word) != "" {
			return word
		}
	}
	return ""
}

// kubeletVersion prefers the node's own version, because kubelets may be behind the cluster.
func (s *session) kubeletVersion(ctx context.Context) (string, error) {
	version := s.printedVersion(ctx, "/usr/local/bin/kubelet", "--version")
	if api := s.ownAPI(ctx); version == "" && api != nil {
		own := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: s.task.Name}}
		_ = api.Get(ctx, own)
		version = own.Status.NodeInfo.KubeletVersion
	}
	if version = cmp.Or(version, s.printedVersion(ctx, "/usr/local/bin/kubectl", "version", "--client")); config.Minor(version) != "" {
		return version, nil
	}
	c, err := s.config(ctx)
	if err != nil {
		return "", err
	}
	return c.Cluster.Version, nil
}

func (s *session) etcdVersion(ctx context.Context, dir string) (string, error) {
	version := cmp.Or(
		s.printedVersion(ctx, path.Join(dir, "etcd"), "--version"),
		s.printedVersion(ctx, path.Join(dir, "etcdctl"), "version"),
		s.printedVersion(ctx, path.Join(dir, "etcdutl"), "version"))
	if version == "" {
		return "", fmt.Errorf("no program in %s says which version of etcd this host has had", dir)
	}
	return version, nil
}

func (s *session) unequippedKernels(ctx context.Context) []string {
	machine := s.preparation(nil)
	if !s.task.IsNode() || !machine.Prepared(ctx) {
		return nil
	}
	return machine.KernelsWithoutModules(ctx)
}
