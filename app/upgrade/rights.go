package upgrade

import (
	"context"
	"fmt"
	"slices"
	"strings"

	rbacv1 "k8s.io/api/rbac/v1"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/bootstrap/publish"
	"github.com/hactl/hactl/phases/bootstrap/token"
	"github.com/hactl/hactl/templates/patch"
)

// kubeletClientBinding is the only one of kubeadm's bindings that a cluster may never have had.
// Without it, kubectl logs and exec can fail (github.com/kubernetes/kubeadm/issues/3310).
const kubeletClientBinding = "kubeadm:apiserver-kubelet-client"

// keepRights makes the first node, which alone writes the rights, keep their manual changes.
func (x *session) keepRights(ctx context.Context, s *Upgrading, in UpgradeInput) error {
	if s.pods.Worker {
		return nil
	}
	rights, err := x.editedRights(ctx, s)
	s.leaveAlone(x.m.API, func(o kube.Object) bool {
		return s.adopted.Leave(o) || !in.Overwrite && slices.Contains(rights, kube.Title(o))
	})
	return err
}

// editedRights adds kubeadm's roles and bindings that were changed or removed to the manual
// changes, and returns their titles. They do not depend on the version, so each counts as a whole.
func (x *session) editedRights(ctx context.Context, s *Upgrading) (titles []string, err error) {
	objects, dry := kube.NewOverlay(x.m.API), s.common
	dry.leaveAlone(objects, func(o kube.Object) bool { return !isKubeadmRight(o) || s.adopted.Leave(o) })
	list := []phase{workflow.Lift(publish.ConfigPhase(), publishTask), workflow.Lift(token.RightsPhase(), tokenTask)}
	if err := workflow.Run(ctx, list, &dry, workflow.Options{Now: x.m.Now}); err != nil {
		return nil, fmt.Errorf("compare the rights of nodes: %w", app.WithoutPhase(err))
	}
	for _, c := range objects.Changes() {
		edited, what := isKubeadmRight(c.Object), "the whole object"
		if c.Old == nil {
			what = "its removal"
		}
		if b, ok := c.Object.(*rbacv1.ClusterRoleBinding); ok && c.Old == nil && b.Name == kubeletClientBinding {
			if edited, err = x.hasBinding(ctx, b.Subjects[0]); err != nil {
				return nil, err
			}
		}
		if title := kube.Title(c.Object); edited {
			titles, s.edits[title] = append(titles, title), []patch.Edit{{Field: what}}
		}
	}
	return titles, nil
}

func isKubeadmRight(o kube.Object) bool { return strings.HasPrefix(o.GetName(), "kubeadm:") }

// hasBinding reports whether any ClusterRoleBinding names a subject.
func (x *session) hasBinding(ctx context.Context, who rbacv1.Subject) (bool, error) {
	list := &rbacv1.ClusterRoleBindingList{}
	if err := kube.Patient(x.m.API, apiLimit()).List(ctx, list, "", ""); err != nil {
		return false, fmt.Errorf("list the ClusterRoleBindings: %w", err)
	}
	return slices.ContainsFunc(list.Items, func(b rbacv1.ClusterRoleBinding) bool {
		return slices.ContainsFunc(b.Subjects, func(s rbacv1.Subject) bool { return s.Kind == who.Kind && s.Name == who.Name })
	}), nil
}
