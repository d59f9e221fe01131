package plan

import (
	"encoding/json"
	"reflect"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/app/cluster/internal/plan/step"
	"github.com/hactl/hactl/app/cluster/internal/plan/view"
	"github.com/hactl/hactl/app/cluster/internal/spec"
	"github.com/hactl/hactl/phases/kubelet"
)

// MarksRecord is the ConfigMap in kube-system that lists the labels and taints which the file has
// given each Node. An annotation would let a kubelet choose what is removed from its Node.
const MarksRecord = "hactl-node-marks"

// excludedFromBalancers is the label that a control plane gets when it joins.
const excludedFromBalancers = corev1.LabelNodeExcludeBalancers + "="

// markEdit is the arguments of kubectl label and kubectl taint for one Node.
type markEdit struct{ labels, taints []string }

func isTaint(mark string) bool { return strings.Contains(mark, ":") }

// markKey returns what a Node can have only once: a label's key, or a taint's key and effect.
func markKey(mark string) string {
	rest, effect, tainted := strings.Cut(mark, ":")
	key, _, _ := strings.Cut(rest, "=")
	if tainted {
		return key + ":" + effect
	}
	return key
}

func (e *markEdit) add(argument string) {
	list := &e.labels
	if isTaint(argument) {
		list = &e.taints
	}
	if !slices.Contains(*list, argument) {
		*list = append(*list, argument)
	}
}

func marksOf(n corev1.Node) (list []string) {
	for key, value := range n.Labels {
		list = append(list, key+"="+value)
	}
	for _, t := range n.Spec.Taints {
		list = append(list, t.ToString())
	}
	return list
}

// markNodes gives all nodes their labels and taints, and then records those. The cluster cannot say
// in a recovery which it has, so that is left to the next apply.
func (b *builder) markNodes(newcomers []spec.Host) {
	if b.Intent != view.Converge || b.Spec.Keeps(spec.KeepMarks) {
		return
	}
	record, edits, due := map[string]spec.Marks{}, map[string]markEdit{}, false
	for name, m := range b.Now().Marks {
		if _, exists := b.Nodes[name]; exists {
			record[name] = m
		}
	}
	hosts := where(b.joined(spec.ControlPlane, spec.Worker), func(h spec.Host) bool { return !h.Absent })
	for _, h := range hosts {
		want := b.Spec.Marks(h)
		old, recorded := b.Now().Marks[h.Name]
		var e markEdit
		if b.Facts(h).Joined() {
			e = b.editMarks(h, want)
			if want.Balanced && !old.Balanced && len(e.labels) == 0 { // that alone is not worth a new record
				old.Balanced = true
			}
			// A cluster from before the record gets one only when the file asks for something new.
			due = due || recorded && !reflect.DeepEqual(old, want) || !recorded && (len(want.Lasting) > 0 || want.RunsPods)
		} else { // it registers with all the others
			e.labels = where(want.Lasting, func(mark string) bool { return !isTaint(mark) })
			if want.Balanced {
				e.add(corev1.LabelNodeExcludeBalancers + "-")
			}
			due = due || recorded || h.Role == spec.ControlPlane || len(want.Lasting)+len(want.Initial) > 0
		}
		record[h.Name] = want
		if len(e.labels)+len(e.taints) > 0 {
			edits[h.Name], due = e, true
		}
	}
	var steps []step.Step
	if unregistered := where(newcomers, func(h spec.Host) bool { return len(edits[h.Name].labels) > 0 }); len(unregistered) > 0 {
		steps = append(steps, watch(b.lead, step.AwaitNodes, names(unregistered)))
	}
	steps = append(steps, b.markSteps("label", step.WritesObjects, hosts, func(h spec.Host) []string { return edits[h.Name].labels })...)
	steps = append(steps, b.markSteps("taint", step.AffectsPods, hosts, func(h spec.Host) []string { return edits[h.Name].taints })...)
	b.add(step.Stage{Name: "label and taint", Pace: step.Serial}, task(b.lead, "Nodes differ from the file", steps...))
	if due {
		b.add(step.Stage{Name: "record", Pace: step.Serial, OnFailure: step.SpareWorkers},
			task(b.lead, "remember the labels and taints of the file", b.recordMarks(record)))
	}
}

// planeRule is what a file says about the taint of a control plane.
type planeRule int

const (
	unmanaged   planeRule = iota // nothing
	asListed                     // the Node has the taint if it would register with it
	schedulable                  // the Node must not have the taint
)

func ruleOf(m spec.Marks) planeRule {
	switch {
	case m.RunsPods:
		return schedulable
	case m.Decides:
		return asListed
	}
	return unmanaged
}

