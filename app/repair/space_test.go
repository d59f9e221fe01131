package repair_test

import (
	"bytes"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	random "math/rand/v2"
	"path"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/hactl/hactl/app/apptest"
	"github.com/hactl/hactl/app/bootstrap"
	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/defaults"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/state"
)

// damage is one element of the space.
type damage struct {
	// thing is what the diagnosis must name, or the part of it that only this damage has.
	thing, harm string
	cause       func()
	// works judges the thing without the code under test.
	works func() error
}

func (d damage) String() string { return d.thing + ": " + d.harm }

// notOfTheSpace has the reason for each file or object of the phases that a repair does not bring back.
var notOfTheSpace = map[string]string{
	nodefiles.JournalPath:                                          "it records what a run has done, and the nodes of kubeadm have none",
	state.KeylessUnitFile:                                          "it serves only the repair of the units",
	"ConfigMap kube-system/hactl-snapshots":                        "the timer's next run writes it anew",
	"Secret kube-system/bootstrap-token-":                          "tokens expire",
	"Secret kube-system/kubeadm-certs":                             "it goes with its token",
	"Role kube-system/kubeadm:kubeadm-certs":                       "each upload of the certificates makes it anew",
	"RoleBinding kube-system/kubeadm:kubeadm-certs":                "each upload of the certificates makes it anew",
	"ClusterRoleBinding /kubeadm:node-autoapprove-bootstrap":       "kubeadm's guide says to remove it",
	"RoleBinding kube-public/kubeadm:bootstrap-signer-clusterinfo": "likewise",
	"Role kube-public/kubeadm:bootstrap-signer-clusterinfo":        "it goes with its binding",
	"Node /cp-1":     "its own host registers it",
	"/run/":          "each boot empties it",
	"/var/lib/etcd/": "TestEtcdData covers it",
}

func isExempt(name string) bool {
	return slices.ContainsFunc(slices.Collect(maps.Keys(notOfTheSpace)), func(prefix string) bool { return strings.HasPrefix(name, prefix) })
}

