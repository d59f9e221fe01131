package step

// Condition says when a task runs. What it asks is known only once earlier steps of the plan have run.
type Condition string

// The conditions. Each is about the task's host, unless it says otherwise.
const (
	Always Condition = ""
	// IfDiffers holds if the chosen data lacks its Node or a pod that ListPods has found there, or if that step has failed.
	IfDiffers Condition = "differs"
	// IfStrays holds if EndStrays has something to do there, and IfAnyStrays if that step has on any node.
	IfStrays    Condition = "has-strays"
	IfAnyStrays Condition = "any-has-strays"
	// IfHeld holds if EndStrays may have stopped its kubelet.
	IfHeld Condition = "kubelet-is-stopped"
	// IfNew holds if Register has found its Node to be new, and IfWrongRole if that Node has another role than the host.
	IfNew       Condition = "node-is-new"
	IfWrongRole Condition = "node-has-wrong-role"
)
