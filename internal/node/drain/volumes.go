package drain

import (
	"context"
	"errors"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	scheduling "k8s.io/component-helpers/scheduling/corev1"

	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/port/wait"
)

const volumesPath = "/api/v1/persistentvolumes"

// volumesOf returns the PersistentVolumes of a pod's claims, except ephemeral ones, which end with the pod.
func volumesOf(ctx context.Context, api kube.API, p *corev1.Pod) (volumes []*corev1.PersistentVolume, _ error) {
	for _, v := range p.Spec.Volumes {
		if v.PersistentVolumeClaim == nil {
			continue
		}
		claim, err := get[corev1.PersistentVolumeClaim](ctx, api, inNamespace(p.Namespace, "persistentvolumeclaims", v.PersistentVolumeClaim.ClaimName), nil)
		if apierrors.IsNotFound(err) || err == nil && claim.Spec.VolumeName == "" {
			continue
		}
		if err != nil {
			return nil, err
		}
		volume, err := get[corev1.PersistentVolume](ctx, api, below(volumesPath, claim.Spec.VolumeName), nil)
		if apierrors.IsNotFound(err) {
			continue
		}
		if err != nil {
			return nil, err
		}
		volumes = append(volumes, volume)
	}
	return volumes, nil
}

// reaches reports whether a node can use a volume.
func reaches(node *corev1.Node, v *corev1.PersistentVolume) bool {
	if v.Spec.NodeAffinity == nil || v.Spec.NodeAffinity.Required == nil {
		return true
	}
	matches, _ := scheduling.MatchNodeSelectorTerms(node, v.Spec.NodeAffinity.Required) // terms that are not valid match no node
	return matches
}

// pins reports whether a volume is on the disks of a node. A volume of a cloud's zone is not, even if
// the node is the only one there.
func (s *surveyor) pins(v *corev1.PersistentVolume, name string) bool {
	if v.Spec.NodeAffinity == nil || v.Spec.NodeAffinity.Required == nil {
		return false
	}
	for i := range s.nodes {
		if reaches(&s.nodes[i], v) != (s.nodes[i].Name == name) {
			return false
		}
	}
	if v.Spec.Local != nil || v.Spec.HostPath != nil {
		return true
	}
	// Drivers of local disks each have a label of their own, with the name of the node as its value.
	for _, term := range v.Spec.NodeAffinity.Required.NodeSelectorTerms {
		for _, rule := range slices.Concat(term.MatchExpressions, term.MatchFields) {
			if rule.Key == corev1.LabelHostname || slices.Contains(rule.Values, name) {
				return true
			}
		}
	}
	return false
}

// onlyCopies returns the volumes whose data would leave with a node, whether a pod uses them now or not.
func (s *surveyor) onlyCopies(ctx context.Context, f *finding) (copies []nodeinfo.Volume, _ error) {
	if s.claimed == nil {
		s.claimed = []*corev1.PersistentVolume{}
		err := each(ctx, s.api, volumesPath, "", func(v *corev1.PersistentVolume) bool {
			if v.Spec.ClaimRef != nil && v.Spec.NodeAffinity != nil {
				kept := &corev1.PersistentVolume{Spec: v.Spec}
				kept.Name = v.Name
				s.claimed = append(s.claimed, kept)
			}
			return true
		})
		if err != nil {
			return nil, err
		}
	}
	add := func(v *corev1.PersistentVolume) {
		entry := nodeinfo.Volume{Name: v.Name, Claim: v.Spec.ClaimRef.Namespace + "/" + v.Spec.ClaimRef.Name}
		if !slices.Contains(copies, entry) {
			copies = append(copies, entry)
		}
	}
	for _, v := range s.claimed {
		if s.pins(v, f.Node) {
			add(v)
		}
	}
	// A directory without an affinity lets its pod move, but without its data.
	for _, p := range f.pods {
		for _, v := range f.volumes[p.UID] {
			if v.Spec.HostPath != nil && v.Spec.NodeAffinity == nil && v.Spec.ClaimRef != nil {
				add(v)
			}
		}
	}
	return copies, nil
}

// attachmentOf returns the name under which a Node lists a volume, "" for one that is not of CSI
// (k8s.io/kubernetes v1.37, pkg/volume/csi/csi_plugin.go).
func attachmentOf(v *corev1.PersistentVolume) corev1.UniqueVolumeName {
	if v.Spec.CSI == nil {
		return ""
	}
	return corev1.UniqueVolumeName("kubernetes.io/csi/" + v.Spec.CSI.Driver + "^" + v.Spec.CSI.VolumeHandle)
}

// awaitDetached waits until the volumes of the evicted pods have left the node. If the node went down
// before its kubelet had reported them as released, Kubernetes would wait for six minutes.
func (e *eviction) awaitDetached(ctx context.Context) error {
	users := map[corev1.UniqueVolumeName]string{}
	for _, p := range e.found.pods {
		for _, v := range e.found.volumes[p.UID] {
			attachment, w := attachmentOf(v), e.found.subjectOf(p)
			if attachment != "" && !w.Allows.Has(nodeinfo.NotAwaited) {
				users[attachment] = "the volume " + v.Name + " of " + textfile.Foreign(w.Title())
			}
		}
	}
	if len(users) == 0 {
		return nil
	}
	for _, p := range e.staying {
		volumes, err := volumesOf(ctx, kube.Patient(e.API, readPatience), p)
		if err != nil {
			return err
		}
		for _, v := range volumes {
			delete(users, attachmentOf(v))
		}
	}
	err := wait.For(ctx, e.Limit, wait.Condition{What: "the volumes are detached", Check: func(ctx context.Context) (bool, string, error) {
		node, err := getNode(ctx, e.API, e.Name)
		if err != nil {
			return retried(err)
		}
		for _, attached := range node.Status.VolumesAttached {
			if user := users[attached.Name]; user != "" {
				return false, user + " is still attached", nil
			}
		}
		return true, "", nil
	}})
	if timeout, is := errors.AsType[*wait.TimeoutError](err); is {
		return faults.CodeTimeout.Fault(fmt.Sprintf("volumes have not left %s within %s", e.Name, e.Limit), errors.New(timeout.Last)).With(
			faults.AnyControlPlane.Run("see what the storage driver says", "kubectl describe volumeattachments"),
			faults.Say(moreTime),
			faults.Say(regardless))
	}
	return err
}
