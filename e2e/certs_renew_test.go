//go:build linux && e2e

package e2e

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"k8s.io/client-go/tools/clientcmd"

	"github.com/hactl/hactl/e2e/nodes"
)

// TestRenew renews the certificates and the CAs of three control planes while clients use
// the cluster, kills a renewal after each step, and lets everything expire while all nodes
// are off. The subtests run in order. The worker keeps the earlier CA.
func TestRenew(t *testing.T) {
	lab, r := balanced(t, "renew", 1, "encryptionAlgorithm: ECDSA-P256\ncertificateValidityPeriod: 9000h0m0s\n")
	mustJoin(t, lab.Node("worker-1"), r)
	network(t, lab)
	s := &renewed{lab: lab, cp: lab.Node("cp-1")}
	type sub struct {
		name string
		test func(*testing.T)
	}
	list := []sub{
		{"UnderLoad", s.underLoad},
		{"AsKubeadm", s.asKubeadm},
		{"Names", s.names},
		{"Timer", s.timer},
		{"ExternalCA", s.externalCA},
		{"CAs", s.cas},
		{"Killed", s.killed},
	}
	if soak() { // two minutes
		list = append(list, sub{"Expired", s.expired})
	}
	for _, sub := range list {
		if !t.Run(sub.name, sub.test) {
			return
		}
	}
}

type renewed struct {
	lab *nodes.Lab
	cp  *nodes.Node
}

func (s *renewed) controlPlanes() []*nodes.Node {
	return []*nodes.Node{s.cp, s.lab.Node("cp-2"), s.lab.Node("cp-3")}
}

func (s *renewed) underLoad(t *testing.T) {
	rounds := 1
	if soak() {
		rounds = repetitions()
	}
	for i := range rounds {
		underLoad(t, s.lab, fmt.Sprintf("certs renew all, round %d", i+1), 0, func() {
			for _, n := range s.controlPlanes() {
				o := mustHactl(t, n, "certs", "renew", "all")
				t.Logf("%s took %.1f s", n.Name(), o.took.Seconds())
			}
		})
	}
	healthyStatus(t, s.cp)
}

// asKubeadm checks that kubeadm finds and renews what hactl has renewed.
func (s *renewed) asKubeadm(t *testing.T) {
	table := must(t, s.cp, "kubeadm", "certs", "check-expiration")
	if strings.Contains(table, "MISSING") || strings.Count(table, "374d") < 11 {
		t.Errorf("kubeadm finds:\n%s", table)
	}
	must(t, s.cp, "kubeadm", "certs", "renew", "all")
	mustHactl(t, s.cp, "certs", "renew", "all")
	healthyStatus(t, s.cp)
}

// served returns what the API server of a node presents, as openssl prints it.
func served(t *testing.T, n *nodes.Node) string {
	t.Helper()
	return must(t, n, "sh", "-c", "openssl s_client -connect localhost:6443 </dev/null 2>/dev/null | openssl x509 -noout -text -certopt no_sigdump,no_pubkey")
}

// clusterConfiguration returns the configuration that the cluster has.
func clusterConfiguration(t *testing.T, cp *nodes.Node) string {
	t.Helper()
	return kubectl(t, cp, "-n", "kube-system", "get", "configmap", "kubeadm-config", "-o", "jsonpath={.data.ClusterConfiguration}")
}

// reconfigure changes the configuration that the cluster has.
func reconfigure(t *testing.T, cp *nodes.Node, change func(conf string) string) {
	t.Helper()
	conf := clusterConfiguration(t, cp)
	patch, err := json.Marshal(map[string]any{"data": map[string]string{"ClusterConfiguration": change(conf)}})
	if err != nil {
		t.Fatal(err)
	}
	kubectl(t, cp, "-n", "kube-system", "patch", "configmap", "kubeadm-config", "--type=merge", "-p", string(patch))
}

