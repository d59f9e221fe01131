package plan

import (
	"cmp"
	"encoding/json"
	"reflect"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/app/cluster/plan/labeling"
	"github.com/hactl/hactl/app/cluster/plan/step"
	"github.com/hactl/hactl/app/cluster/plan/view"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/phases/node/kubelet"
)

// LabelRecord is the ConfigMap in kube-system that lists the labels and taints which the file has
// given each Node. An annotation would let a kubelet choose what is removed from its Node.
const LabelRecord = "hactl-node-marks"

// labeler adds the stages that give Nodes the labels and taints of the file. Package labeling calls each of
// these an entry. "The record" is LabelRecord, from which the next run knows which entries the file has dropped.
type labeler struct{ *builder }

// labelNodes gives all nodes their labels and taints, and then records those. In a recovery, the cluster cannot
// say which it has, so that is left to the next apply.
func (b *builder) labelNodes(newcomers []spec.Host) {
	if b.Intent != view.Converge || b.Spec.Keeps(spec.KeepLabels) {
		return
	}
	l := &labeler{b}
	hosts := where(l.joined(spec.ControlPlane, spec.Worker), func(h spec.Host) bool { return !h.Absent })
	edits := map[string]labeling.Edit{}
	for _, h := range hosts {
		if edit := l.editOf(h); !edit.IsEmpty() {
			edits[h.Name] = edit
		}
	}
	var steps []step.Step
	if awaited := where(newcomers, func(h spec.Host) bool { return len(edits[h.Name].Labels) > 0 }); len(awaited) > 0 {
		steps = append(steps, watch(l.lead, step.AwaitNodes, names(awaited)))
	}
	steps = append(steps, l.editNodes(hosts, edits)...)
	l.add(step.Stage{Name: "label and taint", Pace: step.Serial}, task(l.lead, "Nodes differ from the file", steps...))
	if len(edits) > 0 || slices.ContainsFunc(hosts, l.needsRecord) {
		l.add(step.Stage{Name: "record", Pace: step.Serial, OnFailure: step.SpareWorkers},
			task(l.lead, "remember the labels and taints of the file", l.writeRecord(hosts)))
	}
}

// editOf returns what the Node of a host needs, and notes whose changes that undoes.
func (l *labeler) editOf(h spec.Host) labeling.Edit {
	want := l.Spec.Labeling(h)
	if !l.Facts(h).Joined() { // it registers with its taints
		return labeling.Edit{Labels: labeling.ForNewNode(want).Labels}
	}
	has := labeling.Of(l.Now().Nodes[h.Name])
	old, isRecorded := l.Now().LabelRecord[h.Name]
	if !isRecorded {
		old = l.guessRecord(h, want, has)
	}
	isPlaneTaint := func(t corev1.Taint) bool { return t.ToString() == spec.PlaneTaint }
	c := labeling.Comparison{
		Has:              has,
		Old:              old,
		Want:             want,
		IsControlPlane:   h.Role == spec.ControlPlane,
		RegistersTainted: slices.ContainsFunc(l.Spec.Registration(h).Taints, isPlaneTaint),
	}
	for _, entry := range c.Missing() {
		l.noteOverride(h, entry, c)
	}
	return c.Edit()
}

// guessRecord stands in for the record of a Node that has none. It only keeps initial entries from being
// set again, and names what may be an edit of the file.
func (l *labeler) guessRecord(h spec.Host, want spec.Labeling, has []string) spec.Labeling {
	old := spec.Labeling{Decides: want.Decides}
	registered := registeredWith(l.Facts(h).KubeletFlags)
	for _, entry := range want.Initial {
		isUnknown := h.Role == spec.ControlPlane && labeling.IsTaint(entry) // its kubelet's flags have no taints
		if isUnknown && !slices.Contains(has, entry) {
			l.note("%s lacks the taint %s of nodeRegistration, which something may have removed; "+
				"to set it, move it to taints", h.Name, entry)
		}
		if isUnknown || slices.Contains(registered, entry) {
			old.Initial = append(old.Initial, entry)
		}
	}
	isListed := slices.Contains(slices.Concat(want.Initial, want.Lasting), spec.PlaneTaint)
	fileOmitsTaint := want.Decides && !want.RunsPods && !isListed
	if fileOmitsTaint && slices.Contains(has, spec.PlaneTaint) {
		l.note("%s has the taint %s; to remove it, set runPodsOnControlPlanes: true", h.Name, spec.PlaneTaint)
	}
	return old
}

// registeredWith returns the entries in the flags of a kubelet. A label without a value may lack its "=" there.
func registeredWith(kubeletFlags string) (entries []string) {
	for _, flag := range kubelet.ParseFlags(kubeletFlags) {
		if name := kubelet.FlagName(flag); name == "node-labels" || name == "register-with-taints" {
			_, value, _ := strings.Cut(flag, "=")
			for entry := range strings.SplitSeq(value, ",") {
				entries = append(entries, entry, entry+"=")
			}
		}
	}
	return entries
}

