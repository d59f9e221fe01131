package renewca_test

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/clientcmd"
	"k8s.io/client-go/tools/clientcmd/api"

	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/host/hosttest"
	"github.com/hactl/hactl/internal/port/kube/kubetest"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/certs/renewca"
)

const pki = "/etc/kubernetes/pki/"

// cluster has a CA that ends in a day, and an API.
type cluster struct {
	t   *testing.T
	now time.Time
	ca  *certs.Authority
	api *kubetest.Memory
}

func newCluster(t *testing.T) *cluster {
	c := &cluster{t: t, now: time.Now().Truncate(time.Second), api: kubetest.NewMemory()}
	c.ca = c.authority("kubernetes")
	info, err := clientcmd.Write(api.Config{Clusters: map[string]*api.Cluster{"": {Server: "https://lb:6443", CertificateAuthorityData: certs.EncodeCert(c.ca.Cert)}}})
	c.check(err)
	c.check(c.api.Set(&corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Namespace: "kube-public", Name: "cluster-info"}, Data: map[string]string{"kubeconfig": string(info)}}))
	return c
}

func (c *cluster) check(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

// authority makes a CA that was made a year ago and ends in a day.
func (c *cluster) authority(name string) *certs.Authority {
	key, err := certs.NewKey(certs.ECDSAP256)
	c.check(err)
	ca, err := certs.NewAuthority(certs.AuthoritySpec{CommonName: name, Validity: 366 * 24 * time.Hour}, key, c.now.AddDate(-1, 0, 0))
	c.check(err)
	return ca
}

// node returns the task of a node of the cluster. A worker has no key.
func (c *cluster) node(worker bool) (*hosttest.Memory, *renewca.Task) {
	h := hosttest.NewMemory()
	h.SetService(config.KubeletUnit, host.ServiceStatus{Exists: true, Active: true})
	t := &renewca.Task{Item: renewca.Items[0], Host: h, API: c.api, CertDir: "/etc/kubernetes/pki", Dir: "/etc/kubernetes", Limit: time.Second, Now: func() time.Time { return c.now }}
	pem := certs.EncodeCert(c.ca.Cert)
	c.check(h.WriteFile(c.t.Context(), pki+"ca.crt", pem, 0o644))
	files := []string{"kubelet.conf"}
	if !worker {
		files = append(files, "admin.conf", "controller-manager.conf")
		key, err := certs.EncodeKey(c.ca.Key)
		c.check(err)
		c.check(h.WriteFile(c.t.Context(), pki+"ca.key", key, 0o600))
		outdated := []string{"kube-controller-manager"}
		t.Outdated = func(context.Context, bool) ([]string, error) { return outdated, nil }
		t.Restart = func(context.Context, ...string) error { outdated = nil; return nil }
	}
	for _, name := range files {
		data, err := clientcmd.Write(api.Config{
			Clusters: map[string]*api.Cluster{"c": {Server: "https://lb:6443", CertificateAuthorityData: pem}}, AuthInfos: map[string]*api.AuthInfo{"u": {Token: "t"}},
			Contexts: map[string]*api.Context{"x": {Cluster: "c", AuthInfo: "u"}}, CurrentContext: "x",
		})
		c.check(err)
		c.check(h.WriteFile(c.t.Context(), nodefiles.Conf(name), data, 0o600))
	}
	return h, t
}

// run returns the phases that changed something.
func (c *cluster) run(t *renewca.Task) (changed []string, err error) {
	err = workflow.Run(c.t.Context(), renewca.Phases(), t, workflow.Options{Now: func() time.Time { return c.now }, Notify: func(e workflow.Event) {
		if e.Kind == workflow.Finished && e.Phase != "preflight" {
			changed = append(changed, e.Phase)
		}
	}})
	return changed, err
}

// trusts returns the CA in a node's file and in its kubeconfigs, which must agree.
func (c *cluster) trusts(h host.Files) *x509.Certificate {
	c.t.Helper()
	data, err := h.ReadFile(c.t.Context(), pki+"ca.crt")
	c.check(err)
	list, err := certs.ParseCerts(data)
	c.check(err)
	for _, name := range []string{"kubelet.conf", "admin.conf", "controller-manager.conf"} {
		k, err := nodefiles.ReadKubeconfig(c.t.Context(), h, nodefiles.Conf(name))
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		c.check(err)
		if diff := cmp.Diff(string(data), string(k.Cluster.CertificateAuthorityData)); diff != "" {
			c.t.Errorf("%s: -ca.crt +CA in it\n%s", name, diff)
		}
	}
	return list[0]
}

// A cluster command shows only the warnings of its hosts, and would end with nothing but "Done."
func TestACAThatStaysGetsAWarning(t *testing.T) {
	c := newCluster(t)
	_, task := c.node(false)
	for run, want := range []int{0, 1} {
		warnings := 0
		c.check(workflow.Run(t.Context(), renewca.Phases(), task, workflow.Options{Notify: func(e workflow.Event) {
			if e.Kind == workflow.Warning {
				warnings++
			}
		}}))
		if warnings != want {
			t.Errorf("run %d has %d warnings, want %d", run+1, warnings, want)
		}
	}
}

// TestEveryNode: the first control plane renews the CA, and all others take that
// certificate. What the CA has signed is valid everywhere.
func TestEveryNode(t *testing.T) {
	c := newCluster(t)
	leaf, err := c.ca.Issue(certs.Leaf{CommonName: "a", Usages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}}, c.ca.Key, c.now)
	c.check(err)
	all := []string{"certificate", "kubeconfig", "publish", "restart", "kubelet"}
	var first *x509.Certificate
	for i, n := range []struct {
		name   string
		worker bool
		want   []string
	}{
		{"first", false, all}, {"second", false, []string{"certificate", "kubeconfig", "restart", "kubelet"}}, {"worker", true, []string{"certificate", "kubeconfig", "kubelet"}},
	} {
		h, task := c.node(n.worker)
		for _, want := range [][]string{n.want, nil} {
			changed, err := c.run(task)
			if diff := cmp.Diff(want, changed); diff != "" || err != nil {
				t.Errorf("%s: %v: -want +got\n%s", n.name, err, diff)
			}
		}
		got := c.trusts(h)
		if i == 0 {
			first = got
		}
		if !got.Equal(first) || !got.NotAfter.Equal(c.now.Add(certs.DefaultCAValidity)) {
			t.Errorf("%s has another certificate, until %s", n.name, got.NotAfter)
		}
		roots := x509.NewCertPool()
		roots.AddCert(got)
		if _, err := leaf.Cert.Verify(x509.VerifyOptions{Roots: roots, CurrentTime: c.now, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}}); err != nil {
			t.Errorf("%s: %v", n.name, err)
		}
	}
	info := &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Namespace: "kube-public", Name: "cluster-info"}}
	c.check(c.api.Get(t.Context(), info))
	if conf, err := clientcmd.Load([]byte(info.Data["kubeconfig"])); err != nil || string(conf.Clusters[""].CertificateAuthorityData) != string(certs.EncodeCert(first)) {
		t.Errorf("nodes that join do not get the new certificate: %v", err)
	}
}

