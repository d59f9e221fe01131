package kubeadm

import (
	"maps"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/config/kubeadm/wire"
	"github.com/hactl/hactl/config/release"
)

// argsOf converts a map to a list, sorted by name.
func argsOf(m map[string]string) wire.ArgList {
	var out wire.ArgList
	for _, name := range slices.Sorted(maps.Keys(m)) {
		out = append(out, wire.Arg{Name: name, Value: m[name]})
	}
	return out
}

// gone are the feature gates of v1beta2 and v1beta3. What they enabled is always
// on now (kubeadm v1.23 to v1.37, features/features.go).
var gone = []string{
	"IPv6DualStack", "UnversionedKubeletConfigMap", "EtcdLearnerMode", "UpgradeAddonsBeforeControlPlane",
	"WaitForAllControlPlaneComponents", "ControlPlaneKubeletLocalMode", "NodeLocalCRISocket",
}

// raise moves the fields of older versions to their place in v1beta4, and reports
// obsolete ones.
func (r *reader) raise() {
	if r.cluster != nil {
		f := from{r: r, kind: KindCluster}
		f.raiseCluster(r.cluster)
	}
	if r.join != nil && r.join.Discovery.Timeout != nil {
		f := from{r: r, kind: KindJoin}
		if r.join.Timeouts == nil {
			r.join.Timeouts = &wire.Timeouts{}
		}
		f.child("discovery.timeout").moveTo(KindJoin, "timeouts.discovery", r.join.Discovery.Timeout, &r.join.Timeouts.Discovery)
		r.join.Discovery.Timeout = nil
	}
}

func (f from) raiseCluster(c *wire.ClusterConfiguration) {
	if d := c.APIServer.TimeoutForControlPlane; d != nil {
		if f.r.init == nil {
			f.r.init = &wire.InitConfiguration{}
		}
		if f.r.init.Timeouts == nil {
			f.r.init.Timeouts = &wire.Timeouts{}
		}
		f.child("apiServer.timeoutForControlPlane").moveTo(KindInit, "timeouts.controlPlaneComponentHealthCheck",
			d, &f.r.init.Timeouts.ControlPlane)
		c.APIServer.TimeoutForControlPlane = nil
	}
	if h := c.UseHyperKubeImage; h != nil {
		if *h {
			f.child("useHyperKubeImage").warn("remove it", "the hyperkube image was removed; each component has its own image")
		}
		c.UseHyperKubeImage = nil
	}
	if t := c.DNS.Type; t != nil {
		if *t != "" && *t != "CoreDNS" {
			f.child("dns.type").bad("remove it", "%s is not supported any longer; CoreDNS is installed", *t)
		}
		c.DNS.Type = nil
	}
	if v := f.r.versions[KindCluster]; v == "v1beta2" || v == "v1beta3" || f.r.stored {
		f.child("featureGates").raiseGates(c)
	}
}

// raiseGates drops the gates that the cluster's version does not have any longer. In what
// a cluster stores, it also drops unknown ones: they must not stop its maintenance.
func (f from) raiseGates(c *wire.ClusterConfiguration) {
	if c.FeatureGates[release.ECDSA] {
		c.EncryptionAlgorithm = "ECDSA-P256"
	}
	if release.TooOld(c.Version) || release.TooNew(c.Version) {
		return
	}
	for _, name := range slices.Sorted(maps.Keys(c.FeatureGates)) {
		switch on := c.FeatureGates[name]; {
		case release.Nearest(c.Version).Accepts(name, on):
			continue
		case name == release.ECDSA:
		case slices.Contains(gone, name):
			if !on {
				f.child(name).warn("remove it", "cannot be disabled any longer")
			}
		case f.r.fromCluster:
			f.child(name).warn("remove it", "is not a feature gate of this version, and is ignored")
		default:
			continue // validation reports it
		}
		delete(c.FeatureGates, name)
	}
}

// moveTo sets a field of v1beta4 from one of an older version, unless it is
// set already.
func (f from) moveTo(kind, path string, value *metav1.Duration, field **metav1.Duration) {
	if *field != nil {
		f.warn("remove it", "%s of %s is used instead", path, kind)
		return
	}
	*field = value
	if f.r.places[kind] == nil {
		f.r.places[kind] = places{}
	}
	f.r.places[kind][path] = f.node()
}
