//go:build linux && e2e

package e2e

import (
	"errors"
	"fmt"
	"regexp"
	"testing"
	"time"

	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/e2e/internal/budget"
	"github.com/hactl/hactl/e2e/load"
	"github.com/hactl/hactl/e2e/nodes"
)

// limitSilent is how long the cluster may accept no writes while components restart.
// The goal is 500 ms. The nodes share this machine's processors, so whatever else runs
// delays etcd's leader: on two, up to 560 ms were measured, and 655 ms beside a compiler.
const limitSilent = time.Second

// balanced starts three control planes behind a HAProxy that hactl has configured, and
// workers that have not joined. The settings are further fields of the
// ClusterConfiguration, and further documents.
func balanced(t *testing.T, name string, workers int, settings string) (*nodes.Lab, initResult) {
	return balancedFrom(t, nodes.Options{Name: name, Workers: workers}, settings)
}

// balancedFrom is balanced for a lab whose nodes may run an earlier release.
func balancedFrom(t *testing.T, o nodes.Options, settings string) (*nodes.Lab, initResult) {
	lab := startBalanced(t, o)
	text := fmt.Sprintf("apiVersion: kubeadm.k8s.io/v1beta4\nkind: ClusterConfiguration\ncontrolPlaneEndpoint: %s\nnetworking: {podSubnet: %s}\n%s", lab.Endpoint(), podCIDR, settings)
	cp := lab.Node("cp-1")
	if err := cp.WriteFile(t.Context(), initFile, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	oldCAs(t, cp)
	var r initResult
	result(t, mustHactl(t, cp, "init", "--config", initFile, "--upload-certs", "-o", "json").stdout, &r)
	network(t, lab)
	mustJoin(t, lab.Node("cp-2"), r)
	mustJoin(t, lab.Node("cp-3"), r)
	return lab, r
}

// startBalanced starts a lab with three machines for control planes behind HAProxy.
func startBalanced(t *testing.T, o nodes.Options) *nodes.Lab {
	t.Helper()
	o.ControlPlanes, o.LoadBalancers = 3, max(o.LoadBalancers, 1)
	lab := start(t, o)
	flags := []string{"lb", "install", "haproxy", "--force", "--endpoint", lab.Endpoint()}
	for i := range 3 {
		cp := lab.Node(fmt.Sprintf("cp-%d", i+1))
		flags = append(flags, fmt.Sprintf("--server=%s=%s:6443", cp.Name(), cp.Address()))
	}
	mustHactl(t, lab.Node("lb-1"), flags...)
	return lab
}

// oldCAs gives a node CAs that are two days old. A renewal takes a CA of today for one
// that it has renewed already.
func oldCAs(t *testing.T, n *nodes.Node) {
	t.Helper()
	must(t, n, "mkdir", "-p", pkiDir+"/etcd")
	for file, name := range map[string]string{"ca": "kubernetes", "front-proxy-ca": "front-proxy-ca", "etcd/ca": "etcd-ca"} {
		cert, key := oldCA(t, name)
		if err := errors.Join(n.WriteFile(t.Context(), pkiDir+"/"+file+".crt", cert, 0o644), n.WriteFile(t.Context(), pkiDir+"/"+file+".key", key, 0o600)); err != nil {
			t.Fatal(err)
		}
	}
}

// oldCA returns a CA that is two days old, and its key.
func oldCA(t *testing.T, name string) (cert, private []byte) {
	t.Helper()
	key, err := certs.NewKey(certs.ECDSAP256)
	if err != nil {
		t.Fatal(err)
	}
	ca, err := certs.NewAuthority(certs.AuthoritySpec{CommonName: name, Validity: 10 * 365 * 24 * time.Hour}, key, time.Now().AddDate(0, 0, -2))
	if err != nil {
		t.Fatal(err)
	}
	if private, err = certs.EncodeKey(key); err != nil {
		t.Fatal(err)
	}
	return certs.EncodeCert(ca.Cert), private
}

// lostWrites is how many writes may be lost when etcd's leadership moves, see MoveLeader
// in package etcd. With 25 writes/s, it is usually none.
const lostWrites = 4

// underLoad runs do while clients use the cluster, who must not notice it. Meanwhile,
// etcd's leadership moves so many times.
func underLoad(t *testing.T, lab *nodes.Lab, what string, moves int, do func()) {
	t.Helper()
	underLoadAt(t, lab, lab.Endpoint(), what, moves, do)
}

// underLoadAt is underLoad with clients that use another address of the API.
func underLoadAt(t *testing.T, lab *nodes.Lab, endpoint, what string, moves int, do func()) {
	t.Helper()
	withClients(t, lab, endpoint, what, moves*lostWrites, func(failure string) bool {
		// Either the client or, after 7 s, etcd gives up on a write that was dropped.
		return regexp.MustCompile("PATCH.*(deadline exceeded|etcdserver: request timed out|raft proposal dropped)").MatchString(failure)
	}, do)
}

// loadProfile is light outside of benchmarks: the full load can use up a slow machine's
// processors, and then requests fail whatever hactl does.
func loadProfile() load.Profile {
	if budget.Strict() {
		return load.Full()
	}
	return load.Light()
}

// withClients runs do while clients use the cluster. At most so many requests may fail, and only in
// the way that excused accepts.
func withClients(t *testing.T, lab *nodes.Lab, endpoint, what string, most int, excused func(failure string) bool, do func()) {
	t.Helper()
	admin, err := lab.Node("cp-1").ReadFile(t.Context(), "/etc/kubernetes/admin.conf")
	if err != nil {
		t.Fatal(err)
	}
	l, err := loadProfile().Start(t.Context(), admin, endpoint, lab.Dial)
	if err != nil {
		t.Fatal(err)
	}
	enough := time.After(250 * loadProfile().Pace) // for 100 requests, also on a busy machine
	do()
	<-enough
	r := l.Stop()
	t.Logf("%s: %s", what, r)
	lost := 0
	for _, f := range r.Failed {
		if excused(f) {
			lost++
		}
	}
	if len(r.Failed)-min(lost, most)+len(r.Broken)+len(r.Behind) > 0 || r.Gap > budget.Time(limitSilent) || r.Requests < 100 {
		t.Errorf("%s: clients noticed it", what)
	}
}
