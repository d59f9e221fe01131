package rollout

import (
	"cmp"
	"context"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/workflow"
)

// editedAnnotation keeps the time of a manual edit of a ConfigMap. Its managedFields lose that
// when an upgrade writes it, before the other nodes have looked.
const editedAnnotation = "hactl.io/edited-at"

// EditedAt returns when another program than hactl or kubeadm last changed a ConfigMap of the
// configuration, zero if none did.
func EditedAt(ctx context.Context, api kube.API, name string) (time.Time, error) {
	cm := configMap(name)
	err := api.Get(ctx, cm)
	return editedAt(cm), err
}

func editedAt(cm *corev1.ConfigMap) time.Time {
	at, _ := time.Parse(time.RFC3339, cm.Annotations[editedAnnotation])
	for _, f := range cm.ManagedFields {
		if f.Manager != "hactl" && f.Manager != "kubeadm" && f.Time != nil {
			at = later(at, f.Time.Time)
		}
	}
	return at
}

// NoteEditsPhase keeps the result of EditedAt across upload-config.
func NoteEditsPhase() workflow.Phase[Task] {
	return workflow.Phase[Task]{
		Name: "note-edits", Title: "note when the configuration was edited", Hidden: true, Skip: (*Task).imagined,
		Apply: func(ctx context.Context, t *Task) error {
			return kube.Retry(ctx, t.API, t.Limit, "the configuration", func(ctx context.Context) error {
				return cmp.Or(t.noteEdit(ctx, ClusterConfigMap), t.noteEdit(ctx, KubeletConfigMap))
			})
		},
	}
}

func (t *Task) noteEdit(ctx context.Context, name string) error {
	cm := configMap(name)
	if err := t.API.Get(ctx, cm); err != nil || editedAt(cm).IsZero() {
		return err
	}
	metav1.SetMetaDataAnnotation(&cm.ObjectMeta, editedAnnotation, editedAt(cm).UTC().Format(time.RFC3339))
	return t.API.Update(ctx, cm)
}
