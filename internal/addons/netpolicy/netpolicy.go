// Package netpolicy reads whether a cluster enforces NetworkPolicies with hactl's controller, and on which nodes that
// does not work. It changes nothing; package podnetwork installs and removes the controller.
package netpolicy

import (
	"context"
	"fmt"
	"regexp"
	"slices"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/internal/addons/podparts"
	"github.com/hactl/hactl/internal/port/kube"
)

// State is what has been chosen for a cluster.
type State string

// The states.
const (
	// Unset means that nobody has chosen, and that the cluster has not got the controller by default.
	Unset State = "unset"
	// Trial means that a running cluster is getting the controller, and has yet to pass the check with it.
	Trial State = "trial"
	On    State = "on"
	Off   State = "off"
)

// StateKey has the State in the controller's ConfigMap, which outlasts its other objects.
const StateKey = "state"

// Mode is what the pods of the controller do.
type Mode string

// The modes.
const (
	// Prepare only proves that a node has the image and the kernel's parts.
	Prepare Mode = "prepare"
	Enforce Mode = "enforce"
	// Remove deletes the rules, which would otherwise stay until the next boot.
	Remove Mode = "remove"
)

// ModeVariable has the Mode in the environment of the pods.
const ModeVariable = "MODE"

// RulesFile exists from before a node gets the controller's rules until they are gone, at the latest with a boot. It
// names their variant of iptables.
const RulesFile = "/run/hactl-network-policies/rules"

// GoOnWithout is the fix for whatever keeps a new cluster from getting the controller.
const GoOnWithout = "or go on without NetworkPolicies: networkPolicies: false in the cluster's file, or --network-policies=false"

// Controller is what a cluster has of it.
type Controller struct {
	State State
	// Mode and Image are "" without a DaemonSet.
	Mode  Mode
	Image string
}

// Fallback returns the state to which a failed installation goes back.
func (c Controller) Fallback() State {
	if c.State == Off {
		return Off
	}
	return Unset
}

// Meta returns the name of the controller's objects in kube-system.
func Meta() metav1.ObjectMeta {
	return metav1.ObjectMeta{Name: podparts.Policies.Object, Namespace: metav1.NamespaceSystem}
}

// Read returns the controller of a cluster.
func Read(ctx context.Context, api kube.API) (Controller, error) {
	record := &corev1.ConfigMap{ObjectMeta: Meta()}
	set := &appsv1.DaemonSet{ObjectMeta: Meta()}
	for _, object := range []kube.Object{record, set} {
		if err := api.Get(ctx, object); err != nil && !apierrors.IsNotFound(err) {
			return Controller{}, fmt.Errorf("read %s: %w", kube.Title(object), err)
		}
	}
	return Of(record.Data, &set.Spec.Template.Spec), nil
}

// Of returns the controller with this data in its ConfigMap, and these pods. Either is empty if its object is missing.
func Of(record map[string]string, pods *corev1.PodSpec) Controller {
	c := Controller{State: State(record[StateKey]), Mode: modeOf(pods)}
	if len(pods.Containers) > 0 {
		c.Image = pods.Containers[0].Image
	}
	switch {
	case slices.Contains([]State{Unset, Trial, On, Off}, c.State):
	case c.Mode == Enforce: // the ConfigMap is lost
		c.State = On
	default:
		c.State = Unset
	}
	return c
}

func modeOf(pod *corev1.PodSpec) Mode {
	for _, c := range pod.Containers {
		for _, v := range c.Env {
			if v.Name == ModeVariable {
				return Mode(v.Value)
			}
		}
	}
	return ""
}

// enforcer matches the images of the programs that enforce NetworkPolicies on a node.
var enforcer = regexp.MustCompile(`(calico[/-](node|calico)|cilium|antrea[\w-]*|kube-router|network-polic[\w-]*|weave-npc)(:[^/]*|@.*)?$`)

// IsEnforcer reports whether a DaemonSet other than hactl's is made to enforce NetworkPolicies.
func IsEnforcer(set *appsv1.DaemonSet) bool {
	pod := &set.Spec.Template.Spec
	isOwn := set.Namespace == metav1.NamespaceSystem && set.Name == podparts.Policies.Object
	enforces := slices.ContainsFunc(pod.Containers, func(c corev1.Container) bool {
		return enforcer.MatchString(c.Image) && !slices.Contains(slices.Concat(c.Command, c.Args), "--run-firewall=false")
	})
	return pod.HostNetwork && enforces && !isOwn
}

// FirstEnforcer returns NAMESPACE/NAME of the first such DaemonSet, or "". Pod Security lets a tenant create one, and
// only refuses its pods on the host's network. So outside kube-system, it must have a pod.
func FirstEnforcer(sets []appsv1.DaemonSet) string {
	for _, set := range sets {
		isAdmitted := set.Namespace == metav1.NamespaceSystem || set.Status.CurrentNumberScheduled > 0
		if isAdmitted && IsEnforcer(&set) {
			return set.Namespace + "/" + set.Name
		}
	}
	return ""
}

// OtherEnforcer is FirstEnforcer for all DaemonSets of a cluster.
func OtherEnforcer(ctx context.Context, api kube.API) (string, error) {
	var sets appsv1.DaemonSetList
	if err := api.List(ctx, &sets, "", ""); err != nil {
		return "", fmt.Errorf("list the DaemonSets: %w", err)
	}
	return FirstEnforcer(sets.Items), nil
}

// Modules returns the kernel's modules that the controller needs, and that flannel and kube-proxy do without.
func Modules() []string {
	return []string{"ip_set", "ip_set_hash_ip", "ip_set_hash_net", "xt_set", "xt_physdev", "xt_NFLOG"}
}
