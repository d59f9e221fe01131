package addons

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/addons/nodedns"
	"github.com/hactl/hactl/internal/controlplane/failover"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/workflow"
)

const (
	dnsService = "kube-dns"
	theSet     = "the DaemonSet " + failover.DNSName
	preferOwn  = corev1.ServiceTrafficDistributionPreferSameNode
)

// nodeDNSPhase gives each node a pod like those of CoreDNS's Deployment, or takes these pods away.
func nodeDNSPhase() workflow.Phase[Task] {
	return workflow.Phase[Task]{
		Name: failover.DNSPhase, Title: "with failover: fast, run a DNS pod on each node", Flags: []string{"kubeconfig"}, Version: true,
		Writes:  []string{"DaemonSet kube-system/" + failover.DNSName, "Service kube-system/" + dnsService + ": trafficDistribution"},
		Skip:    func(*Task) string { return "" }, // a cluster without the setting may still have the pods
		Observe: observeNodeDNS,
		Apply: func(ctx context.Context, t *Task) error {
			return kube.Retry(ctx, t.API, t.Limit, "the DNS pods of the nodes", t.writeNodeDNS)
		},
	}
}

func observeNodeDNS(ctx context.Context, t *Task) (workflow.State, error) {
	n, err := t.readNodeDNS(ctx)
	if err != nil {
		return workflow.Missing, err
	}
	wasWritten := t.nodeDNSWritten
	t.nodeDNSWritten = false
	if !t.nodeDNSTold {
		t.nodeDNSTold = n.warn(ctx)
	}
	if !n.isWanted() {
		return workflow.DoneIf(!n.isSuperfluous(), nil)
	}
	follows := n.difference() == ""
	if !follows && wasWritten && n.set != nil { // no upgrade must fail for that
		workflow.Warn(ctx, "something, such as an admission webhook, changes "+theSet+"; to leave it alone: hactl diff --adopt '"+kube.Title(n.set)+"'")
		follows = true
	}
	return workflow.DoneIf(follows && !n.lacksPreference(), nil)
}

// warn reports whether it had anything to say.
func (n *nodeDNS) warn(ctx context.Context) bool {
	for _, c := range n.collisions {
		what := c.String()
		if n.set == nil {
			what = failover.NoDNS(what)
		}
		workflow.Warn(ctx, what+"; "+c.Fix().String())
	}
	if n.leftOut != "" && len(n.collisions) == 0 {
		workflow.Warn(ctx, failover.NoDNS(n.leftOut))
	}
	return n.leftOut != "" || len(n.collisions) > 0
}

// nodeDNS is what a cluster has for the DNS pods of its nodes. An object that it lacks is nil.
type nodeDNS struct {
	fast bool
	// leftOut says why a cluster with fast failover gets none.
	leftOut string
	// collisions keep the DaemonSet from being created. One that exists stays.
	collisions []nodeinfo.DNSCollision
	deployment *appsv1.Deployment
	set        *appsv1.DaemonSet
	service    *corev1.Service
	// isAdopted reports whether the user has told hactl to leave an object alone.
	isAdopted func(kube.Object) bool
}

// find returns nil for an object of kube-system that does not exist.
func find[T any, P interface {
	*T
	kube.Object
}](ctx context.Context, api kube.API, name string) (P, error) {
	object := P(new(T))
	object.SetNamespace(metav1.NamespaceSystem)
	object.SetName(name)
	err := api.Get(ctx, object)
	if apierrors.IsNotFound(err) {
		return nil, nil
	}
	return object, err
}

func (t *Task) readNodeDNS(ctx context.Context) (*nodeDNS, error) {
	api := kube.Patient(t.API, t.Limit)
	n := &nodeDNS{fast: t.Cluster.Failover == config.FailoverFast, isAdopted: func(kube.Object) bool { return false }}
	if except, is := t.API.(kube.Except); is {
		n.isAdopted = except.Leave
	}
	var setErr, deploymentErr, serviceErr error
	n.set, setErr = find[appsv1.DaemonSet](ctx, api, failover.DNSName)
	if setErr != nil || !n.fast && n.set == nil {
		return n, setErr
	}
	n.deployment, deploymentErr = find[appsv1.Deployment](ctx, api, CoreDNS)
	n.service, serviceErr = find[corev1.Service](ctx, api, dnsService)
	var nodes kube.NodeMetaList
	if err := cmp.Or(deploymentErr, serviceErr, api.List(ctx, &nodes, "", "")); err != nil || !n.fast {
		return n, err
	}
	n.leftOut = cmp.Or(n.otherOwner(t.Cluster), failover.WhyNoDNS(t.Cluster, len(nodes.Items)))
	if n.leftOut != "" {
		return n, nil
	}
	return n, n.findCollisions(ctx, api)
}

