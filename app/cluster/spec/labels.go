package spec

import (
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/validate/content"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/kubeadm/wire"
)

// PlaneTaint keeps ordinary pods off a control plane.
const PlaneTaint = config.ControlPlaneRole + ":" + string(corev1.TaintEffectNoSchedule)

// Labeling has the labels ("key=value") and taints ("key=value:effect") that the file gives a Node.
type Labeling struct {
	// Lasting ones come back if something removes them.
	Lasting []string `json:"lasting,omitempty"`
	// Initial ones, those of nodeRegistration, are set once: agents remove such taints when they start.
	Initial []string `json:"initial,omitempty"`
	// Decides says that the file decides whether a control plane has PlaneTaint, and RunsPods that it
	// must not have it.
	Decides  bool `json:"decides,omitempty"`
	RunsPods bool `json:"runsPods,omitempty"`
	// Balanced says that a control plane runs pods, so that load balancers such as MetalLB must use it.
	Balanced bool `json:"balanced,omitempty"`
}

// Labeling returns the labels and taints of a host, sorted.
func (s *Spec) Labeling(h Host) (m Labeling) {
	labels := s.givenLabels(h)
	for key, value := range labels {
		m.Lasting = append(m.Lasting, key+"="+value)
	}
	lasting := s.lastingTaints(h)
	for _, t := range lasting {
		m.Lasting = append(m.Lasting, t.ToString())
	}
	node := s.Registration(h)
	listed := h.Role == Worker || s.planeTaints || h.registration.Taints != nil
	for _, t := range node.Taints {
		if listed && !slices.Contains(lasting, t) {
			m.Initial = append(m.Initial, t.ToString())
		}
	}
	for _, a := range node.KubeletArgs {
		for label := range strings.SplitSeq(a.Value, ",") {
			key, value, _ := strings.Cut(strings.TrimSpace(label), "=")
			if _, overridden := labels[key]; a.Name == "node-labels" && !overridden && labelProblem(key, value) == "" && !isReservedLabel(key) {
				m.Initial = append(m.Initial, key+"="+value)
			}
		}
	}
	m.Lasting, m.Initial = sortedSet(m.Lasting), sortedSet(m.Initial)
	if h.Role == ControlPlane {
		m.Decides, m.RunsPods = listed || s.runPods != nil, s.runPods != nil && *s.runPods
		_, excluded := labels[corev1.LabelNodeExcludeBalancers]
		m.Balanced = m.RunsPods && !excluded
	}
	return m
}

// lastingTaints returns those of a host's role, and its own.
func (s *Spec) lastingTaints(h Host) (list []corev1.Taint) {
	given := slices.Concat(s.roles[h.Role].Taints, h.own.Taints)
	if h.Role == ControlPlane && s.runPods != nil && !*s.runPods {
		given = append(given, wire.Taint{Key: config.ControlPlaneRole, Effect: corev1.TaintEffectNoSchedule})
	}
	for _, t := range given {
		list = withTaint(list, corev1.Taint{Key: t.Key, Value: t.Value, Effect: t.Effect})
	}
	return list
}

// withLastingTaints returns the taints with which a host registers, so that no pod gets there first.
func (s *Spec) withLastingTaints(h Host, initial []corev1.Taint) []corev1.Taint {
	list := slices.Clone(initial)
	if h.Role == ControlPlane && s.runPods != nil && *s.runPods {
		list = slices.DeleteFunc(list, func(t corev1.Taint) bool { return t.ToString() == PlaneTaint })
	}
	for _, t := range s.lastingTaints(h) {
		list = withTaint(list, t)
	}
	return list
}

func withTaint(list []corev1.Taint, t corev1.Taint) []corev1.Taint {
	return append(slices.DeleteFunc(list, func(other corev1.Taint) bool { return other.MatchTaint(&t) }), t)
}

// labelProblem returns why Kubernetes refuses a label, or the key and value of a taint.
func labelProblem(key, value string) string {
	switch {
	case len(content.IsLabelKey(key)) > 0:
		return fmt.Sprintf("the key %.80q is not [DOMAIN/]NAME, with a name of up to 63 letters, digits, -, _ and .", key)
	case len(content.IsLabelValue(value)) > 0:
		return fmt.Sprintf("the value %.80q is not up to 63 letters, digits, -, _ and ., with a letter or digit at both ends", value)
	}
	return ""
}

// kubeletsOwn are the labels that the kubelet sets back whenever it starts.
var kubeletsOwn = []string{
	corev1.LabelHostname, corev1.LabelOSStable, corev1.LabelArchStable, "beta.kubernetes.io/os", "beta.kubernetes.io/arch",
}

func (l *loader) checkLabels(at string, labels map[string]string) {
	for key, value := range labels {
		switch problem := labelProblem(key, value); {
		case problem != "":
			l.problem(at+"."+key, "", "%s", problem)
		case key == config.ControlPlaneRole:
			l.problem(at+"."+key, "remove it", "follows from the host's role")
		case slices.Contains(kubeletsOwn, key):
			l.problem(at+"."+key, "remove it", "is set by the kubelet")
		}
	}
}

func (l *loader) checkTaints(list string, taints []wire.Taint) {
	effects := []corev1.TaintEffect{corev1.TaintEffectNoSchedule, corev1.TaintEffectPreferNoSchedule, corev1.TaintEffectNoExecute}
	for i, t := range taints {
		same := func(other wire.Taint) bool { return other.Key == t.Key && other.Effect == t.Effect }
		switch at, problem := fmt.Sprintf("%s[%d]", list, i), labelProblem(t.Key, t.Value); {
		case problem != "":
			l.problem(at, "", "%s", problem)
		case !slices.Contains(effects, t.Effect):
			l.problem(at+".effect", "use NoSchedule, PreferNoSchedule or NoExecute", "%.80q is not an effect", t.Effect)
		case t.Key == config.ControlPlaneRole:
			l.problem(at+".key", "remove it, and set runPodsOnControlPlanes: false", "has a setting of its own")
		case strings.HasPrefix(t.Key, "node.kubernetes.io/"):
			l.problem(at+".key", "choose another key", "is set and removed by Kubernetes")
		case slices.ContainsFunc(taints[:i], same):
			l.problem(at, "remove one of them", "has the key and the effect of an earlier taint")
		}
	}
}

// checkPlaneTaints refuses a file that both asks for PlaneTaint and does not.
func (l *loader) checkPlaneTaints() {
	lists := [][]corev1.Taint{}
	if l.planeTaints {
		lists = append(lists, l.controlPlanes.Node.Taints)
	}
	for _, h := range l.Present(ControlPlane) {
		lists = append(lists, h.registration.Taints)
	}
	listed := slices.ContainsFunc(slices.Concat(lists...), func(t corev1.Taint) bool { return t.ToString() == PlaneTaint })
	if listed && l.runPods != nil && *l.runPods {
		l.problem("runPodsOnControlPlanes", "remove one of them", "contradicts the taint %s in nodeRegistration", PlaneTaint)
	}
}
