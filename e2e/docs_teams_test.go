//go:build linux && e2e && soak

package e2e

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/config/release"
	"github.com/hactl/hactl/e2e/build"
	"github.com/hactl/hactl/e2e/internal/laptop"
	"github.com/hactl/hactl/e2e/nodes"
)

const asAlice = "kubectl --kubeconfig alice.conf -n shop "

// teamLab has an operator's laptop, and a runner that has never seen the cluster.
type teamLab struct {
	newcomer
	cp, runner *nodes.Node
}

// TestTeams runs the pages Teams and CI, and checks what their text promises.
func TestTeams(t *testing.T) {
	f := startNewcomer(t, nodes.Options{Name: "teams", ControlPlanes: 1, Workers: 1})
	lab := f.Lab
	makeFrugal(t, lab.Node("cp-1"))
	makeFrugal(t, lab.Node("worker-1"))
	teams := openPage(t, lab, "teams.md")
	ci := openPage(t, lab, "ci.md")
	f.forgetHosts(t)
	runner, err := laptop.AddSecond(t.Context(), lab, binary)
	fatalIf(t, err)
	must(t, runner, "sh", "-ec", "install -D -m 600 /root/.ssh/id_ed25519 /run/secrets/ssh-key; rm -r /root/.ssh")
	l := teamLab{newcomer: f, cp: lab.Node("cp-1"), runner: runner}
	f.onLaptop(t, teams.addresses(t, "hactl cluster new 10.0.0.11 10.0.0.21 --kubernetes-version "+release.Default().Version+" >cluster.yaml"))
	t.Log(f.onLaptop(t, "hactl cluster apply --accept-new-host-keys --yes 2>&1"))

	teams.section(t, "Create a namespace")
	teams.section(t, "Give a person access")
	t.Run("Rights", l.confinesAlice)
	t.Run("Network", l.closesTheNamespace)
	t.Run("Audit", func(t *testing.T) {
		teams.section(t, "Keep an audit log")
		l.exits(t, l.laptop, asAlice+"create secret generic database --from-literal password=of-the-shop", 0)
		l.exits(t, l.cp, `grep '"verb":"create","user":{"username":"alice"' /var/log/kubernetes/audit/audit.log`, 0, `"name":"database"`)
		l.exits(t, l.cp, `grep -e '"requestObject"' -e '"responseObject"' /var/log/kubernetes/audit/audit.log`, 1)
	})
	t.Run("CI", func(t *testing.T) {
		ci.section(t, "Pin the host keys")
		l.onLaptop(t, `sed -i 's/pods: "50"/pods: "40"/' teams/shop.yaml`)
		l.checkOut(t)
		ci.section(t, "Log in")
		l.exits(t, l.laptop, asAlice+"delete networkpolicy team", 0)
		l.exits(t, runner, "sed s/alice/bob/ teams/alice.yaml >teams/bob.yaml; hactl cluster plan --exit-code --config - <cluster.yaml", 1,
			"ResourceQuota shop/team", "NetworkPolicy shop/team", "RoleBinding shop/bob")
		l.exits(t, runner, "hactl cluster apply", 2, "--yes")
		ci.section(t, "Apply a commit")
		l.exits(t, l.laptop, asAlice+"get resourcequota/team networkpolicy/team -o jsonpath={..spec.hard.pods}", 0, "40")
		ci.section(t, "Watch the cluster")
		l.jobRefuses(t)
	})
	t.Run("Leaver", func(t *testing.T) {
		teams.section(t, "End a person's access")
		kubectl(t, l.cp, "-n", "shop", "wait", "--for=condition=Ready", "pod/web", "--timeout=1m")
	})
}

// exits runs a script in /root, and checks its exit code and that it prints the texts.
func (teamLab) exits(t *testing.T, n *nodes.Node, script string, code int, texts ...string) {
	t.Helper()
	o := run(t, n, "env", "-C", "/root", "sh", "-ec", "exec 2>&1; "+script)
	t.Logf("%s# %s took %.1f s\n%s", n.Name(), script, o.took.Seconds(), o.stdout)
	if o.code != code {
		t.Errorf("exit code %d, want %d", o.code, code)
	}
	for _, text := range texts {
		if !strings.Contains(o.stdout, text) {
			t.Errorf("that output lacks %q", text)
		}
	}
}

