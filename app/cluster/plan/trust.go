package plan

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"github.com/hactl/hactl/app/cluster/advice"
	"github.com/hactl/hactl/app/cluster/plan/verify"
	"github.com/hactl/hactl/app/cluster/plan/view"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/config/textfile"
)

// caHash matches the hash of a CA, as in a join command.
var caHash = regexp.MustCompile(`^sha256:[0-9a-f]{64}$`)

// confirmed returns what at least two of some untrusted hosts say of their cluster. One alone speaks
// only for itself.
func (b *builder) confirmed(hosts []spec.Host, claims func(*view.HostState) []string) (agreed []string) {
	speaker := map[string]string{}
	for _, h := range hosts {
		for _, claim := range claims(b.Facts(h)) {
			if first, made := speaker[claim]; !made {
				speaker[claim] = h.Name
			} else if first != h.Name && !slices.Contains(agreed, claim) {
				agreed = append(agreed, claim)
			}
		}
	}
	return agreed
}

// witnesses returns the hosts whose word on the cluster's identity can refuse this plan.
func (b *builder) witnesses() []spec.Host {
	return where(b.Answering(view.AllRoles...), func(h spec.Host) bool { return !h.Role.Untrusted() || !b.Intent.Rescues() })
}

// strangers returns the workers and load balancers that, by their own word, are not of this cluster.
// A rescue leaves them alone.
func (b *builder) strangers() (found []*verify.Violation) {
	var cas []string
	var etcdCA string
	for _, h := range b.Answering(spec.ControlPlane) {
		if f := b.Facts(h); f.CACertHash != "" {
			cas = append(append(cas, f.CACertHash), f.OtherCACertHashes...)
			etcdCA = cmp.Or(etcdCA, f.EtcdCACertHash)
		}
	}
	if len(cas) == 0 {
		cas = b.confirmed(b.Answering(spec.Worker), func(f *view.HostState) []string {
			return where(append([]string{f.CACertHash}, f.OtherCACertHashes...), caHash.MatchString)
		})
	}
	endpoints := b.confirmed(b.Answering(spec.Worker), b.endpointsOf)
	for _, h := range b.Answering(spec.LoadBalancer, spec.Worker) {
		f := b.Facts(h)
		otherCA := len(cas) > 0 && f.CACertHash != "" && !slices.Contains(cas, f.CACertHash)
		otherEtcd := etcdCA != "" && f.EtcdCACertHash != "" && f.EtcdCACertHash != etcdCA || f.Etcd.ClusterID != ""
		// Without a control plane, the workers' endpoint would be taken for the cluster's; see identify.
		otherEndpoint := len(b.joined(spec.ControlPlane)) == 0 && slices.ContainsFunc(b.endpointsOf(f), func(endpoint string) bool {
			return endpoint != b.EndpointOf(&b.Spec.Cluster).String() && !slices.Contains(endpoints, endpoint)
		})
		switch {
		case otherCA || otherEtcd:
			found = append(found, verify.Violates(h.Name, "it belongs to another cluster", nil, "remove "+h.Name+" from the file"))
		case otherEndpoint: // a change of the endpoint may not have reached it
			what := "it uses the endpoint " + textfile.Foreign(strings.Join(slices.Compact(b.endpointsOf(f)), " and ")) +
				", but the file has " + b.EndpointOf(&b.Spec.Cluster).String()
			found = append(found, verify.Violates(h.Name, what, nil,
				"if it belongs to another cluster, remove "+h.Name+" from the file",
				"if the endpoint has changed, reset it: "+advice.On(h.Name, "hactl reset --force"),
				"then let it join again: hactl cluster apply --lost "+h.Name))
		}
	}
	return found
}

// setAside returns the refusals that a rescue gets past by leaving their workers and load balancers alone.
// Broken are the violations of its finished plan.
func (b *builder) setAside(broken []*verify.Violation) (aside []*verify.Violation) {
	if !b.Intent.Rescues() || b.hasOnlyForeignBalancers() {
		return nil
	}
	for _, h := range b.Answering(spec.LoadBalancer, spec.Worker) {
		if fault := b.refusals.Of(h.Name); fault != nil {
			aside = append(aside, &verify.Violation{Host: h.Name, Fault: fault})
		} else if i := slices.IndexFunc(broken, func(v *verify.Violation) bool { return v.Host == h.Name }); i >= 0 {
			aside = append(aside, broken[i])
		}
	}
	return aside
}

// hasOnlyForeignBalancers reports whether several load balancers agree that a recovery has the wrong
// endpoint or the wrong hosts, and none contradicts them.
func (b *builder) hasOnlyForeignBalancers() bool {
	balancers := b.Present(spec.LoadBalancer)
	isOurs := func(h spec.Host) bool { return !verify.IsForeign(b.View, &b.Plan, h) }
	return b.Intent == view.Rebuild && len(balancers) > 1 && !slices.ContainsFunc(balancers, isOurs)
}
