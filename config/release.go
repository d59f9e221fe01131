package config

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/hactl/hactl/config/release"
)

// Tags are the tags of the images that have versions of their own. "" means not known.
type Tags struct{ Etcd, CoreDNS string }

// EtcdTag returns the tag of the local etcd: the configured one, else the one that runs,
// else kubeadm's for the cluster's version.
func (c *Cluster) EtcdTag() string {
	return cmp.Or(cmp.Or(c.Etcd.Local, &LocalEtcd{}).ImageTag, c.Running.Etcd, release.Nearest(c.Version).Etcd)
}

// NewestEtcdTag returns the configured tag, else the newest patch release of EtcdTag's minor version.
func (c *Cluster) NewestEtcdTag() string {
	return cmp.Or(cmp.Or(c.Etcd.Local, &LocalEtcd{}).ImageTag, release.Etcd(c.EtcdTag()).NewestTag())
}

// ChoosesEtcd reports whether the configuration names etcd's tag, or another repository, which
// is likely to have only kubeadm's tags.
func (c *Cluster) ChoosesEtcd() bool {
	l := cmp.Or(c.Etcd.Local, &LocalEtcd{})
	return l.ImageTag != "" || cmp.Or(l.ImageRepository, c.ImageRepository) != DefaultImageRepository
}

// DNSTag is like EtcdTag, for CoreDNS.
func (c *Cluster) DNSTag() string {
	return cmp.Or(c.DNS.ImageTag, c.Running.CoreDNS, release.Nearest(c.Version).CoreDNS)
}

// Enabled reports whether one of kubeadm's feature gates is on, as configured or by the
// default of the cluster's version.
func (c *Cluster) Enabled(gate string) bool {
	return release.Nearest(c.Version).Enabled(gate, c.FeatureGates)
}

// SetVersion moves the cluster to another version, and drops the feature gates that the
// kubeadm of that version would refuse.
func (c *Cluster) SetVersion(version string) {
	c.Version, c.FeatureGates = version, maps.Clone(c.FeatureGates)
	maps.DeleteFunc(c.FeatureGates, func(name string, on bool) bool {
		return !release.Nearest(version).Accepts(name, on)
	})
}

// InstallProblems returns why hactl cannot install a valid configuration. Validate accepts
// every version, because certificates and backups do not depend on it.
func (c *Cluster) InstallProblems() []Problem {
	v := &validator{}
	switch {
	case release.TooOld(c.Version):
		v.add("kubernetesVersion", "use "+release.Range(), "%s is older than this hactl can install", c.Version)
	case release.TooNew(c.Version):
		v.add("kubernetesVersion", "use a newer hactl, or "+release.Range(), "%s is newer than this hactl can install", c.Version)
	default:
		return c.StoreProblems()
	}
	return v.problems
}

// StoreProblems returns the settings that ConfigMap kubeadm-config cannot hold at the
// cluster's version. Nodes that join later would not get them.
func (c *Cluster) StoreProblems() []Problem {
	if release.Nearest(c.Version).StoredAPI != release.V1beta3 {
		return nil
	}
	v := &validator{}
	lost := func(field, what string) {
		v.add(field, "remove it, or use a later version of Kubernetes",
			"%s stores its configuration as %s, which cannot hold %s", c.Version, release.V1beta3, what)
	}
	components := map[string]Component{"apiServer": c.APIServer, "controllerManager": c.ControllerManager, "scheduler": c.Scheduler}
	if l := c.Etcd.Local; l != nil {
		components["etcd.local"] = Component{ExtraArgs: l.ExtraArgs, ExtraEnvs: l.ExtraEnvs}
	}
	for _, name := range slices.Sorted(maps.Keys(components)) {
		if len(components[name].ExtraEnvs) > 0 {
			lost(name+".extraEnvs", "environment variables")
		}
		args := components[name].ExtraArgs
		for i, a := range args {
			if _, again := LastArg(args[:i], a.Name); again || a.Merge != MergeReplace {
				lost(fmt.Sprintf("%s.extraArgs[%d]", name, i), "a repeated or merged argument")
			}
		}
	}
	var plain Cluster
	plain.Default()
	if !slices.Contains([]string{"", plain.EncryptionAlgorithm, "ECDSA-P256"}, c.EncryptionAlgorithm) {
		lost("encryptionAlgorithm", c.EncryptionAlgorithm)
	}
	if c.CertificateValidity != 0 && c.CertificateValidity != plain.CertificateValidity {
		lost("certificateValidityPeriod", "a validity period")
	}
	return v.problems
}

// ShareTimeout copies the timeout for the control plane to the cluster's settings, if its
// version stores it there.
func (c *Init) ShareTimeout() {
	stores := release.Nearest(c.Cluster.Version).StoredAPI == release.V1beta3
	if stores && c.Timeouts.ControlPlane != DefaultControlPlaneTimeout {
		set(&c.Cluster.TimeoutForControlPlane, c.Timeouts.ControlPlane)
	}
}
