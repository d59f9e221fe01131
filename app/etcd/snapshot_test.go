package etcd

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/apptest"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/etcd/etcdtest"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/phases/datastore/migration"
	"github.com/hactl/hactl/phases/etcd/snapshot"
)

// TestEtcdSnapshotNode: a snapshot has the files of each kind of machine, and the right
// certificate opens its etcd.
func TestEtcdSnapshotNode(t *testing.T) {
	const member = "--advertise-client-urls=https://10.0.0.31:2379 --initial-cluster=a=https://10.0.0.31:2380,b=https://10.0.0.32:2380 --trusted-ca-file=/srv/pki/etcd/ca.crt"
	all := []string{"https://10.0.0.31:2379", "https://10.0.0.31:2379", "https://10.0.0.32:2379"}
	for name, c := range map[string]struct {
		files     map[string]string
		cert      string
		endpoints []string
		cluster   uint64
		saved     []string
	}{
		"Stacked": {
			map[string]string{
				"/etc/kubernetes/manifests/kube-apiserver.yaml": apptest.SnapshotServer + "    - --etcd-servers=https://127.0.0.1:2379\n",
				"/etc/kubernetes/manifests/etcd.yaml":           "kind: Pod\napiVersion: v1\nspec: {containers: [{name: etcd, command: ['" + strings.ReplaceAll(member, " ", "', '") + "']}]}",
				"/var/lib/etcd/member/wal/0.wal":                string(etcdtest.LogHead(7, 8)),
				"/etc/kubernetes/enc/enc.yaml":                  "keys", "/var/lib/kubelet/hactl.yaml": "version: 1",
			},
			"/srv/pki/etcd/healthcheck-client.crt", all, 8,
			[]string{
				"/etc/kubernetes/enc/enc.yaml", "/etc/kubernetes/manifests/etcd.yaml", "/etc/kubernetes/manifests/kube-apiserver.yaml",
				"/etc/kubernetes/pki/ca.key", "/var/lib/kubelet/hactl.yaml",
			},
		},
		"External": {
			map[string]string{
				"/etc/kubernetes/manifests/kube-apiserver.yaml": apptest.SnapshotServer +
					"    - --etcd-servers=https://10.0.0.31:2379,https://10.0.0.32:2379\n    - --etcd-cafile=/srv/ca.crt\n    - --etcd-certfile=/srv/client.crt\n    - --etcd-keyfile=/srv/client.key\n",
				"/srv/client.key": "key",
			},
			"/srv/client.crt", []string{"https://10.0.0.31:2379", "https://10.0.0.32:2379"}, 0,
			[]string{"/etc/kubernetes/manifests/kube-apiserver.yaml", "/etc/kubernetes/pki/ca.key", "/srv/client.key"},
		},
		"Host": {
			map[string]string{
				"/etc/systemd/system/hactl-etcd.service": "# Written by hactl etcd. What is to differ: systemctl edit hactl-etcd.service\n[Service]\n" +
					"ExecStart=/usr/bin/etcd " + member + " --data-dir=/srv/etcd\n",
				"/srv/etcd/member/wal/0.wal": string(etcdtest.LogHead(7, 9)), "/srv/pki/etcd/ca.key": "key",
			},
			"/srv/pki/etcd/healthcheck-client.crt", all, 9,
			[]string{"/etc/systemd/system/hactl-etcd.service", "/srv/pki/etcd/ca.key"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := apptest.NewWorld(t)
			w.File("/etc/kubernetes/pki/ca.key", "key", 0o600)
			for file, content := range c.files {
				w.File(file, content, 0o600)
			}
			p := w.Ports()
			p.DialSource = func(_ context.Context, _ host.Files, with etcd.Credentials, endpoints []string) (snapshot.Source, func() error, error) {
				if diff := cmp.Diff(c.endpoints, endpoints); diff != "" || with.Cert != c.cert {
					t.Errorf("opened with %s, want %s; endpoints -want +got\n%s", with.Cert, c.cert, diff)
				}
				return nil, nil, nil
			}
			m := app.NewMachine(p, false)
			n, err := openNode(t.Context(), m, nil)
			if err != nil {
				t.Fatal(err)
			}
			if n.own == nil && c.cluster != 0 || n.own != nil && n.own.Cluster != c.cluster {
				t.Errorf("data of cluster %+v, want %d", n.own, c.cluster)
			}
			files, err := ClusterFiles(t.Context(), m, n.certDir)
			if err != nil {
				t.Fatal(err)
			}
			if diff := cmp.Diff(c.saved, slices.Sorted(maps.Keys(files))); diff != "" {
				t.Errorf("files: -want +got\n%s", diff)
			}
		})
	}
	worker := apptest.NewWorld(t)
	if _, err := SnapshotSave(t.Context(), &app.App{Ports: worker.Ports()}, SnapshotSaveInput{Plain: true}, apptest.Silent); app.Explain(err).Code != faults.CodeUsage {
		t.Errorf("on a worker: %v", err)
	}
}

// TestSnapshotRemoveDump: snapshots can also be removed where the datastore is not etcd.
func TestSnapshotRemoveDump(t *testing.T) {
	w := apptest.NewWorld(t)
	w.File("/etc/kubernetes/manifests/kube-apiserver.yaml", apptest.SnapshotServer+"    - --etcd-servers=https://127.0.0.1:2379\n", 0o600)
	w.File(nodefiles.KineSettings, "# Written by hactl.\n"+nodefiles.KineEndpoint+"=\"sqlite:///var/lib/kine/state.db\"\n", 0o600)
	p := w.Ports()
	asked := errors.New("the datastore was asked")
	p.DialDatastore = func(context.Context, host.Files, etcd.Credentials, []string) (migration.Store, func() error, error) {
		return migration.Store{}, nil, asked
	}
	if _, err := SnapshotRemove(t.Context(), &app.App{Ports: p}, SnapshotRemoveInput{Directory: SnapshotDir, Keep: 1}, apptest.Silent); !errors.Is(err, asked) {
		t.Error(err)
	}
}
