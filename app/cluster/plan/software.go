package plan

import (
	"maps"
	"slices"

	"github.com/hactl/hactl/app/cluster/plan/step"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/kubeadm"
	"github.com/hactl/hactl/internal/nodeinfo"
)

// outdated returns the file's versions of the software that hactl has installed in another one. After
// an interrupted update, which is rolled back first, that may be all of them.
func (b *builder) outdated(h spec.Host) nodeinfo.Versions {
	f, due := b.Facts(h), nodeinfo.Versions{}
	for name, want := range b.Spec.Versions.OfHosts() {
		if p, has := f.Software[name]; has && !p.Foreign && h.Role.IsNode() && (p.Version != want || f.Files[nodeinfo.UpdateFile] != "") {
			due[name] = want
		}
	}
	return due
}

func (b *builder) updateHost(h spec.Host, due nodeinfo.Versions) step.Step {
	s := hactl(h, "node", "update").does(step.RestartsServices, step.NeedsRelease).With(due.Entries()...).With(b.Spec.SourceFlags()...)
	for _, name := range slices.Sorted(maps.Keys(due)) {
		s = s.Also(step.VersionOf(name, due[name]))
	}
	return s
}

func (b *builder) install(h spec.Host) []step.Step {
	if b.Facts(h).Installed {
		return nil
	}
	return []step.Step{action(h, step.Install).does(step.VersionOf(step.ProgramHactl, b.Facts(h).Offered.Version))}
}

// software returns node prepare, or the part of it that the arguments select.
func (b *builder) software(h spec.Host, cluster *config.Cluster, part ...string) step.Step {
	args := slices.Concat([]string{"node", "prepare"}, part, []string{"--role", string(h.Role), "--config", "-"})
	effect := step.WritesFiles
	if len(part) == 0 {
		effect = step.InstallsSoftware
		args = append(args, b.Spec.SourceFlags()...)
		if h.Role.IsNode() {
			args = append(args, b.Spec.SoftwareFlags()...)
		}
		if h.Role.IsNode() && b.Facts(h).HasLeftoverKubelet(cluster.Version) {
			args = append(args, "--replace-kubelet")
		}
		if h.Role.IsNode() && b.Spec.PodNetwork != "" { // the kernel must have what it needs
			args = append(args, "--pod-network", b.Spec.PodNetwork)
		}
		if h.Role.IsNode() && b.runsController() {
			args = append(args, "--network-policies")
		}
		if mirror := b.Spec.Software.RegistryMirror; mirror != "" && h.Role.IsNode() {
			args = append(args, "--registry-mirror", mirror)
		}
	}
	c := b.Spec.Init(h)
	c.Cluster = *cluster
	if cluster.ControlPlaneEndpoint.IsZero() { // it gets the file's before any host joins
		c.Cluster.ControlPlaneEndpoint = b.Spec.Cluster.ControlPlaneEndpoint
		c.Cluster.LoadBalancer = b.Spec.Cluster.LoadBalancer
	}
	if h.Role == spec.Etcd {
		b.matchEtcdMembers(&c.Cluster)
	}
	return hactl(h, args...).does(effect).Reading(b.encoded(kubeadm.EncodeInit(c)))
}
