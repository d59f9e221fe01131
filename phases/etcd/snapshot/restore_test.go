package snapshot

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/internal/certs/sealed"
	"github.com/hactl/hactl/internal/controlplane/roster"
	"github.com/hactl/hactl/internal/etcd/database"
	"github.com/hactl/hactl/internal/faults"
)

// TestRestore: etcd runs on what was restored, as another cluster whose clients notice.
func TestRestore(t *testing.T) {
	s := newSaved(t)
	task, err := s.save(t, "/a", nil)
	check(t, err)
	_, err = s.user.Put(t.Context(), "/registry/late", "not in the snapshot")
	check(t, err)
	dir := filepath.Join(t.TempDir(), "etcd")
	c, err := Open(t.Context(), s.host, "/a", sealed.Key{})
	check(t, err)
	defer c.Close()
	restore := func() error { return c.Restore("cp-1", "https://10.0.0.11:2380", database.Dirs{Data: dir}) }
	check(t, restore())
	if err := restore(); err == nil || !strings.Contains(err.Error(), "not an empty directory") {
		t.Errorf("over data: %v", err)
	}

	user, err := clientv3.New(clientv3.Config{Endpoints: []string{startEtcd(t, dir, nil)}})
	check(t, err)
	defer user.Close()
	r, err := user.Get(t.Context(), "/registry/", clientv3.WithPrefix())
	check(t, err)
	if r.Count != 10 || len(r.Kvs[3].Value) != 600 {
		t.Errorf("got %d keys", r.Count)
	}
	if r.Header.Revision < 1_000_000_000 || FormatID(r.Header.ClusterId) == task.Head.ClusterID {
		t.Errorf("revision %d, cluster %x", r.Header.Revision, r.Header.ClusterId)
	}
	watched := <-user.Watch(t.Context(), "/registry/", clientv3.WithPrefix(), clientv3.WithRev(task.Head.Revision+1))
	if watched.Err() != rpctypes.ErrCompacted {
		t.Errorf("an old watch continues: %v", watched.Err())
	}
}

// TestRestoreRefused: nothing is left of a restore that fails.
func TestRestoreRefused(t *testing.T) {
	s := newSaved(t)
	_, err := s.save(t, "/a", nil)
	check(t, err)
	dir := filepath.Join(t.TempDir(), "etcd")
	c, err := Open(t.Context(), s.host, "/a", sealed.Key{})
	check(t, err)
	defer c.Close()
	err = c.Restore("cp-1", "not a URL", database.Dirs{Data: dir})
	if left, readErr := os.ReadDir(dir); err == nil || len(left) > 0 {
		t.Errorf("%v; left %v, %v", err, left, readErr)
	}
	for _, v := range []struct {
		saved, installed string
		good             bool
	}{
		{"3.5.21", "", true}, {"3.7.99", "3.7.0-0", true}, {"3.6.1", "latest", true},
		{"3.8.0", "3.8.1-0", false}, {"4.0.0", "", false}, {"", "3.7.0", false}, {"3.7.1", "3.6.8-0", false},
	} {
		c.EtcdVersion = v.saved
		err := c.CheckVersion(v.installed)
		if fault, _ := err.(*faults.Fault); (err == nil) != v.good || !v.good && len(fault.Fixes) == 0 {
			t.Errorf("etcd %q on %q: %v", v.saved, v.installed, err)
		}
	}
}

// TestClusterKMS: a restore finds the configuration of the cluster and its nodes, although only a KMS
// can decrypt what the database has of them.
func TestClusterKMS(t *testing.T) {
	s := newSaved(t)
	for _, name := range []string{"kubeadm-config", "kubelet-config"} {
		cm := &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Namespace: "kube-system", Name: name}, Data: map[string]string{"a": name}}
		check(t, s.task.API.Put(t.Context(), cm))
		_, err := s.user.Put(t.Context(), configMaps+name, "k8s:enc:kms:v2:vault:x")
		check(t, err)
	}
	for _, key := range []string{nodes + "cp-1", nodes + "web-1", coreDNS, pods + "kube-apiserver-cp-1"} {
		_, err := s.user.Put(t.Context(), key, "k8s:enc:kms:v2:vault:x")
		check(t, err)
	}
	s.task.Files["/etc/kubernetes/enc.yaml"] = []byte(`kind: EncryptionConfiguration
resources: [{resources: ["*."], providers: [{kms: {apiVersion: v2, name: vault, endpoint: "unix:///run/kms.sock"}}, {identity: {}}]}]
`)
	_, err := s.save(t, "/a", nil)
	check(t, err)
	c, err := Open(t.Context(), s.host, "/a", sealed.Key{})
	check(t, err)
	defer c.Close()
	if got := c.KMS(); !slices.Equal(got, []string{"unix:///run/kms.sock"}) {
		t.Errorf("plugins: %q", got)
	}
	api, err := c.Cluster(t.Context())
	check(t, err)
	for _, name := range []string{"kubeadm-config", "kubelet-config"} {
		cm := &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Namespace: "kube-system", Name: name}}
		if err := api.Get(t.Context(), cm); err != nil || cm.Data["a"] != name {
			t.Errorf("%s: %v, %v", name, cm.Data, err)
		}
	}
	check(t, api.Get(t.Context(), &appsv1.Deployment{ObjectMeta: metav1.ObjectMeta{Namespace: "kube-system", Name: "coredns"}}))
	all := &corev1.NodeList{}
	check(t, api.List(t.Context(), all, "", ""))
	planes, err := roster.Nodes(t.Context(), api)
	if err != nil || len(all.Items) != 2 || len(planes) != 1 || planes[0].Name != "cp-1" {
		t.Errorf("%d nodes, control planes %v, %v", len(all.Items), planes, err)
	}
}

// A snapshot without the configuration in clear says what to do.
func TestClusterSealed(t *testing.T) {
	s := newSaved(t)
	_, err := s.user.Put(t.Context(), configMaps+"kubelet-config", "k8s:enc:kms:v2:vault:x")
	check(t, err)
	_, err = s.save(t, "/a", nil)
	check(t, err)
	c, err := Open(t.Context(), s.host, "/a", sealed.Key{})
	check(t, err)
	defer c.Close()
	_, err = c.Cluster(t.Context())
	var fault *faults.Fault
	if !errors.As(err, &fault) || len(fault.Fixes) == 0 {
		t.Errorf("got %v", err)
	}
}