// editMarks compares a Node with what the file wants now, and wanted before.
func (b *builder) editMarks(h spec.Host, want spec.Marks) (e markEdit) {
	has := marksOf(b.Now().Nodes[h.Name])
	old, recorded := b.Now().Marks[h.Name]
	if !recorded {
		old = b.guessMarks(h, want, has)
	}
	set := slices.Concat(want.Lasting, where(want.Initial, func(mark string) bool { return !slices.Contains(old.Initial, mark) }))
	unset := slices.Concat(old.Lasting, old.Initial)
	registers := slices.ContainsFunc(b.Spec.Registration(h).Taints, func(t corev1.Taint) bool { return t.ToString() == spec.PlaneTaint })
	before, after := ruleOf(old), ruleOf(want)
	switch {
	case h.Role != spec.ControlPlane:
	case after == schedulable:
		unset = append(unset, spec.PlaneTaint)
	case after == before:
	case before == unmanaged && !registers: // the file's first list of taints lacks it
		unset = append(unset, spec.PlaneTaint)
	case before != unmanaged && registers:
		set = append(set, spec.PlaneTaint)
	}
	if want.Balanced && !old.Balanced {
		unset = append(unset, excludedFromBalancers)
	} else if old.Balanced && !want.RunsPods {
		set = append(set, excludedFromBalancers)
	}
	for _, mark := range set {
		if !slices.Contains(has, mark) {
			e.add(mark)
			b.noteMarkOverride(h, mark, has, old)
		}
	}
	for _, mark := range unset {
		sameKey := func(other string) bool { return markKey(other) == markKey(mark) }
		// One whose value someone else has changed is no longer the file's.
		if slices.Contains(has, mark) && !slices.ContainsFunc(slices.Concat(set, want.Initial), sameKey) {
			e.add(markKey(mark) + "-")
		}
	}
	return e
}

// guessMarks stands in for the record of a Node that has none. It only keeps initial marks from being
// set again, and names what may be an edit of the file.
func (b *builder) guessMarks(h spec.Host, want spec.Marks, has []string) (old spec.Marks) {
	var registered []string
	for _, flag := range kubelet.ParseFlags(b.Facts(h).KubeletFlags) {
		if name := kubelet.FlagName(flag); name == "node-labels" || name == "register-with-taints" {
			_, value, _ := strings.Cut(flag, "=")
			for mark := range strings.SplitSeq(value, ",") {
				registered = append(registered, mark, mark+"=")
			}
		}
	}
	for _, mark := range want.Initial {
		unknown := h.Role == spec.ControlPlane && isTaint(mark) // its kubelet's flags do not have them
		if unknown && !slices.Contains(has, mark) {
			b.note("%s lacks the taint %s of nodeRegistration, which something may have removed; to set it, move it to taints", h.Name, mark)
		}
		if unknown || slices.Contains(registered, mark) {
			old.Initial = append(old.Initial, mark)
		}
	}
	old.Decides = want.Decides
	listed := slices.Contains(slices.Concat(want.Initial, want.Lasting), spec.PlaneTaint)
	if want.Decides && !want.RunsPods && slices.Contains(has, spec.PlaneTaint) && !listed {
		b.note("%s has the taint %s; to remove it, set runPodsOnControlPlanes: true", h.Name, spec.PlaneTaint)
	}
	return old
}

// markSteps returns one command of kubectl for all hosts that need the same arguments.
func (b *builder) markSteps(verb string, effect step.EffectKind, hosts []spec.Host, arguments func(spec.Host) []string) (steps []step.Step) {
	var order []string
	groups := map[string][]string{}
	for _, h := range hosts {
		if key := strings.Join(arguments(h), " "); key != "" {
			if groups[key] == nil {
				order = append(order, key)
			}
			groups[key] = append(groups[key], h.Name)
		}
	}
	for _, key := range order {
		args := slices.Concat([]string{verb, "nodes"}, groups[key], strings.Fields(key), []string{"--overwrite"})
		s := b.kubectl(args...).does(step.MarksNodes, effect).Titled("kubectl " + verb)
		for _, mark := range strings.Fields(key) {
			c := step.Change{Kind: step.Adds, What: verb + " " + mark, Hosts: groups[key]}
			if removed, isRemoved := strings.CutSuffix(mark, "-"); isRemoved {
				c.Kind, c.What = step.Removes, verb+" "+removed
			}
			if b.State.Cluster != nil || c.Kind == step.Adds { // a new cluster has never had the others
				s = s.Changing(c)
			}
		}
		if strings.Contains(key+" ", ":"+string(corev1.TaintEffectNoExecute)+" ") {
			b.note("a taint with NoExecute deletes the pods that do not tolerate it at once, whatever their disruption budgets")
		}
		steps = append(steps, s)
	}
	return steps
}

func (b *builder) recordMarks(record map[string]spec.Marks) step.Step {
	c := corev1.ConfigMap{
		TypeMeta:   metav1.TypeMeta{APIVersion: "v1", Kind: "ConfigMap"},
		ObjectMeta: metav1.ObjectMeta{Name: MarksRecord, Namespace: metav1.NamespaceSystem},
		Data:       map[string]string{},
	}
	for name, m := range record {
		c.Data[name] = string(b.encoded(json.Marshal(m)))
	}
	s := b.apply().does(step.WritesObjects).Reading(b.encoded(json.Marshal(c)))
	s.Source = MarksRecord
	return s
}