// confinesAlice leaves her pod web running.
func (l teamLab) confinesAlice(t *testing.T) {
	const (
		start    = asAlice + "run --image " + build.EchoImage
		hostPath = `{"spec": {"volumes": [{"name": "keys", "hostPath": {"path": "/etc/kubernetes/pki"}}]}}`
		tooLarge = `[{"op": "add", "path": "/spec/containers/0/resources", "value": {"limits": {"memory": "9Gi"}}}]`
	)
	kubectl(t, l.cp, "-n", "shop", "wait", "--for=create", "serviceaccount/default", "--timeout=1m")
	kubectl(t, l.cp, "-n", "shop", "wait", "--for=jsonpath={.status.used.pods}=0", "resourcequota/team", "--timeout=1m")
	l.exits(t, l.laptop, start+" web -l app=web -o jsonpath={..limits.memory}", 0, "512Mi")
	l.exits(t, l.laptop, start+" keys --overrides '"+hostPath+"'", 1, `violates PodSecurity "baseline`)
	l.exits(t, l.laptop, start+" large --override-type json --overrides '"+tooLarge+"'", 1, "exceeded quota")
	l.exits(t, l.laptop, asAlice+"create service nodeport web --tcp 8080", 1, "exceeded quota")
	for _, forbidden := range []string{
		"label namespace shop pod-security.kubernetes.io/enforce-",
		"delete resourcequota team",
		"create rolebinding bob --clusterrole edit --user bob",
		"get secrets -n kube-system",
		"run outside -n default --image " + build.EchoImage,
	} {
		l.exits(t, l.laptop, asAlice+forbidden, 1, `User "alice" cannot`)
	}
}

// closesTheNamespace calls the pod web from its own namespace, from the ingress controller's, and from another.
func (l teamLab) closesTheNamespace(t *testing.T) {
	kubectl(t, l.cp, "create", "namespace", "traefik")
	namespaces := []string{"shop", "traefik", "default"}
	for _, namespace := range namespaces {
		kubectl(t, l.cp, "-n", namespace, "wait", "--for=create", "serviceaccount/default", "--timeout=1m")
		kubectl(t, l.cp, "-n", namespace, "run", "client", "--image", build.EchoImage)
	}
	for _, namespace := range namespaces {
		kubectl(t, l.cp, "-n", namespace, "wait", "--for=condition=Ready", "pods", "--all", "--timeout=2m")
	}
	for _, path := range []struct {
		from, namespace, pod string
		isOpen               bool
	}{
		{from: "shop", namespace: "shop", pod: "web", isOpen: true},
		{from: "traefik", namespace: "shop", pod: "web", isOpen: true},
		{from: "default", namespace: "traefik", pod: "client", isOpen: true},
		{from: "default", namespace: "shop", pod: "web", isOpen: false},
	} {
		address := kubectl(t, l.cp, "-n", path.namespace, "get", "pod", path.pod, "-o", "jsonpath={.status.podIP}")
		eventually(t, time.Minute, fmt.Sprintf("the path %+v", path), func() (bool, string) {
			o := run(t, l.cp, "env", admin, "kubectl", "-n", path.from, "exec", "client", "--", "/echo", "get", "http://"+address+":8080")
			if path.isOpen {
				return o.code == 0, o.stderr
			}
			return strings.Contains(o.stderr, "echo: Get"), o.stdout + o.stderr
		})
	}
}

// checkOut gives the runner the files that the operator would commit. Other files of the runner stay.
func (l teamLab) checkOut(t *testing.T) {
	t.Helper()
	l.onLaptop(t, "tar -cf commit.tar cluster.yaml teams audit-policy.yaml known_hosts")
	commit, err := l.laptop.ReadFile(t.Context(), "/root/commit.tar")
	fatalIf(t, err)
	fatalIf(t, l.runner.WriteFile(t.Context(), "/root/commit.tar", commit, 0o600))
	must(t, l.runner, "tar", "-C", "/root", "-xf", "/root/commit.tar")
}

// jobRefuses gives the job commits that it must not apply, and one that it applies only after a deletion.
func (l teamLab) jobRefuses(t *testing.T) {
	l.exits(t, l.runner, `sed -i 's/value: "10"/value: "9"/' cluster.yaml; hactl cluster apply --yes`, 5, "--allow-outage")
	l.checkOut(t)
	l.exits(t, l.runner, ": >known_hosts; hactl cluster apply --yes", 3, "--accept-new-host-keys")
	l.checkOut(t)

	must(t, l.runner, "rm", "/root/teams/bob.yaml")
	for range 2 { // a retry does not get past it
		l.exits(t, l.runner, "sh apply.sh", 1, "left over: RoleBinding shop/bob")
	}
	kubectl(t, l.cp, "-n", "shop", "delete", "rolebinding", "bob")
	l.exits(t, l.runner, "sh apply.sh", 0)
}
