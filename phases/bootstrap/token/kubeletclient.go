package token

import (
	"context"
	"slices"

	rbacv1 "k8s.io/api/rbac/v1"

	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/controlplane/roster"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/templates"
	"github.com/hactl/hactl/templates/staticpod"
)

const kubeletClientUser = "kube-apiserver-kubelet-client"

func kubeletClientBinding() kube.Object {
	return templates.Bind(kubeletClient, "system:kubelet-api-admin", templates.User(kubeletClientUser))
}

// KubeletClientPhase lets the API server call kubelets with a certificate that has no group, as
// hactl issues it. Clusters of an earlier kubeadm lack that binding (kubernetes#138957). The
// phase needs only API and Limit, and leaves a cluster alone that binds the user in its own way.
func KubeletClientPhase() workflow.Phase[Task] {
	return workflow.Phase[Task]{
		Name: "kubelet-client", Title: "allow the API server to call kubelets", Hidden: true,
		Writes: []string{"ClusterRoleBinding " + kubeletClient},
		Observe: func(ctx context.Context, t *Task) (workflow.State, error) {
			list := &rbacv1.ClusterRoleBindingList{}
			err := kube.Patient(t.API, t.Limit).List(ctx, list, "", "")
			return workflow.DoneIf(slices.ContainsFunc(list.Items, func(b rbacv1.ClusterRoleBinding) bool {
				return slices.ContainsFunc(b.Subjects, func(s rbacv1.Subject) bool {
					return s.Kind == rbacv1.UserKind && s.Name == kubeletClientUser
				})
			}), err)
		},
		Apply: func(ctx context.Context, t *Task) error {
			return kube.PutAll(ctx, t.API, t.Limit, kubeletClientBinding())
		},
	}
}

// neededRights are rights without the kubelet client's binding, if this node's API server has its
// rights through a group.
func (t *Task) neededRights(ctx context.Context) []kube.Object {
	pod, err := staticpod.Read(ctx, t.Host, config.ManifestsDir, roster.APIServer)
	if err != nil {
		return t.rights()
	}
	inside, _ := staticpod.Flag(pod, "kubelet-client-certificate")
	file, _ := staticpod.HostPath(pod, inside)
	data, _ := t.Host.ReadFile(ctx, file)
	if chain, _ := certs.ParseCerts(data); len(chain) == 0 || len(chain[0].Subject.Organization) == 0 {
		return t.rights()
	}
	return slices.DeleteFunc(t.rights(), func(o kube.Object) bool { return o.GetName() == kubeletClient })
}
