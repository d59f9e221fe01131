package upgrade

import (
	"testing"

	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

func binding(name string) *rbacv1.ClusterRoleBinding {
	return &rbacv1.ClusterRoleBinding{ObjectMeta: metav1.ObjectMeta{Name: name}}
}

func TestUpgradeKeepsRights(t *testing.T) {
	onPlane(t, func(t *testing.T, p *plane) {
		original := p.Objects()
		p.Without(binding("kubeadm:node-autoapprove-bootstrap"))
		p.Without(&rbacv1.RoleBinding{ObjectMeta: inSystem("kubeadm:nodes-kubeadm-config")})
		wider, other := binding("kubeadm:kubelet-bootstrap"), binding("kubeadm:get-nodes")
		p.must(p.API.Get(t.Context(), wider))
		p.must(p.API.Get(t.Context(), other))
		wider.Subjects = append(wider.Subjects, rbacv1.Subject{Kind: "Group", Name: "edge"})
		other.RoleRef.Name = "ours"
		p.must(p.API.Set(wider, other))
		edited := p.Objects()
		r, err := p.upgradeWith(UpgradeInput{})
		p.must(err)
		if len(r.Kept) != 4 {
			t.Errorf("the result lists %v", r.Kept)
		}
		for name, object := range p.Objects() {
			if edited[name] != original[name] && object != edited[name] {
				t.Errorf("%s was written", name)
			}
		}
		p.Without(other)
		_, err = p.upgradeWith(UpgradeInput{Overwrite: true})
		p.must(err)
		p.must(p.API.Get(t.Context(), binding("kubeadm:node-autoapprove-bootstrap")))
	})
}

// The API server gets access to the kubelets, unless a binding of the user's has taken that over.
func TestUpgradeGrantsKubeletAccess(t *testing.T) {
	onPlane(t, func(t *testing.T, p *plane) {
		granted, own := binding(kubeletClientBinding), binding("ours")
		p.Without(granted)
		p.must(p.upgrade())
		p.must(p.API.Get(t.Context(), granted))
		own.Subjects = granted.Subjects
		p.must(p.API.Set(own))
		p.Without(granted)
		p.must(p.upgrade())
		if p.API.Get(t.Context(), granted) == nil {
			t.Error("the replaced binding is back")
		}
	})
}