// TestRefused: what is wrong with a CA, and that nothing was changed.
func TestRefused(t *testing.T) {
	cases := map[string]struct {
		reason string
		set    func(*cluster, *hosttest.Memory, *renewca.Task)
		code   faults.Code
		says   string
	}{
		"NoKey": {"another node has to begin", func(c *cluster, h *hosttest.Memory, _ *renewca.Task) {
			c.check(h.Remove(c.t.Context(), pki+"ca.key"))
		}, faults.CodeUnsafe, "its key is not on this node"},
		"WorkerAway": {"it trusts only the expired CA, so it cannot read the new one", func(c *cluster, h *hosttest.Memory, t *renewca.Task) {
			c.check(h.Remove(c.t.Context(), pki+"ca.key"))
			c.now = c.now.AddDate(0, 1, 0)
			t.API, t.Outdated, t.Restart = nil, nil, nil
		}, faults.CodeUnsafe, "hactl token create --print-join-command"},
		"OtherKey": {"files of two clusters", func(c *cluster, h *hosttest.Memory, _ *renewca.Task) {
			key, err := certs.EncodeKey(c.authority("kubernetes").Key)
			c.check(err)
			c.check(h.WriteFile(c.t.Context(), pki+"ca.key", key, 0o600))
		}, faults.CodeFailed, "do not belong together"},
		"NoFile": {"not a node", func(c *cluster, h *hosttest.Memory, _ *renewca.Task) {
			c.check(h.Remove(c.t.Context(), pki+"ca.crt"))
		}, faults.CodeUsage, "does not exist"},
		"Damaged": {"no certificate", func(c *cluster, h *hosttest.Memory, _ *renewca.Task) {
			c.check(h.WriteFile(c.t.Context(), pki+"ca.crt", []byte("x"), 0o644))
		}, faults.CodeFailed, "cannot be read"},
		"Clock": {"the clock is years behind", func(c *cluster, _ *hosttest.Memory, _ *renewca.Task) {
			c.now = c.now.AddDate(-3, 0, 0)
		}, faults.CodeUnsafe, "clock"},
		"Shorter": {"the configuration has a short period", func(_ *cluster, _ *hosttest.Memory, t *renewca.Task) {
			t.Validity = time.Hour
		}, faults.CodeUsage, "caCertificateValidityPeriod"},
		"Forged": {"a certificate that the CA's key has not signed does not count", func(c *cluster, h *hosttest.Memory, _ *renewca.Task) {
			c.check(h.Remove(c.t.Context(), pki+"ca.key"))
			forged, err := c.authority("kubernetes").Renew(0, c.now)
			c.check(err)
			c.check(c.api.Set(&corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Namespace: "kube-system", Name: "hactl-authorities"}, Data: map[string]string{"ca": string(certs.EncodeCert(forged.Cert))}}))
		}, faults.CodeUnsafe, "its key is not on this node"},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			cl := newCluster(t)
			h, task := cl.node(false)
			c.set(cl, h, task)
			before := fmt.Sprint(h.Changes())
			_, err := cl.run(task)
			var fault *faults.Fault
			if !errors.As(err, &fault) || fault.Code() != c.code || !strings.Contains(err.Error()+strings.Join(fault.Fixes.Texts(), " "), c.says) {
				t.Errorf("%s: %v", c.reason, err)
			}
			if after := fmt.Sprint(h.Changes()); after != before {
				t.Errorf("%s: files changed", c.reason)
			}
		})
	}
}

// power is a machine that fails when an owner changes.
type power struct{ *hosttest.Memory }

func (power) Chown(context.Context, string, host.Owner, fs.FileMode) error {
	return errors.New("the power fails")
}

// TestOwner: a component that does not run as root can read its kubeconfig at all times.
func TestOwner(t *testing.T) {
	c := newCluster(t)
	h, task := c.node(false)
	file, user := nodefiles.Conf("controller-manager.conf"), host.Owner{User: 1001, Group: 1002}
	c.check(h.Chown(t.Context(), file, user, 0o600))
	task.Host = power{h}
	_, err := c.run(task)
	info, failed := h.Stat(t.Context(), file)
	c.check(failed)
	if info.Owner != user {
		t.Errorf("%s belongs to %v after %v", file, info.Owner, err)
	}
	c.trusts(h)
}

// TestEmptyRecord: an object without data is as good as none.
func TestEmptyRecord(t *testing.T) {
	c := newCluster(t)
	c.check(c.api.Set(&corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Namespace: "kube-system", Name: "hactl-authorities"}}))
	_, task := c.node(false)
	if _, err := c.run(task); err != nil {
		t.Error(err)
	}
}