// space returns each damage of each file and object that init and join have made, and of the services
// and the kernel. A phase that writes something new extends it by itself.
func (m *machine) space() (list []damage) {
	for _, file := range slices.Sorted(maps.Keys(m.written)) {
		if !isExempt(file) {
			list = append(list, m.harmsOfFile(file)...)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(m.Objects())) {
		if !isExempt(name) && (m.Has(apptest.EtcdManifest) || name == "Node /"+m.NodeName) {
			list = append(list, m.deletion(name))
		}
	}
	units := []string{config.KubeletUnit, containerd, "haproxy.service", "keepalived.service"}
	for file := range m.written {
		units = append(units, path.Base(file))
	}
	for _, unit := range units {
		if status, _ := m.Host.Services().Status(m.T.Context(), unit); !status.Active {
			continue
		}
		works := func() error {
			if s, err := m.Host.Services().Status(m.T.Context(), unit); err != nil || !s.Active || !s.Enabled {
				return fmt.Errorf("its status is %+v", s)
			}
			return nil
		}
		for harm, status := range map[string]host.ServiceStatus{"stopped": {Enabled: true}, "disabled": {Active: true}, "failed": {Enabled: true, Failed: true}} {
			if harm == "disabled" && (unit == defaults.Renewal.Timer || unit == defaults.Snapshots.Timer) {
				continue // that is the user's choice
			}
			list = append(list, damage{unit, harm, func() { m.Host.SetService(unit, status) }, works})
		}
	}
	slices.SortStableFunc(list, func(a, b damage) int { return strings.Compare(a.String(), b.String()) })
	if !m.Has(kubeletPEM) {
		return list
	}
	const forwarding = "/proc/sys/net/ipv4/ip_forward"
	return append(list, damage{"net.ipv4.ip_forward", "turned off", func() {
		m.File(forwarding, "0\n", 0o644)
		m.File("/etc/sysctl.conf", "vm.swappiness=1\nnet.ipv4.ip_forward=0\n", 0o644)
	}, func() error {
		if m.text(forwarding) != "1\n" || m.text("/etc/sysctl.conf") != "vm.swappiness=1\n# disabled by hactl: net.ipv4.ip_forward=0\n" {
			return errors.New("it is " + m.text(forwarding) + m.text("/etc/sysctl.conf"))
		}
		return nil
	}})
}

func (m *machine) harmsOfFile(file string) []damage {
	original := m.text(file)
	info, _ := m.Host.Stat(m.T.Context(), file)
	put := func(content string, mode fs.FileMode) {
		m.Gone(file)
		m.File(file, content, mode)
	}
	works := func() error { return m.judge(file, original) }
	list := []damage{
		{file, "missing", func() { m.Gone(file) }, works},
		{file, "empty", func() { put("", info.Mode.Perm()) }, works},
		{file, "cut off", func() { put(original[:len(original)/3], info.Mode.Perm()) }, works},
		{file, "wrong mode", func() { put(m.text(file), 0o666) }, works},
	}
	if expire := m.expiry(file); expire != nil {
		list = append(list, damage{file, "expired", func() { put(expire(), info.Mode.Perm()) }, works})
	}
	return list
}

func isShared(file string) bool {
	return strings.HasPrefix(file, pki) && (strings.Contains(file, "ca.") || strings.Contains(file, "/sa.") || path.Ext(file) == ".yaml")
}

// issuerOf returns the CA of the cluster that has signed a certificate.
func (m *machine) issuerOf(cert *x509.Certificate) *certs.Authority {
	for _, base := range []string{"ca", "front-proxy-ca"} {
		if m.pristine[pki+base+".key"] == nil {
			continue
		}
		ca := m.authority(base)
		if cert.CheckSignatureFrom(ca.Cert) == nil {
			return ca
		}
	}
	return m.authority("etcd/ca")
}

// expiry returns a function that makes the content of a file with an expired certificate, nil for
// a file without one of its own.
func (m *machine) expiry(file string) func() string {
	age := func(data []byte) []byte {
		block, rest := pem.Decode(data)
		cert, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			m.T.Fatal(err)
		}
		ca := m.issuerOf(cert)
		cert.NotBefore, cert.NotAfter = m.Now().Add(-48*time.Hour), m.Now().Add(-time.Hour)
		if block.Bytes, err = x509.CreateCertificate(rand.Reader, cert, ca.Cert, cert.PublicKey, ca.Key); err != nil {
			m.T.Fatal(err)
		}
		return append(pem.EncodeToMemory(block), rest...)
	}
	switch {
	case isShared(file):
	case path.Ext(file) == ".crt", file == kubeletPEM:
		return func() string { return string(age([]byte(m.text(file)))) }
	case path.Ext(file) == ".conf" && strings.Contains(m.text(file), "client-certificate-data"):
		return func() string {
			conf, err := clientcmd.Load([]byte(m.text(file)))
			if err != nil {
				m.T.Fatal(err)
			}
			for _, user := range conf.AuthInfos {
				user.ClientCertificateData = age(user.ClientCertificateData)
			}
			return apptest.KubeconfigText(m.T, conf)
		}
	}
	return nil
}

// judge requires the original content, or for credentials of this machine, valid ones with the same names.
func (m *machine) judge(file, original string) error {
	info, err := m.Host.Stat(m.T.Context(), file)
	if err != nil || info.Mode.Perm()&0o022 != 0 {
		return fmt.Errorf("its mode is %s: %w", info.Mode, err)
	}
	now, base := m.text(file), strings.TrimSuffix(file, path.Ext(file))
	switch ext := path.Ext(file); {
	case now == original:
		return nil
	case isShared(file):
	case strings.HasPrefix(file, nodefiles.IdentityDir):
		if block, _ := pem.Decode([]byte(now)); block != nil {
			_, err := x509.ParsePKCS8PrivateKey(block.Bytes)
			return err
		}
	case ext == ".key":
		_, err := tls.X509KeyPair([]byte(m.text(base+".crt")), []byte(now))
		return err
	case ext == ".crt":
		return m.sameRights([]byte(original), []byte(now), []byte(m.text(base+".key")))
	case ext == ".pem":
		return m.sameRights([]byte(original), []byte(now), []byte(now))
	case ext == ".conf":
		return m.sameAccess(original, now)
	case file == apptest.EtcdManifest, path.Base(file) == "hactl-etcd.service": // a member with data ignores the flags of its first start
		withoutFirstStart := func(text string) []string {
			return slices.DeleteFunc(strings.Split(text, "\n"), func(line string) bool { return strings.Contains(line, "--initial-cluster") })
		}
		if slices.Equal(withoutFirstStart(now), withoutFirstStart(original)) {
			return nil
		}
	}
	return fmt.Errorf("it has\n%s\ninstead of\n%s", now, original)
}