// names adds a name to the certificates of running API servers.
func (s *renewed) names(t *testing.T) {
	reconfigure(t, s.cp, func(conf string) string {
		return strings.Replace(conf, "apiServer:\n", "apiServer:\n  certSANs: [new.example.com]\n", 1)
	})
	for _, n := range s.controlPlanes() {
		pid := must(t, n, "pgrep", "-x", "kube-apiserver")
		mustHactl(t, n, "certs", "renew", "apiserver")
		if text := served(t, n); !strings.Contains(text, "DNS:new.example.com") || !strings.Contains(text, "DNS:"+n.Name()) || !strings.Contains(text, "ecdsa") {
			t.Errorf("%s presents:\n%s", n.Name(), text)
		}
		if must(t, n, "pgrep", "-x", "kube-apiserver") != pid {
			t.Errorf("the API server of %s was restarted", n.Name())
		}
	}
}

// timer lets systemd run what the timer runs. TestRenewalTimer waits for the timer itself.
func (s *renewed) timer(t *testing.T) {
	n := s.cp
	mustHactl(t, n, "certs", "auto", "enable", "--metrics-dir", "/var/lib/node-exporter")
	must(t, n, "systemctl", "start", "hactl-certs.service")
	if metrics := must(t, n, "cat", "/var/lib/node-exporter/hactl_certs.prom"); !strings.Contains(metrics, "hactl_certs_renewal_failed 0\n") {
		t.Errorf("metrics:\n%s", metrics)
	}
	if o := mustHactl(t, n, "certs", "auto", "status"); !strings.Contains(o.stdout, "next") {
		t.Errorf("status:\n%s", o.stdout)
	}
	mustHactl(t, n, "certs", "auto", "disable")
	if left := must(t, n, "sh", "-c", "systemctl list-unit-files 'hactl-certs*' --no-legend; ls /var/lib/hactl"); strings.Contains(left, "certs") {
		t.Errorf("left: %s", left)
	}
}

// externalCA renews on a node that does not have the CA's key: openssl signs elsewhere.
func (s *renewed) externalCA(t *testing.T) {
	n := s.lab.Node("cp-3")
	must(t, n, "mv", pkiDir+"/ca.key", "/root/ca.key")
	defer must(t, n, "mv", "/root/ca.key", pkiDir+"/ca.key")
	if o := hactl(t, n, "certs", "renew", "apiserver"); o.code != 1 || !strings.Contains(o.stderr, "--csr-dir") {
		t.Errorf("without the CA's key: exit code %d\n%s", o.code, o.stderr)
	}
	mustHactl(t, n, "certs", "renew", "apiserver", "--csr-dir", "/root/requests")
	must(t, n, "openssl", "x509", "-req", "-in", "/root/requests/apiserver.csr", "-out", "/root/requests/apiserver.crt", "-days", "30",
		"-CA", pkiDir+"/ca.crt", "-CAkey", "/root/ca.key", "-copy_extensions", "copyall", "-set_serial", "4711")
	mustHactl(t, n, "certs", "renew", "apiserver", "--from", "/root/requests")
	if text := served(t, n); !strings.Contains(text, "4711") {
		t.Errorf("it presents:\n%s", text)
	}
}

// cas renews all CAs on all control planes, which restarts every component on each of
// them, while clients use the cluster.
func (s *renewed) cas(t *testing.T) {
	pids := func(n *nodes.Node) string {
		return must(t, n, "sh", "-c", "for c in etcd kube-apiserver kube-controller-manager kube-scheduler; do pgrep -x $c; done")
	}
	before := map[string]string{}
	for _, n := range s.controlPlanes() {
		before[n.Name()] = pids(n)
	}
	for ca, moves := range map[string]int{"ca": 0, "front-proxy-ca": 0, "etcd-ca": 2} {
		underLoad(t, s.lab, "certs renew "+ca, moves, func() {
			for _, n := range s.controlPlanes() {
				o := mustHactl(t, n, "certs", "renew", ca)
				t.Logf("%s on %s took %.1f s\n%s%s", ca, n.Name(), o.took.Seconds(), o.stderr, o.stdout)
			}
		})
	}
	for name, old := range before {
		now := strings.Fields(pids(s.lab.Node(name)))
		for _, pid := range strings.Fields(old) {
			if slices.Contains(now, pid) {
				t.Errorf("process %s of %s was not restarted", pid, name)
			}
		}
	}
	healthyStatus(t, s.cp)
}

