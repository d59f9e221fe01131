package bootstrap_test

import (
	"context"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/google/go-cmp/cmp"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/apptest"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/phases/certs/kubeconfig"
	"github.com/hactl/hactl/phases/certs/pki"
)

// keyFiles are the files of the machine with a private key in them.
func keyFiles(w *apptest.World) []string {
	var list []string
	for name, content := range w.Snapshot() {
		if strings.HasPrefix(name, config.KubernetesDir) && !strings.HasPrefix(name, nodefiles.IdentityDir) && (strings.Contains(content, "PRIVATE KEY") || strings.Contains(content, "client-key-data")) {
			list = append(list, name)
		}
	}
	return list
}

// ahead is how many keys a run makes before it needs them.
func ahead(w *apptest.World, files []string) int {
	return nodefiles.MissingKeys(w.T.Context(), w.Host, files)
}

// signed are the tasks of what a control plane signs for itself.
func signed(externalEtcd bool) (*pki.Task, *kubeconfig.Task) {
	in := apptest.Input()
	if externalEtcd {
		in.Config.Cluster.Etcd = config.Etcd{External: &config.ExternalEtcd{}}
	}
	in.Config.Cluster.CertificatesDir = config.DefaultCertsDir
	p, k := (&app.Machine{}).CertificateTasks(context.Background(), in.Config,
		func(*pki.Task) []string { return nil }, func(*kubeconfig.Task) []string { return nil })
	return &p, &k
}

// TestKeysOfInit: a key is made for each file that init writes, and no more.
func TestKeysOfInit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := apptest.NewWorld(t)
		p, k := signed(false)
		files := slices.Concat(pki.KeyFiles(p), kubeconfig.Files(k))
		if got := ahead(w, files); got != 16 {
			t.Errorf("a new cluster has eleven pairs and five kubeconfigs; %d keys are made", got)
		}
		w.Must(apptest.Input())
		// The kubelet has its own key by now, and kubelet.conf names its file.
		want := slices.DeleteFunc(slices.Clone(files), func(f string) bool { return f == apptest.KubeletConf })
		if diff := cmp.Diff(want, keyFiles(w), sorted); diff != "" {
			t.Errorf("files with keys: -want +got\n%s", diff)
		}
		if got := ahead(w, files); got != 0 {
			t.Errorf("everything is there, and %d keys are made", got)
		}
		p, k = signed(true)
		if got := ahead(apptest.NewWorld(t), slices.Concat(pki.KeyFiles(p), kubeconfig.Files(k))); got != 11 {
			t.Errorf("the etcd of others has its own five pairs; %d keys are made", got)
		}
	})
}

// TestKeysOfExternalCA: what others sign needs no key.
func TestKeysOfExternalCA(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := apptest.NewWorld(t)
		w.File(config.DefaultCertsDir+"/ca.crt", "certificate", 0o644)
		p, _ := signed(false)
		if got := ahead(w, pki.KeyFiles(p)); got != 10 {
			t.Errorf("the CA has its key elsewhere; %d keys are made, not 10", got)
		}
	})
}

// TestKeysOfJoin: the shared keys are downloaded, and the kubelet's is of the
// kind that TLS bootstrap makes.
func TestKeysOfJoin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := apptest.NewJoinWorld(t)
		p, k := signed(false)
		files := slices.Concat(pki.OwnKeyFiles(p), kubeconfig.JoinFiles(k))
		if got := ahead(w.World, files); got != 10 {
			t.Errorf("a control plane has seven pairs and three kubeconfigs of its own; %d keys are made", got)
		}
		w.MustJoin(apptest.Plane())
		want := slices.Clone(files) // the kubelet has its own key by now
		for _, shared := range []string{"ca", "front-proxy-ca", "etcd/ca", "sa"} {
			want = append(want, config.DefaultCertsDir+"/"+shared+".key")
		}
		if diff := cmp.Diff(want, keyFiles(w.World), sorted); diff != "" {
			t.Errorf("files with keys: -want +got\n%s", diff)
		}
	})
}
