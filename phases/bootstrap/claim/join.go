package claim

import (
	"context"
	"errors"
	"fmt"
	"path"
	"strings"

	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/workflow"
)

// Join is what JoinPhase works from.
type Join struct {
	Files host.Files
	// CA and Endpoint are those of the cluster that discovery found.
	CA       []byte
	Endpoint string
	// CACertPath is where a worker keeps the cluster's CA; "" on a control
	// plane, whose CA may have been brought by hand.
	CACertPath string
	// Before is what an earlier run noted, nil if there was none.
	Before *nodefiles.Record
	// Alone says that a phase runs alone, as to repair a member.
	Alone bool

	// Resumed says that an earlier run to join this cluster is continued.
	// Judge sets it.
	Resumed bool
}

// JoinPhase is the first phase of a join: whether it may begin on this node.
func JoinPhase() workflow.Phase[Join] {
	return phase([]string{nodefiles.JournalPath, config.KubernetesDir}, (*Join).Judge)
}

// Judge refuses a node of another cluster, and one that init made. The error
// is a *faults.Fault, or that of a file that cannot be read.
func (t *Join) Judge(ctx context.Context) (err error) {
	if err := t.noInit(ctx); err != nil {
		return err
	}
	t.Resumed, err = t.resuming(ctx)
	return err
}

// noInit refuses a join on a node that init has begun to make: of its own
// cluster it is a member already, and another one must not take its place
// unasked. A phase alone may repair a member.
func (t *Join) noInit(ctx context.Context) error {
	if !madeByInit(t.Before) || !begun(ctx, t.Files, t.Before) {
		return nil
	}
	file := path.Join(t.Before.Config["clusterConfiguration.certificatesDir"], "ca.crt")
	ca, err := nodefiles.ReadIfExists(ctx, t.Files, file)
	if err != nil {
		return err
	}
	if !certs.Overlap(ca, t.CA) {
		return faults.CodeUnsafe.Fault("this machine is a node of another cluster, which hactl init made",
			fmt.Errorf("%s says so, and %s is not the CA of the cluster at %s", nodefiles.JournalPath, file, t.Endpoint)).With(
			faults.Here.Run("if that cluster is no longer wanted, which deletes its data on this machine, etcd's too",
				"hactl reset").Then("then run the same command again"))
	}
	if t.Alone {
		return nil
	}
	return faults.CodeUnsafe.Fault("this machine is a member of the cluster already: hactl init made it its first control plane",
		fmt.Errorf("%s says so, and %s is the cluster's CA", nodefiles.JournalPath, file),
		"see it: hactl status",
		"if that init was interrupted, run it again: finished phases are kept")
}

// resuming says whether an earlier try of this node to join this cluster goes
// on: one of its files holds the cluster's CA. A node of another cluster is
// refused.
func (t *Join) resuming(ctx context.Context) (bool, error) {
	for _, name := range []string{"kubelet.conf", "bootstrap-kubelet.conf", "admin.conf"} {
		conf, err := nodefiles.TrustedKubeconfig(ctx, t.Files, name)
		if err != nil {
			return false, err
		}
		if conf == nil {
			continue
		}
		if !certs.Overlap(conf.Cluster.CertificateAuthorityData, t.CA) {
			return false, faults.CodeUnsafe.Fault("this machine is a node of another cluster",
				fmt.Errorf("%s names another CA than the cluster at %s has", nodefiles.Conf(name), t.Endpoint)).With(
				faults.Here.Run("if it should leave that cluster", "hactl reset").Then("then run the same command again"))
		}
		return true, nil
	}
	if t.CACertPath == "" {
		return false, nil
	}
	ca, err := nodefiles.ReadIfExists(ctx, t.Files, t.CACertPath)
	return certs.Overlap(ca, t.CA), err
}

// MustMatch returns a fault if the ClusterConfiguration that came with the command
// differs from the cluster's: what a file asks for and the cluster does not have
// would be lost silently.
func MustMatch(given, cluster *config.Cluster) error {
	if given == nil {
		return nil
	}
	differences, err := clusterDifferences(given, cluster)
	if err != nil || len(differences) == 0 {
		return err
	}
	return faults.CodePreflight.Fault("the ClusterConfiguration of the file differs from the cluster's",
		errors.New(strings.Join(differences, "\n")),
		"take the cluster's values into the file, or leave the ClusterConfiguration out: a join takes everything from the cluster",
		"to see the cluster's: hactl config view")
}

// SameLoadBalancer refuses a load balancer that is given for this node and
// differs from the cluster's. Both may be nil.
func SameLoadBalancer(own, cluster *config.LoadBalancer) error {
	switch {
	case own == nil:
		return nil
	case cluster == nil:
		return faults.CodePreflight.Fault("a load balancer on the control planes is configured for this node, and the cluster has none", errors.New("all control planes hold the virtual address together, so the cluster must know it"),
			"leave loadBalancer (--virtual-ip and its other flags) out",
			"or, to begin with it, on each control-plane node with the same configuration: hactl init phase upload-config hactl --config FILE && hactl init phase load-balancer all --config FILE")
	}
	differences := own.Differences(cluster)
	if len(differences) == 0 {
		return nil
	}
	return faults.CodePreflight.Fault("the load balancer that is configured for this node differs from the cluster's", errors.New(strings.Join(differences, "\n")),
		"leave the document HighAvailability (--virtual-ip and its other flags) out: a join takes it from the cluster; only interface is a node's own")
}
