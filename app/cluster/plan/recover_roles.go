package plan

import (
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/app/cluster/plan/diagnosis"
	"github.com/hactl/hactl/app/cluster/plan/labeling"
	"github.com/hactl/hactl/app/cluster/plan/step"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/release"
	"github.com/hactl/hactl/etcd/history"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/phases/node/marknode"
)

// listNodes prints NAME=CREATED for each Node, and appends =control-plane if it has that role. JSONPath could not tell
// an empty label from a missing one.
const listNodes = `go-template={{range .items}}{{.metadata.name}}={{.metadata.creationTimestamp}}` +
	`{{range $key, $_ := .metadata.labels}}{{if eq $key "` + config.ControlPlaneRole + `"}}=control-plane{{end}}{{end}} {{end}}`

// awaitNodes returns the task that waits for the Nodes of some hosts.
func (r *recoverer) awaitNodes(nodes []spec.Host) step.Task {
	via := r.plane()
	register := watch(via, step.Register, names(nodes))
	register.Command = Kubectl(r.Spec, via, "get", "nodes", "--output", listNodes)
	register.Since = r.run.Began.Add(-tokenLeeway)
	if r.kind == history.LostQuorum { // a Node that has joined just before keeps what people have changed since
		register.Since = r.run.Began.Truncate(time.Second)
	}
	return task(via, "the chosen data may lack Nodes", register)
}

// markPlanes gives the control planes that have not joined again their role, which no kubelet may give to its own Node.
func (r *recoverer) markPlanes(planes []spec.Host) {
	planes = where(planes, func(h spec.Host) bool { return !h.Absent })
	if len(planes) == 0 {
		return
	}
	register := r.awaitNodes(planes)
	register.Shortfall = &faults.Finding{
		What: "the roles of the control planes are not checked",
		Fix:  faults.Words(diagnosis.RepairCommand),
	}
	r.add(step.Stage{Name: "register", Pace: step.Serial}, register)
	r.correctRoles(planes, "if its Node lacks the role of a control plane", func(h spec.Host) labeling.Edit {
		// The label comes last, so that a repeated run finds work that is left.
		edit := labeling.Edit{Labels: []string{config.ControlPlaneRole + "="}}
		if !r.Spec.Labeling(h).Balanced {
			edit.Labels = append(edit.Labels, corev1.LabelNodeExcludeBalancers+"=")
		}
		for _, t := range r.Spec.Registration(h).Taints {
			edit.Taints = append(edit.Taints, t.ToString())
		}
		return edit
	})
}

// correctRoles edits those Nodes of some hosts that the latest step Register has found with another role.
func (r *recoverer) correctRoles(hosts []spec.Host, reason string, editOf func(spec.Host) labeling.Edit) {
	list := when(step.IfWrongRole, tasks(hosts, reason, func(h spec.Host) []step.Step { return r.editNode(h, editOf(h)) }))
	for i, h := range hosts {
		list[i].Shortfall = &faults.Finding{
			What: "the Node " + h.Name + " has the wrong role",
			Fix:  faults.Words("see what it needs: hactl cluster status"),
		}
	}
	r.add(step.Stage{Name: "set roles", Pace: step.Parallel}, list...)
}

// editNode returns the steps that set the taints of a Node, and then its labels.
func (r *recoverer) editNode(h spec.Host, edit labeling.Edit) (steps []step.Step) {
	via := r.plane()
	run := func(verb string, arguments []string) {
		if len(arguments) > 0 {
			args := slices.Concat([]string{verb, "nodes", h.Name}, arguments, []string{"--overwrite"})
			steps = append(steps, command(via, Kubectl(r.Spec, via, args...)...).does(step.LabelsNodes).Titled("kubectl "+verb))
		}
	}
	run("taint", edit.Taints)
	run("label", edit.Labels)
	return steps
}

// labelNewNodes waits for the Nodes that the chosen data lacks, and gives them the labels and taints of the file.
// The other Nodes keep those of that data, but a worker must not pass for a control plane that had its name.
func (r *recoverer) labelNewNodes() {
	if len(r.joined(spec.ControlPlane)) == 0 {
		return
	}
	nodes := where(append(r.joined(spec.ControlPlane, spec.Worker), r.plain...), func(h spec.Host) bool { return !h.Absent })
	r.add(step.Stage{Name: "register", Pace: step.Serial}, r.awaitNodes(nodes))
	if r.lead.Role == spec.Etcd { // any other recovery removes the Nodes of former control planes
		workers := where(nodes, func(h spec.Host) bool { return h.Role == spec.Worker })
		r.correctRoles(workers, "if its Node has the role of a control plane", func(spec.Host) labeling.Edit {
			return labeling.Edit{Labels: []string{config.ControlPlaneRole + "-", corev1.LabelNodeExcludeBalancers + "-"}}
		})
	}
	list := tasks(nodes, "if its Node is new", func(h spec.Host) []step.Step {
		return append(r.editNode(h, labeling.ForNewNode(r.Spec.Labeling(h))), r.annotateSocket(h)...)
	})
	r.add(step.Stage{Name: "label and taint", Pace: step.Parallel}, when(step.IfNew, list)...)
}

// annotateSocket returns the step that tells kubeadm the runtime of a node, in the versions whose join does that.
// Only the file can say which it is.
func (r *recoverer) annotateSocket(h spec.Host) []step.Step {
	socket := r.Spec.Registration(h).CRISocket
	if socket == "" || r.Spec.Cluster.Enabled(release.LocalCRISocket) {
		return nil
	}
	via := r.plane()
	annotate := Kubectl(r.Spec, via, "annotate", "nodes", "--overwrite", h.Name, marknode.SocketAnnotation+"="+socket)
	return []step.Step{command(via, annotate...).does(step.WritesObjects).Titled("kubectl annotate")}
}
