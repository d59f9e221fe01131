package marknode

import (
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/release"
	"github.com/hactl/hactl/internal/workflow"
)

// SocketAnnotation is where kubeadm looks for a node's CRI socket without the gate NodeLocalCRISocket.
const SocketAnnotation = "kubeadm.alpha.kubernetes.io/cri-socket"

// SocketPhase gives a worker the annotation that MarkPhase gives a control plane. kubeadm cannot
// upgrade a node without it.
func SocketPhase() workflow.Phase[Task] {
	return workflow.Phase[Task]{
		Name: "annotate-socket", Title: "record the CRI socket in the node", Hidden: true, Worker: true,
		Writes: []string{"Node: annotation " + SocketAnnotation},
		Skip: func(t *Task) string {
			if !t.recordsSocket() {
				return "the kubelet's files have it"
			}
			return ""
		},
		Observe: observe,
		Apply:   apply,
	}
}

func (t *Task) recordsSocket() bool {
	return t.Cluster != nil && !t.Cluster.Enabled(release.LocalCRISocket)
}

// update gives the node what it lacks, and reports whether that changed it.
func (t *Task) update(n *corev1.Node) bool {
	changed := !t.Worker && mark(n, t.Node.Taints)
	if t.recordsSocket() && config.SocketURL(n.Annotations[SocketAnnotation]) != t.Node.CRISocket {
		metav1.SetMetaDataAnnotation(&n.ObjectMeta, SocketAnnotation, t.Node.CRISocket)
		return true
	}
	return changed
}
