package podnetwork

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/addons/netpolicy"
	"github.com/hactl/hactl/internal/controlplane/roster"
	"github.com/hactl/hactl/internal/defaults"
	"github.com/hactl/hactl/internal/defaults/unasked"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/machine/kmod"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/port/kube"
)

// Policies says whether a cluster that gets flannel also gets the policy controller. Later, only SwitchPhase changes that.
type Policies struct {
	Wish config.Switch
	// IsDefault says that a new cluster gets it without a Wish.
	IsDefault bool
	// Version is that of kube-router, "" for the default.
	Version string
}

// ExpectsController reports whether this machine must be able to run the controller, as far as it can tell without an API.
func (t *Task) ExpectsController(ctx context.Context) bool {
	isNew := t.Policies.IsDefault && !nodefiles.Any(ctx, t.Host, ConfigFile)
	return t.Wanted && (t.Policies.Wish == config.On || isNew)
}

// policyPlan is what phase pod-network does about NetworkPolicies.
type policyPlan struct {
	// record comes before all objects of flannel, so that a repeated run still knows that the cluster is new.
	record, objects []kube.Object
	// leftOut says why a new cluster does not get the controller.
	leftOut string
}

func (t *Task) planPolicies(ctx context.Context) (policyPlan, error) {
	api := kube.Patient(t.API, t.Config.Timeouts.KubernetesAPI)
	have, err := netpolicy.Read(ctx, api)
	if err != nil {
		return policyPlan{}, err
	}
	isUnset := have.State == netpolicy.Unset && have.Mode == ""
	switch wish := t.Policies.Wish; {
	case wish == config.Off && (isUnset || have.State == netpolicy.Off):
		return policyPlan{record: []kube.Object{policyRecord(netpolicy.Off)}}, nil
	case wish == config.Off:
		return policyPlan{}, mustSwitch(netpolicy.Off)
	case have.State == netpolicy.On:
		return t.withController(have)
	case wish == config.Unset && !t.Policies.IsDefault:
		return policyPlan{}, nil
	}
	isNew, err := t.isNew(ctx, api)
	switch {
	case err != nil:
		return policyPlan{}, err
	case isNew && isUnset:
		return t.planNewPolicies(ctx, api)
	case t.Policies.Wish == config.On:
		return policyPlan{}, mustSwitch(netpolicy.On)
	}
	return policyPlan{}, nil
}

func mustSwitch(to netpolicy.State) error {
	return faults.CodeUnsafe.Fault("--network-policies cannot change a cluster that has its pod network", nil,
		"leave the flag out, and run: hactl node network-policies "+string(to))
}

func (t *Task) planNewPolicies(ctx context.Context, api kube.API) (policyPlan, error) {
	if t.Policies.Wish == config.Unset && unasked.Origin(ctx, api) == defaults.Foreign {
		return policyPlan{}, nil
	}
	obstacle, err := t.policyObstacle(ctx, api)
	switch {
	case err != nil:
		return policyPlan{}, err
	case obstacle == "":
		return t.withController(netpolicy.Controller{})
	case t.Policies.Wish == config.On:
		return policyPlan{}, faults.CodePreflight.Fault("hactl cannot enforce NetworkPolicies here", errors.New(obstacle),
			"change that", netpolicy.GoOnWithout)
	}
	return policyPlan{leftOut: obstacle}, nil
}

func (t *Task) withController(have netpolicy.Controller) (policyPlan, error) {
	c := &t.Config.Cluster
	objects, err := controllerObjects(c, controllerImage(c, t.Policies.Version, have), netpolicy.Enforce)
	return policyPlan{record: []kube.Object{policyRecord(netpolicy.On)}, objects: objects}, err
}

// isNew reports whether the cluster has never had flannel, so that no pod can depend on open paths.
func (t *Task) isNew(ctx context.Context, api kube.API) (bool, error) {
	flannel := metav1.ObjectMeta{Name: ObjectName, Namespace: metav1.NamespaceSystem}
	for _, object := range []kube.Object{&appsv1.DaemonSet{ObjectMeta: flannel}, &corev1.ConfigMap{ObjectMeta: flannel}} {
		if err := api.Get(ctx, object); !apierrors.IsNotFound(err) {
			return false, err
		}
	}
	file, err := t.Host.Stat(ctx, ConfigFile)
	if err != nil {
		return true, nil
	}
	// A file that is older than the cluster is left from an earlier one.
	system := &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: metav1.NamespaceSystem}}
	if err := api.Get(ctx, system); err != nil && !apierrors.IsNotFound(err) {
		return false, err
	}
	return file.Changed.Before(system.CreationTimestamp.Time), nil
}

// policyObstacle returns why the controller must stay away, or "".
func (t *Task) policyObstacle(ctx context.Context, api kube.API) (string, error) {
	other, err := netpolicy.OtherEnforcer(ctx, api)
	if other != "" {
		return "DaemonSet " + other + " enforces them", nil
	}
	if err != nil || len(t.Config.Cluster.Networking.PodSubnets) < 2 {
		return "", err
	}
	node := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: t.Config.Node.Name}}
	if err := api.Get(ctx, node); err != nil {
		if t.Config.DryRun {
			return "", nil
		}
		return "", err
	}
	families := map[bool]bool{}
	for _, text := range roster.Addresses(node) {
		if address, err := netip.ParseAddr(text); err == nil {
			families[address.Is4()] = true
		}
	}
	if len(families) == 1 {
		return "with two IP families, each kubelet must name both of its addresses in node-ip", nil
	}
	return "", nil
}

// checkPolicyKernel is part of the preflight check.
func (t *Task) checkPolicyKernel(ctx context.Context) error {
	if !t.ExpectsController(ctx) {
		return nil
	}
	for _, module := range netpolicy.Modules() {
		if kmod.Lacks(ctx, t.Host, module) {
			return faults.CodePreflight.Fault("NetworkPolicies need the kernel module "+module+", which is not installed", nil,
				kmod.ExtraPackages, netpolicy.GoOnWithout)
		}
		files := kmod.BlockedBy(ctx, t.Host, module)
		if len(files) > 0 && !nodefiles.Any(ctx, t.Host, "/sys/module/"+module) {
			return faults.CodePreflight.Fault("NetworkPolicies need the kernel module "+module+", which this machine forbids", nil,
				"allow it in "+textfile.Foreign(strings.Join(files, ", ")), netpolicy.GoOnWithout)
		}
	}
	return nil
}

// pendingController returns why this node's pods are not protected yet, or "". A node that is offline may never get
// the image, which status then says.
func (t *Task) pendingController(ctx context.Context) string {
	have, err := netpolicy.Read(ctx, t.API)
	if err == nil && have.State != netpolicy.On {
		return ""
	}
	gaps, noGaps := netpolicy.Gaps(ctx, t.API, netpolicy.Enforce)
	if err := errors.Join(err, noGaps); err != nil {
		return textfile.Foreign(err.Error())
	}
	i := slices.IndexFunc(gaps, func(g netpolicy.Gap) bool { return g.Node == t.Config.Node.Name })
	if i < 0 || gaps[i].LacksImage && t.Policies.Wish != config.On {
		return ""
	}
	return "NetworkPolicies: " + gaps[i].Why
}
