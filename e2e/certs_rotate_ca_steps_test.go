//go:build linux && e2e && soak

package e2e

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/e2e/nodes"
	"github.com/hactl/hactl/internal/nodeinfo"
)

const (
	// leaked is a copy of /etc/kubernetes, with a token.
	leaked = "/root/leaked"
)

// rotator rotates the keys of the cluster of cp.
type rotator struct {
	lab *nodes.Lab
	cp  *nodes.Node
	// flags are passed to every run.
	flags []string
}

type rotationResult struct {
	Rotation         nodeinfo.Rotation
	Outcome, KeyFile string
	Restarted        []string
}

func (r rotator) args(more ...string) []string {
	return slices.Concat([]string{"certs", "rotate-ca", "-o", "json"}, r.flags, more)
}

func (r rotator) on(t *testing.T, n *nodes.Node, args ...string) (got rotationResult) {
	t.Helper()
	o := mustHactl(t, n, r.args(args...)...)
	result(t, o.stdout, &got)
	t.Logf("%s %v: %.1f s, stage %q, restarted %v", n.Name(), args, o.took.Seconds(), got.Rotation.Stage, got.Restarted)
	return got
}

// drive runs the command on cp, and then whatever the results ask for.
func (r rotator) drive(t *testing.T, args ...string) rotationResult {
	t.Helper()
	got := r.on(t, r.cp, args...)
	for round := 0; len(got.Rotation.Next) > 0; round++ {
		if round > 5 {
			t.Fatalf("the rotation makes no progress: %+v", got)
		}
		for _, name := range got.Rotation.Next {
			n := r.lab.Node(name)
			if got.KeyFile != "" && run(t, n, "test", "-d", pkiDir+"/etcd").code == 0 {
				copyFile(t, r.cp, got.KeyFile, n, got.KeyFile)
			}
			r.on(t, n, got.Rotation.Command[2:]...)
		}
		got = r.on(t, r.cp, "--status")
	}
	return got
}

// ends drives a rotation to its outcome, which must leave no secret and no drift.
func (r rotator) ends(t *testing.T, outcome string, args ...string) {
	t.Helper()
	if got := r.drive(t, args...); got.Outcome != outcome {
		t.Fatalf("got %+v, want the outcome %q", got, outcome)
	}
	left := run(t, r.cp, "sh", "-c", `cd `+pkiDir+`; ls rotation.key ca-signer.crt; grep -l '"secrets"' rotation.json`).stdout
	if o := hactl(t, r.cp, "diff"); o.code != 0 || left != "" {
		t.Errorf("left behind: %s\n%s%s", left, o.stdout, o.stderr)
	}
}

func keySums(t *testing.T, n *nodes.Node) string {
	return must(t, n, "sh", "-c", "find /etc/kubernetes -type f | sort | xargs sha256sum")
}

// refusesUnchanged runs hactl, which must fail with this text and change no file.
func refusesUnchanged(t *testing.T, n *nodes.Node, says string, args ...string) {
	t.Helper()
	before := keySums(t, n)
	if o := hactl(t, n, args...); o.code == 0 || !strings.Contains(o.stdout+o.stderr, says) {
		t.Errorf("%s %v: exit code %d, want a refusal with %q\n%s%s", n.Name(), args, o.code, says, o.stdout, o.stderr)
	}
	if keySums(t, n) != before {
		t.Errorf("%s %v has changed files", n.Name(), args)
	}
}

// leak copies the credentials that cp has now.
func (r rotator) leak(t *testing.T) {
	t.Helper()
	must(t, r.cp, "env", admin, "sh", "-ec", "rm -rf $0; cp -a /etc/kubernetes $0; kubectl -n kube-system create token coredns >$0/token", leaked)
}

// leakWorks tries the copied credentials with curl and etcdctl, on all servers of the hosts.
func (r rotator) leakWorks(t *testing.T, want bool, hosts ...*nodes.Node) {
	t.Helper()
	pair := func(name string) string {
		return fmt.Sprintf("--cert %s/pki/%s.crt --key %[1]s/pki/%[2]s.key", leaked, name)
	}
	for _, n := range hosts {
		has := func(file string) bool { return run(t, n, "test", "-e", "/etc/kubernetes/"+file).code == 0 }
		curl := func(target, login string) {
			got := run(t, r.cp, "sh", "-c", fmt.Sprintf("curl -sk -o /dev/null -w '%%{http_code}' https://%s:%s %s", n.Address(), target, login)).stdout
			if got != map[bool]string{true: "200", false: "401"}[want] {
				t.Errorf("%s:%s answers %s to %s", n.Name(), target, got, login)
			}
		}
		if has("kubelet.conf") {
			curl("10250/healthz", pair("apiserver-kubelet-client"))
		}
		if has("admin.conf") {
			curl("6443/api", pair("apiserver-kubelet-client"))
			curl("6443/api", pair("front-proxy-client")+" -H 'X-Remote-User: someone'")
			curl("6443/api", `-H "Authorization: Bearer $(cat `+leaked+`/token)"`)
		}
		if address := n.Address().String(); has("pki/etcd/server.crt") {
			trusted := pkiDir // so that only the server can refuse
			if has("kine.env") {
				address = "127.0.0.1"
			} else if want { // clients of etcd on other hosts know only the copied CA
				trusted = leaked + "/pki"
			}
			o := run(t, r.cp, "sh", "-c", fmt.Sprintf("etcdctl --command-timeout 2s --endpoints https://%s:2379 --cacert %s/etcd/ca.crt %s get /registry/health",
				address, trusted, pair("apiserver-etcd-client")))
			if (o.code == 0) != want {
				t.Errorf("etcd of %s: exit code %d\n%s", n.Name(), o.code, o.stderr)
			}
		}
	}
	delegated := kubectl(t, r.cp, "-n", "kube-system", "get", "configmap", "extension-apiserver-authentication", "-o", "json")
	for _, ca := range []string{"ca.crt", "front-proxy-ca.crt"} {
		if serial := must(t, r.cp, "sed", "-n", "2p", leaked+"/pki/"+ca); strings.Contains(delegated, serial) != want {
			t.Errorf("aggregated API servers trust the copied %s: %t", ca, !want)
		}
	}
}

// podLogsIn uses the token and the CA that the kubelet has given to a pod of the Deployment client.
func (r rotator) podLogsIn(t *testing.T, worker *nodes.Node) {
	t.Helper()
	uid := kubectl(t, r.cp, "get", "pods", "-l", "app=client", "--sort-by=.metadata.creationTimestamp", "-o", "jsonpath={.items[-1].metadata.uid}")
	eventually(t, 30*time.Second, "the pod's service account to work", func() (bool, string) {
		o := run(t, worker, "sh", "-ec", `cd /var/lib/kubelet/pods/$0/volumes/*projected/*
curl -fsS --cacert ca.crt -H "Authorization: Bearer $(cat token)" https://$1:6443/api`, uid, r.cp.Address().String())
		return o.code == 0, o.stderr
	})
}

func (r rotator) startClient(t *testing.T) {
	kubectl(t, r.cp, "create", "deployment", "client", "--image=hactl.lab/echo:1")
	kubectl(t, r.cp, "rollout", "status", "deployment/client", "--timeout=2m")
}

func (r rotator) kubeadmJoins(t *testing.T, n *nodes.Node) {
	join := strings.Fields(ok(t, r.cp, "token", "create", "--print-join-command"))
	must(t, n, slices.Concat([]string{"kubeadm"}, join[1:], []string{"--ignore-preflight-errors=" + r.lab.IgnoredChecks()})...)
	kubectl(t, r.cp, "get", "node", n.Name())
}
