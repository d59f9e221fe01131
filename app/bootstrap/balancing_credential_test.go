package bootstrap_test

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/google/go-cmp/cmp"
	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/app/apptest"
	"github.com/hactl/hactl/app/bootstrap"
	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/workflow"
)

// aloneInput runs phase load-balancer alone.
func aloneInput() bootstrap.InitInput {
	return bootstrap.InitInput{Config: &config.Init{}, Only: []string{"load-balancer"}, SetFlags: []string{}}
}

// The unit that follows the control planes may read one object, and nothing else:
// it does not get the administrator's kubeconfig.
func TestBalancingCredential(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := apptest.NewBalanced(apptest.NewWorld(t), "10.0.0.11")
		b.MustInit(apptest.BalancedInput())
		checkCredential(b, t)
		// A control plane that an older hactl set up.
		made, unit := b.Text(t, apptest.FollowerConf), b.Text(t, apptest.SyncFile)
		older, _, _ := strings.Cut(strings.ReplaceAll(unit, apptest.FollowerConf, "/etc/kubernetes/admin.conf"), "NoNewPrivileges")
		b.File(apptest.SyncFile, older, 0o644)
		must(t, b.Host.Remove(t.Context(), apptest.FollowerConf))
		role := &rbacv1.Role{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: "hactl:load-balancer"}}
		must(t, b.API.Delete(t.Context(), role))
		ends := ofBalancing(b.MustInit(aloneInput()))
		if ends["load-balancer/kubeconfig"] != workflow.Finished || ends["load-balancer/sync"] != workflow.Finished || b.Text(t, apptest.SyncFile) != unit {
			t.Errorf("an older unit: %v\n%s", ends, b.Text(t, apptest.SyncFile))
		}
		checkCredential(b, t)
		// The kubeconfig of another cluster or time.
		for reason, text := range map[string]string{
			"half of it": made[:len(made)/2], "without a user": strings.ReplaceAll(made, "client-certificate-data", "other"),
			"another endpoint": strings.ReplaceAll(made, "10.0.0.100", "10.0.0.101"),
		} {
			b.File(apptest.FollowerConf, text, 0o600)
			if ends := ofBalancing(b.MustInit(aloneInput())); ends["load-balancer/kubeconfig"] != workflow.Finished {
				t.Errorf("%s: %v", reason, ends)
			}
			checkCredential(b, t)
		}
		if diff := cmp.Diff(allBalancing(workflow.Unchanged), ofBalancing(b.MustInit(aloneInput()))); diff != "" {
			t.Errorf("again: -want +got\n%s", diff)
		}
	})
}

// checkCredential checks what the unit can do.
func checkCredential(b *apptest.BalancedMachine, t *testing.T) {
	t.Helper()
	if unit := b.Text(t, apptest.SyncFile); strings.Contains(unit, "admin.conf") || !strings.Contains(unit, "--kubeconfig="+apptest.FollowerConf) {
		t.Errorf("the unit has another kubeconfig:\n%s", unit)
	}
	info, err := b.Host.Stat(t.Context(), apptest.FollowerConf)
	must(t, err)
	if info.Mode.Perm() != 0o600 {
		t.Errorf("the key in %s has the mode %s", apptest.FollowerConf, info.Mode)
	}
	conf, err := nodefiles.ParseKubeconfig([]byte(b.Text(t, apptest.FollowerConf)))
	must(t, err)
	if conf.Cluster.Server != "https://"+apptest.Virtual || len(conf.Cluster.CertificateAuthorityData) == 0 {
		t.Errorf("it leads to %s", conf.Cluster.Server)
	}
	list, err := certs.ParseCerts(conf.User.ClientCertificateData)
	must(t, err)
	if s := list[0].Subject; s.CommonName != "hactl:load-balancer:cp-1" || len(s.Organization) != 1 || s.Organization[0] != "hactl:load-balancers" {
		t.Errorf("its user is %s", s)
	}
	role := &rbacv1.Role{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: "hactl:load-balancer"}}
	binding := &rbacv1.RoleBinding{ObjectMeta: role.ObjectMeta}
	must(t, b.API.Get(t.Context(), role))
	must(t, b.API.Get(t.Context(), binding))
	want := []rbacv1.PolicyRule{{
		APIGroups: []string{"discovery.k8s.io"}, Resources: []string{"endpointslices"}, ResourceNames: []string{"kubernetes"},
		Verbs: []string{"get", "list", "watch"},
	}}
	if diff := cmp.Diff(want, role.Rules); diff != "" {
		t.Errorf("the group may: -want +got\n%s", diff)
	}
	subjects := []rbacv1.Subject{{Kind: "Group", APIGroup: "rbac.authorization.k8s.io", Name: "hactl:load-balancers"}}
	if diff := cmp.Diff(subjects, binding.Subjects); diff != "" || binding.RoleRef.Name != role.Name {
		t.Errorf("%s is given to: -want +got\n%s", binding.RoleRef.Name, diff)
	}
}

// Without the CA's key, the unit keeps the kubeconfig that there is, and hactl says
// what to do. A kubeconfig that the external CA has signed is used.
func TestBalancingCredentialExternalCA(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := apptest.NewBalanced(apptest.NewWorld(t), "10.0.0.11")
		b.MustInit(apptest.BalancedInput())
		signed := b.Text(t, apptest.FollowerConf)
		must(t, b.Host.Remove(t.Context(), apptest.FollowerConf))
		must(t, b.Host.Remove(t.Context(), "/etc/kubernetes/pki/ca.key"))
		l := b.MustInit(aloneInput())
		if unit := b.Text(t, apptest.SyncFile); !strings.Contains(unit, "--kubeconfig=/etc/kubernetes/admin.conf") || strings.Contains(unit, "InaccessiblePaths") {
			t.Errorf("the unit cannot read its kubeconfig:\n%s", unit)
		}
		warned := 0
		for _, e := range l.Events {
			if e.Kind == workflow.Warning && strings.Contains(e.Reason, "hactl:load-balancers") {
				warned++
			}
		}
		if warned != 1 {
			t.Errorf("%d warnings say what to do", warned)
		}
		b.File(apptest.FollowerConf, signed, 0o600)
		b.MustInit(aloneInput())
		checkCredential(b, t)
	})
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
