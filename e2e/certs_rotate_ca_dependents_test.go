//go:build linux && e2e && soak

package e2e

import (
	"os"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/e2e/build"
	"github.com/hactl/hactl/e2e/nodes"
)

// copiedToken is where the Deployment copier puts its token when it starts.
const copiedToken = "/root/copied/token"

// TestRotateCADependents rotates all keys, in both directions, under a real metrics-server and a
// pod that reads its token only once.
func TestRotateCADependents(t *testing.T) {
	t.Parallel()
	program, err := build.MetricsServer(t.Context(), build.Options{Progress: os.Stderr})
	fatalIf(t, err)
	lab := start(t, nodes.Options{Name: "rotatedeps", ControlPlanes: 1})
	fatalIf(t, lab.Install(t.Context(), program, "/usr/local/bin/metrics-server", 0o755))
	fatalIf(t, lab.Install(t.Context(), "testdata/rotation-dependents.yaml", "/root/dependents.yaml", 0o600))
	cp := lab.Node("cp-1")
	r := rotator{lab: lab, cp: cp, flags: []string{"--allow-outage"}}
	mustHactl(t, cp, "init", "--pod-network-cidr", podCIDR, "--skip-phases", "addon/coredns")
	network(t, lab)
	kubectl(t, cp, "apply", "-f", "/root/dependents.yaml")
	r.awaitDependents(t)
	must(t, cp, "cp", "-a", "/etc/kubernetes", leaked)
	r.dependentsWork(t)

	prerequisite(t, "Rollback", func(t *testing.T) {
		r.drive(t, "all") // metrics-server reloads the CA, so it stops nothing
		r.dependentsWork(t)
		r.restartDependents(t)
		must(t, cp, "cp", copiedToken, "/root/withdrawn-token")
		r.stopsForDependents(t, "--rollback")
		r.ends(t, "rolled-back", "--rollback")
		r.dependentsWork(t)
		if got := r.statusWith(t, "/root/withdrawn-token"); got != "401" {
			t.Errorf("the token that the pod had before its restart gets %s", got)
		}
	})
	prerequisite(t, "Finish", func(t *testing.T) {
		r.drive(t, "all")
		r.stopsForDependents(t, "--finish")
		r.metricsAnswerOldProxy(t, "200")
		r.ends(t, "finished", "--finish")
		r.dependentsWork(t)
		r.metricsAnswerOldProxy(t, "401")
	})
	t.Run("LostRecord", func(t *testing.T) {
		r.on(t, cp, "--status")
		kubectl(t, cp, "-n", "kube-system", "delete", "configmap", "hactl-rotation")
		refusesUnchanged(t, cp, "restore the record", r.args("--status")...)
		r.ends(t, "finished", "--finish")
		r.on(t, cp, "--status")
	})
}

// stopsForDependents checks that a goal names both pods while they still work, and restarts them.
func (r rotator) stopsForDependents(t *testing.T, goal string) {
	t.Helper()
	o, status := hactl(t, r.cp, r.args(goal)...), mustHactl(t, r.cp, "certs", "rotate-ca", "--status").stdout
	t.Logf("%s took %.1f s:%s", goal, o.took.Seconds(), status)
	for _, pod := range []string{"default/copier-", "default/metrics-"} {
		if o.code != 5 || !strings.Contains(o.stdout+o.stderr, pod) || !strings.Contains(status, pod) {
			t.Fatalf("%s: exit code %d, want 5 and %s\n%s%s", goal, o.code, pod, o.stdout, o.stderr)
		}
	}
	r.dependentsWork(t)
	r.restartDependents(t)
}

func (r rotator) restartDependents(t *testing.T) {
	t.Helper()
	kubectl(t, r.cp, "rollout", "restart", "deployment/copier", "deployment/metrics")
	r.awaitDependents(t)
}

func (r rotator) awaitDependents(t *testing.T) {
	t.Helper()
	for _, name := range []string{"copier", "metrics"} {
		kubectl(t, r.cp, "rollout", "status", "deployment/"+name, "--timeout=1m")
	}
}

func (r rotator) statusWith(t *testing.T, tokenFile string) string {
	t.Helper()
	const script = `curl -s -o /dev/null -w '%{http_code}' --cacert $0/ca.crt -H "Authorization: Bearer $(cat $1)" https://$2:6443/api`
	return run(t, r.cp, "sh", "-c", script, pkiDir, tokenFile, r.cp.Address().String()).stdout
}

// dependentsWork uses the copied token, and reads metrics through the API server.
func (r rotator) dependentsWork(t *testing.T) {
	t.Helper()
	if got := r.statusWith(t, copiedToken); got != "200" {
		t.Errorf("the copied token gets %s", got)
	}
	eventually(t, 45*time.Second, "metrics-server to answer", func() (bool, string) {
		o := run(t, r.cp, "env", admin, "kubectl", "get", "--raw", "/apis/metrics.k8s.io/v1beta1/nodes")
		return strings.Contains(o.stdout, "NodeMetricsList"), o.stdout + o.stderr
	})
}

// metricsAnswerOldProxy asks metrics-server directly, with the copied certificate of the front proxy.
func (r rotator) metricsAnswerOldProxy(t *testing.T, want string) {
	t.Helper()
	const script = `curl -sk -o /dev/null -w '%{http_code}' --cert $0.crt --key $0.key -H 'X-Remote-User: someone' -H 'X-Remote-Group: system:masters' https://$1/apis`
	address := kubectl(t, r.cp, "get", "service", "metrics", "-o", "jsonpath={.spec.clusterIP}")
	eventually(t, 20*time.Second, "metrics-server to answer "+want+" to the old front proxy", func() (bool, string) {
		got := run(t, r.cp, "sh", "-c", script, leaked+"/pki/front-proxy-client", address).stdout
		return got == want, got
	})
}