// killed kills a renewal at many points; the same command then ends well.
func (s *renewed) killed(t *testing.T) {
	all := slices.Concat(
		atEvents("finished", "backup", "certs/apiserver", "certs/etcd-server", "certs/etcd-peer", "certs/admin.conf", "certs/scheduler.conf"),
		atEvents("started", "restart", "served"),
		[]killStep{seededMoment(t, point{"backup", "started", 5 * time.Millisecond},
			point{"certs/apiserver", "started", 5 * time.Millisecond}, point{"restart", "started", 500 * time.Millisecond})})
	n := s.lab.Node("cp-2")
	for _, p := range sample(t, all) {
		t.Run(p.String(), func(t *testing.T) {
			before := serials(t, n)
			interruptAfter(t, n, p, func(r *running) { r.signal(syscall.SIGKILL) }, "certs", "renew", "all", "-o", "json")
			half := serials(t, n)
			mustHactl(t, n, "certs", "renew", "all")
			for file, now := range serials(t, n) {
				if now == before[file] {
					t.Errorf("%s was not renewed", file)
				}
				if half[file] != before[file] && half[file] != now && !strings.HasPrefix(half[file], "unfit") {
					t.Errorf("%s was renewed twice", file)
				}
			}
			if left := must(t, n, "find", "/etc/kubernetes", "-name", "*.hactl-*"); left != "" {
				t.Errorf("found half-written files: %s", left)
			}
		})
	}
	healthyStatus(t, n)
}

// serials returns the serial numbers of the certificates on a node, by file.
func serials(t *testing.T, n *nodes.Node) map[string]string {
	t.Helper()
	const script = `cd /etc/kubernetes/pki
for f in $(find . -name '*.crt' ! -name '*ca.crt'); do
  fit=$([ "$(openssl x509 -noout -pubkey -in $f)" = "$(openssl pkey -pubout -in ${f%.crt}.key)" ] || echo unfit)
  echo "$f $fit$(openssl x509 -noout -serial -in $f)"
done`
	found := map[string]string{}
	for line := range strings.Lines(must(t, n, "sh", "-c", script)) {
		file, serial, _ := strings.Cut(strings.TrimSpace(line), " ")
		found[file] = serial
	}
	if len(found) != 7 {
		t.Fatalf("found %v", found)
	}
	return found
}

// life is the validity of the certificates that expire.
const life = 40 * time.Second

// expired lets every certificate but the CAs expire while all nodes are off: it needs no
// change of the clock, only certificates with a short life. Two control planes then make
// the cluster work, the third and the worker join in.
func (s *renewed) expired(t *testing.T) {
	kubectl(t, s.cp, "create", "configmap", "kept", "--from-literal=a=b")
	s.shortLife(t)
	sleep(t, append(s.controlPlanes(), s.lab.Node("worker-1"))...)
	for i, want := range []string{"1 of 3 control planes renewed; etcd waits for 1 more: cp-2 or cp-3", "worker-1", "worker-1"} {
		n := s.controlPlanes()[i]
		flags := []string{"certs", "renew", "all"}
		if i > 0 { // its journal does not have the cluster's settings, and the old certificates were short-lived
			flags = append(flags, "--config", "/root/cluster.yaml")
		}
		o := mustHactl(t, n, flags...)
		t.Logf("%s took %.1f s\n%s%s", n.Name(), o.took.Seconds(), o.stderr, o.stdout)
		if !strings.Contains(o.stdout, want) {
			t.Errorf("%s: want %q", n.Name(), want)
		}
		if i == 1 {
			if got := kubectl(t, n, "get", "configmap", "kept", "-o", "jsonpath={.data.a}"); got != "b" {
				t.Errorf("data was lost: %q", got)
			}
		}
	}
	s.worker(t)
	network(t, s.lab)
	healthyStatus(t, s.cp)
}

