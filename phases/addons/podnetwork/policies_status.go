package podnetwork

import (
	"context"
	"slices"
	"strings"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/internal/addons/netpolicy"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/report"
)

// startTime is how long the controller of a new or rebooted node may take.
const startTime = time.Minute

// Enforcement is what status says of NetworkPolicies.
type Enforcement struct {
	// State is "" unless the cluster has hactl's flannel.
	State netpolicy.State
	// Starting names the pods of the controller that are not ready yet.
	Starting []string
	// Other is NAMESPACE/NAME of a DaemonSet that enforces them and is not hactl's.
	Other    string
	Findings []faults.Finding
	Advice   []string

	lacksController bool
}

// NoteLeftRules adds the finding for a node that has the controller's rules, if the cluster has no controller.
func (e *Enforcement) NoteLeftRules() {
	if e.lacksController {
		e.Findings = append(e.Findings, faults.Finding{
			Code: faults.PoliciesLeft,
			What: "the nodes still have the rules of a policy controller that is gone", Why: "they hit the new pods that get old addresses",
		}.With(
			faults.AnyControlPlane.Run("bring it back", "hactl node network-policies on"),
			faults.AnyControlPlane.Run("or remove them", "hactl node network-policies clean")))
	}
}

// ReadEnforcement changes nothing, and leaves out what it cannot read.
func ReadEnforcement(ctx context.Context, api kube.API, now time.Time) (e Enforcement) {
	var sets appsv1.DaemonSetList
	if api.List(ctx, &sets, "", "") != nil {
		return e
	}
	e.Other = netpolicy.FirstEnforcer(sets.Items)
	isOwnFlannel := func(d appsv1.DaemonSet) bool { return d.Namespace == metav1.NamespaceSystem && d.Name == ObjectName }
	if !slices.ContainsFunc(sets.Items, isOwnFlannel) {
		if e.Other == "" && slices.ContainsFunc(sets.Items, runsFlannel) {
			e.adviseOfIgnored(listPolicies(ctx, api), "add a controller such as kube-router")
		}
		return e
	}
	have, err := netpolicy.Read(ctx, api)
	if err != nil {
		return e
	}
	e.State = have.State
	e.lacksController = have.Mode == "" && have.State != netpolicy.On
	switch {
	case have.State == netpolicy.On:
		e.judgeNodes(ctx, api, have, now)
	case have.State == netpolicy.Trial:
		e.Findings = append(e.Findings, faults.Finding{
			Code: faults.PoliciesUnchosen, What: "the installation of the policy controller has not ended",
		}.With(choices()...))
	case have.Mode == netpolicy.Enforce:
		e.Findings = append(e.Findings, faults.Finding{
			Code: faults.PoliciesLeft,
			What: "the removal of the policy controller has not ended", Why: "it still enforces NetworkPolicies",
		}.With(faults.AnyControlPlane.Run("remove it", "hactl node network-policies "+string(have.State))))
	case e.Other != "":
	case have.State == netpolicy.Off:
		e.adviseOfIgnored(listPolicies(ctx, api), "apply the file with networkPolicies: true")
	default:
		e.askToChoose(listPolicies(ctx, api))
	}
	return e
}

func runsFlannel(d appsv1.DaemonSet) bool {
	return slices.ContainsFunc(d.Spec.Template.Spec.Containers, func(c corev1.Container) bool { return strings.Contains(c.Image, "flannel") })
}

// listPolicies returns the first names, "" if there is none.
func listPolicies(ctx context.Context, api kube.API) string {
	var policies networkingv1.NetworkPolicyList
	_ = api.List(ctx, &policies, "", "")
	var names []string
	for _, p := range policies.Items {
		names = append(names, p.Namespace+"/"+p.Name)
	}
	return report.Names(names, report.Most)
}

func (e *Enforcement) adviseOfIgnored(policies, fix string) {
	if policies != "" {
		e.Advice = append(e.Advice, "flannel ignores NetworkPolicies, so these restrict no traffic: "+policies+". To enforce them, "+fix+".")
	}
}

func choices() []faults.Action {
	return []faults.Action{
		faults.Say("set networkPolicies to true or false in the cluster's file, and apply it"),
		faults.Say("without such a file, run on a control plane: hactl node network-policies on, or off"),
	}
}

func (e *Enforcement) askToChoose(policies string) {
	if policies == "" {
		e.Advice = append(e.Advice, "NetworkPolicies are not enforced; set networkPolicies to true or false in the cluster's file, "+
			"and apply it, or run hactl node network-policies on or off")
		return
	}
	e.Findings = append(e.Findings, faults.Finding{
		Code: faults.PoliciesUnchosen, What: "these NetworkPolicies restrict no traffic: " + policies,
		Why: "the cluster has no policy controller; read them before you enforce them, because they may cut applications off",
	}.With(choices()...))
}

func (e *Enforcement) judgeNodes(ctx context.Context, api kube.API, have netpolicy.Controller, now time.Time) {
	if e.Other != "" {
		e.Advice = append(e.Advice, "both hactl's controller and DaemonSet "+e.Other+" enforce NetworkPolicies; "+
			"remove that, or set networkPolicies: false")
	}
	if have.Mode != netpolicy.Enforce {
		f := faults.Finding{Code: faults.ProtectionOff, What: "NetworkPolicies are not enforced", Why: "the controller's DaemonSet is missing"}
		f.Thing = "NetworkPolicies"
		e.Findings = append(e.Findings, f.With(faults.AnyControlPlane.Run("bring it back", "hactl node network-policies on")))
		return
	}
	gaps, _ := netpolicy.Gaps(ctx, api, netpolicy.Enforce)
	isStarting := func(g netpolicy.Gap) bool { return !g.LacksImage && !g.Crashes && now.Sub(g.Since) < startTime }
	lasting := slices.DeleteFunc(slices.Clone(gaps), isStarting)
	if len(lasting) == 0 {
		if len(gaps) > 0 {
			nodes, _ := netpolicy.Describe(gaps)
			e.Starting = []string{"the policy controller on " + nodes}
			e.Advice = append(e.Advice, "the policy controller is starting on "+nodes+"; until it runs, new pods there are not protected")
		}
		return
	}
	nodes, why := netpolicy.Describe(lasting)
	f := faults.Finding{Code: faults.PodsFailing, What: "NetworkPolicies do not protect the pods on " + nodes, Why: why}
	f.Thing = "pods of the policy controller"
	for _, g := range lasting {
		f.Affected = append(f.Affected, g.Node)
	}
	if len(lasting) == 1 {
		f.Node = lasting[0].Node
	}
	fix := netpolicy.LookAtPods()
	if lasting[0].LacksImage {
		fix = faults.Say("let the node reach the registry or a mirror, or apply the file with a new bundle")
	}
	e.Findings = append(e.Findings, f.With(fix))
}