func (m *machine) sameRights(old, cert, key []byte) error {
	pair, err := tls.X509KeyPair(cert, key)
	if err != nil {
		return err
	}
	list, err := certs.ParseCerts(old)
	if err != nil {
		return err
	}
	rights := func(c *x509.Certificate) string {
		return fmt.Sprint(c.Subject, c.Issuer, c.ExtKeyUsage, slices.Sorted(slices.Values(c.DNSNames)), len(c.IPAddresses))
	}
	if rights(pair.Leaf) != rights(list[0]) {
		return fmt.Errorf("it is for %s instead of %s", rights(pair.Leaf), rights(list[0]))
	}
	roots := x509.NewCertPool()
	for _, ca := range []string{"ca", "front-proxy-ca", "etcd/ca"} {
		roots.AppendCertsFromPEM(m.pristine[pki+ca+".crt"])
	}
	_, err = pair.Leaf.Verify(x509.VerifyOptions{Roots: roots, CurrentTime: m.Now(), KeyUsages: pair.Leaf.ExtKeyUsage})
	return err
}

func (m *machine) sameAccess(original, now string) error {
	was, _ := clientcmd.RESTConfigFromKubeConfig([]byte(original))
	if was == nil { // it names the kubelet's file, which the library looks for on the real disk
		if !strings.Contains(now, "client-key: "+kubeletPEM) || !strings.Contains(now, "server: https://") {
			return errors.New("it has " + now)
		}
		return nil
	}
	is, err := clientcmd.RESTConfigFromKubeConfig([]byte(now))
	if err != nil {
		return err
	}
	if is.Host != was.Host || !bytes.Equal(is.CAData, was.CAData) {
		return fmt.Errorf("it is for %s instead of %s, or has another CA", is.Host, was.Host)
	}
	return m.sameRights(was.CertData, is.CertData, is.KeyData)
}

// deletion takes a name of World.Objects.
func (m *machine) deletion(name string) damage {
	kind, rest, _ := strings.Cut(name, " ")
	namespace, objectName, _ := strings.Cut(rest, "/")
	named := func() kube.Object {
		o := map[string]kube.Object{
			"ConfigMap": &corev1.ConfigMap{}, "Secret": &corev1.Secret{}, "Node": &corev1.Node{}, "Service": &corev1.Service{},
			"ServiceAccount": &corev1.ServiceAccount{}, "Deployment": &appsv1.Deployment{}, "DaemonSet": &appsv1.DaemonSet{},
			"Role": &rbacv1.Role{}, "RoleBinding": &rbacv1.RoleBinding{},
			"ClusterRole": &rbacv1.ClusterRole{}, "ClusterRoleBinding": &rbacv1.ClusterRoleBinding{},
		}[kind]
		o.SetNamespace(namespace)
		o.SetName(objectName)
		return o
	}
	content := func() (string, error) {
		o := named()
		err := m.API.Get(m.T.Context(), o)
		if n, is := o.(*corev1.Node); is {
			return fmt.Sprint(n.Labels, n.Spec.Taints), err
		}
		o.SetResourceVersion("")
		o.SetUID("")
		o.SetGeneration(0)
		if kind == "Secret" { // it is sealed anew
			return "", err
		}
		return fmt.Sprint(o), err
	}
	original, _ := content()
	return damage{kube.Title(named()), "deleted", func() { m.Without(named()) }, func() error {
		now, err := content()
		if err == nil && now != original {
			return fmt.Errorf("it is\n%s\ninstead of\n%s", now, original)
		}
		return err
	}}
}