func (n *nodeDNS) findCollisions(ctx context.Context, api kube.API) error {
	var budgets policyv1.PodDisruptionBudgetList
	data, err := api.Raw(ctx, "/apis/policy/v1/namespaces/kube-system/poddisruptionbudgets")
	if err == nil {
		err = json.Unmarshal(data, &budgets)
	}
	if err != nil && !apierrors.IsNotFound(err) { // the dry run of init has no API yet
		return fmt.Errorf("read the disruption budgets of kube-system: %w", err)
	}
	n.collisions = nodedns.Like(&n.deployment.Spec.Template).Collisions(n.deployment, budgets.Items)
	if len(n.collisions) > 0 && n.set == nil {
		n.leftOut = n.collisions[0].String()
	}
	return nil
}

// otherOwner says who else looks after the cluster's DNS, "" if nobody does.
func (n *nodeDNS) otherOwner(c *config.Cluster) string {
	switch {
	case n.deployment != nil && installer(n.deployment) != "":
		return "CoreDNS belongs to " + textfile.Foreign(installer(n.deployment))
	case n.service != nil && installer(n.service) != "":
		return "the Service " + dnsService + " belongs to " + textfile.Foreign(installer(n.service))
	case c.DNS.Disabled, n.deployment == nil, n.service == nil:
		return "the cluster does not run hactl's CoreDNS"
	}
	return ""
}

func (n *nodeDNS) isWanted() bool { return n.fast && n.leftOut == "" }

// isSuperfluous reports whether the DaemonSet must go. Without the Deployment, its pods may be the last that answer.
func (n *nodeDNS) isSuperfluous() bool {
	return n.set != nil && !n.isWanted() && !n.isAdopted(n.set) && (!n.fast || n.deployment != nil)
}

// lacksPreference is false for any other value, which a user has chosen.
func (n *nodeDNS) lacksPreference() bool {
	return n.service.Spec.TrafficDistribution == nil && !n.isAdopted(n.service)
}

// difference says how the wanted DaemonSet differs from the cluster's, "" if it does not or is the user's.
func (n *nodeDNS) difference() string {
	want := n.daemonSet()
	switch {
	case n.isAdopted(want):
		return ""
	case n.set == nil:
		return "is missing"
	}
	if part := templateDifference(&n.set.Spec.Template, &want.Spec.Template); part != "" {
		return "does not follow the Deployment " + CoreDNS + ": it has " + part
	}
	return ""
}

// writeDaemonSet replaces the whole template, because a Put would keep what others have added to it.
func (t *Task) writeDaemonSet(ctx context.Context, n *nodeDNS) error {
	if n.difference() == "" {
		return nil
	}
	if n.set == nil {
		return t.API.Put(ctx, n.daemonSet())
	}
	n.set.Spec.Template = n.daemonSet().Spec.Template
	return t.API.Update(ctx, n.set)
}

// writeNodeDNS updates the Service instead of putting it, so that the phase of CoreDNS does not take the field for its own.
func (t *Task) writeNodeDNS(ctx context.Context) error {
	n, err := t.readNodeDNS(ctx)
	switch {
	case err != nil:
		return err
	case n.isWanted():
		if err := t.writeDaemonSet(ctx, n); err != nil {
			return err
		}
		t.nodeDNSWritten = true
		if !n.lacksPreference() {
			return nil
		}
		n.service.Spec.TrafficDistribution = new(preferOwn)
		return t.API.Update(ctx, n.service)
	case !n.isSuperfluous():
		return nil
	}
	if n.prefersOwn() { // first, because only the DaemonSet shows that the field is hactl's
		n.service.Spec.TrafficDistribution = nil
		if err := t.API.Update(ctx, n.service); err != nil {
			return err
		}
	}
	return t.API.Delete(ctx, n.set)
}

func (n *nodeDNS) prefersOwn() bool {
	return n.service != nil && n.service.Spec.TrafficDistribution != nil && *n.service.Spec.TrafficDistribution == preferOwn
}

// NodeDNSState reports on the DNS pods of the nodes. It returns nil for a cluster that neither has nor wants them.
func NodeDNSState(ctx context.Context, t *Task) (*nodeinfo.NodeDNS, error) {
	n, err := t.readNodeDNS(ctx)
	if err != nil || !n.fast && n.set == nil {
		return nil, err
	}
	state := &nodeinfo.NodeDNS{LeftOut: n.leftOut, Installed: n.set != nil, Preferred: n.prefersOwn(), Collisions: n.collisions}
	differs := func(what string) { state.Differences = append(state.Differences, what) }
	switch {
	case n.isSuperfluous():
		differs(theSet + " is no longer wanted")
	case n.isWanted() && n.difference() != "":
		differs(theSet + " " + n.difference())
	}
	if n.isWanted() && n.lacksPreference() {
		differs("the Service " + dnsService + " does not prefer the DNS pod on a client's own node")
	}
	return state, nil
}