// sleep keeps nodes powered off until certificates with a short life have expired. The
// first one is a control plane.
func sleep(t *testing.T, list ...*nodes.Node) {
	t.Helper()
	var off sync.WaitGroup
	for _, n := range list {
		off.Go(func() {
			if err := n.PowerOff(t.Context()); err != nil {
				t.Error(err)
			}
		})
	}
	off.Wait()
	<-time.After(life)
	for _, n := range list {
		if err := n.Boot(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	if o := run(t, list[0], "env", admin, "kubectl", "get", "nodes"); o.code == 0 {
		t.Fatal("the certificates have not expired")
	}
}

// worker runs the commands that the control planes print for workers.
func (s *renewed) worker(t *testing.T) {
	command := must(t, s.cp, "hactl", "token", "create", "--print-join-command")
	o := run(t, s.lab.Node("worker-1"), strings.Fields(command)...)
	t.Logf("%s\n%s%s", command, o.stderr, o.stdout)
	if o.code != 0 {
		t.Errorf("exit code %d", o.code)
	}
}

// valid returns a configuration whose certificates live for d.
func valid(conf string, d time.Duration) string {
	return regexp.MustCompile(`certificateValidityPeriod: \S+`).ReplaceAllString(conf, "certificateValidityPeriod: "+d.String())
}

// shortLife replaces all certificates by some that expire after life. The kubelets are
// stopped, because they would renew theirs.
func (s *renewed) shortLife(t *testing.T) {
	conf := clusterConfiguration(t, s.cp)
	data, err := base64.StdEncoding.DecodeString(must(t, s.cp, "sh", "-c",
		"hactl kubeconfig user --client-name system:node:worker-1 --org system:nodes --validity-period "+life.String()+" | base64 -w0"))
	if err != nil {
		t.Fatal(err)
	}
	user, err := clientcmd.Load(data)
	if err != nil {
		t.Fatal(err)
	}
	worker := s.lab.Node("worker-1")
	must(t, worker, "systemctl", "stop", "kubelet")
	for _, a := range user.AuthInfos {
		pair := append(a.ClientCertificateData, a.ClientKeyData...)
		if err := worker.WriteFile(t.Context(), must(t, worker, "readlink", "/var/lib/kubelet/pki/kubelet-client-current.pem"), pair, os.FileMode(0o600)); err != nil {
			t.Fatal(err)
		}
	}
	var all sync.WaitGroup
	for _, n := range s.controlPlanes() {
		all.Go(func() { shorten(t, n, conf) })
	}
	all.Wait()
}

// shorten replaces the certificates of a control plane by some that expire after life,
// and keeps conf in /root/cluster.yaml. It stops the kubelet, which would renew its own.
func shorten(t *testing.T, n *nodes.Node, conf string) {
	must(t, n, "systemctl", "stop", "kubelet")
	for file, data := range map[string]string{"/root/cluster.yaml": conf, "/root/short.yaml": valid(conf, life)} {
		if err := n.WriteFile(t.Context(), file, []byte(data), 0o600); err != nil {
			t.Error(err)
		}
	}
	for _, item := range []string{"all", "kubelet-client"} {
		if o := mustHactl(t, n, "certs", "renew", item, "--config", "/root/short.yaml"); !strings.Contains(o.stdout, "only files were changed") {
			t.Errorf("the kubelet is stopped:\n%s", o.stdout)
		}
	}
}