// survives causes damage, and requires that one repair ends it.
func (m *machine) survives(damages ...damage) {
	m.T.Helper()
	m.scope = nodeinfo.ScopeHost // which takes half the time
	for _, d := range damages {
		if d.cause(); d.harm == "deleted" {
			m.scope = ""
		}
	}
	found := m.diagnose()
	named := func(d damage) bool {
		return slices.ContainsFunc(found, func(f nodeinfo.Damage) bool { return f.Thing == d.thing })
	}
	// Only a repair asks the API for the node's own Node. The status of the cluster has the list of all.
	ofNode := func(d damage) bool { return strings.HasPrefix(d.thing, "Node ") }
	if !slices.ContainsFunc(damages, named) && !slices.ContainsFunc(damages, ofNode) || len(found) > len(damages) {
		m.T.Errorf("%v: the diagnosis is:\n%s", damages, whats(found))
	}
	if r := m.repair(); len(r.Damage) > 0 || len(r.Mended) == 0 {
		m.T.Fatalf("%v: mended:\n%s\nleft:\n%s", damages, whats(r.Mended), whats(r.Damage))
	}
	for _, d := range damages {
		if err := d.works(); err != nil {
			m.T.Errorf("%v: after the repair of %v: %v", d, damages, err)
		}
	}
	if found := m.diagnose(); len(found) > 0 {
		m.T.Fatalf("%v: after the repair:\n%s", damages, whats(found))
	}
}

func eachRole(t *testing.T, f func(*testing.T, *machine)) {
	for name, in := range map[string]bootstrap.JoinInput{"control plane": apptest.Plane(), "worker": apptest.Worker()} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { f(t, joined(t, in)) })
		})
	}
}

// sample returns all damages, or with -short every seventh, which varies both the thing and its harm.
func sample(space []damage, short bool) (list []damage) {
	for i, d := range space {
		if !short || i%7 == 0 {
			list = append(list, d)
		}
	}
	return list
}

func TestEachDamage(t *testing.T) {
	eachRole(t, func(t *testing.T, m *machine) {
		space := sample(m.space(), testing.Short())
		// Without a worker, a control plane whose Node is new gets no taint.
		if err := m.API.Set(&corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "worker-9"}}); err != nil {
			t.Fatal(err)
		}
		for _, d := range space {
			m.survives(d)
		}
		t.Logf("%d damages, %d files", len(space), len(m.written))
	})
}

// TestEachDamageOfOptions leaves out what TestEachDamage has tried.
func TestEachDamageOfOptions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		plain, m := joined(t, apptest.Plane()).space(), balancing(t)
		for _, d := range sample(m.space(), testing.Short()) {
			if !slices.ContainsFunc(plain, func(other damage) bool { return other.thing == d.thing }) {
				m.survives(d)
			}
		}
	})
}

func TestEachDamageOfAnEtcdHost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := etcdHost(t)
		for _, d := range sample(m.space(), testing.Short()) {
			if d.String() != pki+"etcd/ca.key: missing" {
				m.survives(d)
			}
		}
		m.Gone(pki + "etcd/ca.key")
		found := m.diagnose()
		if len(found) > 0 {
			t.Errorf("an etcd host may lack the CA's key, but:\n%s", whats(found))
		}
	})
}

func TestPairsOfDamage(t *testing.T) {
	pairs := 30
	if testing.Short() {
		pairs = 6
	}
	eachRole(t, func(t *testing.T, m *machine) {
		space, seeded := m.space(), random.New(random.NewPCG(1, 0))
		for range pairs {
			first, second := space[seeded.IntN(len(space))], space[seeded.IntN(len(space))]
			if first.thing != second.thing {
				m.survives(first, second)
			}
		}
	})
}

// TestLostDirectories leaves the machine with few of the files that say what it is.
func TestLostDirectories(t *testing.T) {
	// Nothing is left that says what these were. The node works with other flags, and without the others.
	unrecorded := []string{"instance-config.yaml", "kubeadm-flags.env", "identity.key"}
	for _, dir := range []string{config.KubernetesDir, config.ManifestsDir, apptest.PKIDir, config.KubeletDir} {
		t.Run(path.Base(dir), func(t *testing.T) {
			eachRole(t, func(t *testing.T, m *machine) {
				originals := map[string]string{}
				for file := range m.written {
					if strings.HasPrefix(file, dir+"/") && !isExempt(file) && !slices.Contains(unrecorded, path.Base(file)) {
						originals[file] = m.text(file)
					}
				}
				if err := m.Host.RemoveAll(t.Context(), dir); err != nil {
					t.Fatal(err)
				}
				m.scope = nodeinfo.ScopeHost
				m.repair() // as in hactl cluster repair, the next round gets what this one has uncovered
				if r := m.repair(); len(r.Damage) > 0 {
					t.Fatalf("left:\n%s", whats(r.Damage))
				}
				for file, original := range originals {
					if err := m.judge(file, original); err != nil {
						t.Errorf("%s: %v", file, err)
					}
				}
			})
		})
	}
}