// noteOverride names who has changed or removed an entry that the plan sets.
func (l *labeler) noteOverride(h spec.Host, entry string, c labeling.Comparison) {
	key := labeling.Key(entry)
	what := "the label " + key
	field := []string{"metadata", "labels", key}
	if labeling.IsTaint(entry) {
		what = "the taint " + key
		field = []string{"spec", "taints"}
	}
	present, hasKey := labeling.Find(c.Has, entry)
	switch {
	case hasKey && !slices.Contains(slices.Concat(c.Old.Lasting, c.Old.Initial), present):
		l.override("%s has set %s of %s", cmp.Or(l.managerOf("Node", h.Name, field...), "someone"), what, h.Name)
	case !hasKey && slices.Contains(c.Old.Lasting, entry):
		l.override("someone has removed %s of %s", what, h.Name)
	}
}

// needsRecord reports whether the record must be written for a host, even if no Node changes.
func (l *labeler) needsRecord(h spec.Host) bool {
	want := l.Spec.Labeling(h)
	old, isRecorded := l.Now().LabelRecord[h.Name]
	switch {
	case !l.Facts(h).Joined():
		hasEntries := len(want.Lasting)+len(want.Initial) > 0
		return isRecorded || hasEntries || h.Role == spec.ControlPlane
	case !isRecorded: // such a Node gets a record only when the file asks for something new
		return len(want.Lasting) > 0 || want.RunsPods
	}
	if want.Balanced { // that alone is not worth a new record
		old.Balanced = true
	}
	return !reflect.DeepEqual(old, want)
}

// writeRecord returns the step that records what the file gives the hosts. Other Nodes keep their part of the record.
func (l *labeler) writeRecord(hosts []spec.Host) step.Step {
	record := corev1.ConfigMap{
		TypeMeta:   metav1.TypeMeta{APIVersion: "v1", Kind: "ConfigMap"},
		ObjectMeta: metav1.ObjectMeta{Name: LabelRecord, Namespace: metav1.NamespaceSystem},
		Data:       map[string]string{},
	}
	for name, old := range l.Now().LabelRecord {
		if _, exists := l.Nodes[name]; exists {
			record.Data[name] = string(l.encoded(json.Marshal(old)))
		}
	}
	for _, h := range hosts {
		record.Data[h.Name] = string(l.encoded(json.Marshal(l.Spec.Labeling(h))))
	}
	s := l.apply().does(step.WritesObjects).Reading(l.encoded(json.Marshal(record)))
	s.Source = LabelRecord
	return s
}

// editNodes returns the steps that carry out edits, which are by the name of the host.
func (b *builder) editNodes(hosts []spec.Host, edits map[string]labeling.Edit) []step.Step {
	labels := func(h spec.Host) []string { return edits[h.Name].Labels }
	taints := func(h spec.Host) []string { return edits[h.Name].Taints }
	return append(
		b.editInGroups("label", step.WritesObjects, hosts, labels),
		b.editInGroups("taint", step.AffectsPods, hosts, taints)...)
}

// editInGroups returns one kubectl label or kubectl taint for all hosts that need the same arguments.
func (b *builder) editInGroups(verb string, effect step.EffectKind, hosts []spec.Host,
	argumentsOf func(spec.Host) []string,
) (steps []step.Step) {
	var order []string
	groups := map[string][]string{}
	for _, h := range hosts {
		if arguments := strings.Join(argumentsOf(h), " "); arguments != "" {
			if groups[arguments] == nil {
				order = append(order, arguments)
			}
			groups[arguments] = append(groups[arguments], h.Name)
		}
	}
	for _, arguments := range order {
		steps = append(steps, b.editGroup(verb, effect, groups[arguments], strings.Fields(arguments)))
	}
	return steps
}

func (b *builder) editGroup(verb string, effect step.EffectKind, nodes, arguments []string) step.Step {
	args := slices.Concat([]string{verb, "nodes"}, nodes, arguments, []string{"--overwrite"})
	s := b.kubectl(args...).does(step.LabelsNodes, effect).Titled("kubectl " + verb)
	for _, argument := range arguments {
		key, removes := strings.CutSuffix(argument, "-")
		if !removes {
			s = s.Changing(step.Change{Kind: step.Adds, What: verb + " " + argument, Hosts: nodes})
		} else if b.State.Cluster != nil { // a new cluster has never had it
			s = s.Changing(step.Change{Kind: step.Removes, What: verb + " " + key, Hosts: nodes})
		}
		if strings.HasSuffix(argument, ":"+string(corev1.TaintEffectNoExecute)) {
			b.note("a taint with NoExecute deletes the pods that do not tolerate it at once, " +
				"whatever their disruption budgets")
		}
	}
	return s
}

// ContestedNodes returns the nodes that have one of the file's labels or taints with another value.
func ContestedNodes(s *spec.Spec, c *view.Cluster) (names []string) {
	for _, h := range s.Present(spec.ControlPlane, spec.Worker) {
		has := labeling.Of(c.Nodes[h.Name])
		isContested := func(entry string) bool {
			return slices.ContainsFunc(has, func(other string) bool {
				return other != entry && labeling.Key(other) == labeling.Key(entry)
			})
		}
		if slices.ContainsFunc(s.Labeling(h).Lasting, isContested) {
			names = append(names, h.Name)
		}
	}
	return names
}
