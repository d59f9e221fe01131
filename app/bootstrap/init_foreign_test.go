package bootstrap_test

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/hactl/hactl/app/apptest"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/nodefiles"
)

// A node that belongs to a cluster is not made anew.
func TestForeignNode(t *testing.T) {
	rotated := "apiVersion: v1\nkind: Config\ncurrent-context: a\ncontexts: [{name: a, context: {cluster: a, user: a}}]\n" +
		"clusters: [{name: a, cluster: {server: 'https://other:6443'}}]\nusers: [{name: a, user: {client-certificate: /var/lib/kubelet/pki/kubelet-client-current.pem}}]\n"
	data := func(w *apptest.World) { w.File("/var/lib/etcd/member/wal/0.wal", "x", 0o600) }
	remove := func(w *apptest.World, files ...string) {
		for _, f := range files {
			if err := w.Host.Remove(w.T.Context(), f); err != nil {
				w.T.Fatal(err)
			}
		}
	}
	cases := map[string]struct {
		reason string
		before func(*apptest.World)
		ignore []string
		words  []string // none if init goes on
	}{
		"Worker": {"the node joined by kubeadm", func(w *apptest.World) {
			w.File("/etc/kubernetes/kubelet.conf", rotated, 0o600)
			w.File("/etc/kubernetes/pki/ca.crt", "x", 0o644)
		}, nil, []string{"is a node of a cluster already", "https://other:6443", "hactl reset"}},
		"Joined": {"the node joined by hactl", func(w *apptest.World) {
			if err := nodefiles.WriteJournal(w.T.Context(), w.Host, nodefiles.Record{Use: nodefiles.UseJoin, Node: "w-1"}); err != nil {
				w.T.Fatal(err)
			}
		}, nil, []string{"is a node of a cluster already", "it joined the cluster as w-1"}},
		"ControlPlane": {"another configuration made a control plane, and nobody noted it", func(w *apptest.World) {
			other := apptest.Input()
			other.Config.Cluster.Name = "other"
			w.Must(other)
			data(w)
			remove(w, nodefiles.JournalPath)
		}, nil, []string{"is a control plane of a cluster already", "kube-controller-manager.yaml", "/var/lib/etcd"}},
		"Edited": {"someone changed a manifest since", func(w *apptest.World) {
			w.Must(apptest.Input())
			const file = "/etc/kubernetes/manifests/kube-apiserver.yaml"
			pod, err := w.Host.ReadFile(w.T.Context(), file)
			if err != nil {
				w.T.Fatal(err)
			}
			w.File(file, strings.Replace(string(pod), "v1.37.1", "v1.37.2", 1), 0o600)
		}, nil, []string{"something has changed it since", "kube-apiserver.yaml", "there is nothing to do", "hactl init phase mark-control-plane"}},
		"Data": {"data without anything around it", data, nil, []string{"there is the data of a cluster", "/var/lib/etcd", `mv /var/lib/etcd/member "$(mktemp -d /var/lib/etcd/backup-XXXX)"`}},
		"Restored": {"data that the user has put there", func(w *apptest.World) {
			alone := apptest.Input()
			alone.Only = []string{"certs"}
			w.Must(alone)
			data(w)
		}, []string{"DirAvailable--var-lib-etcd"}, nil},
		"NoCertificates": {"a cluster that would get a new CA", func(w *apptest.World) {
			w.Must(apptest.Input())
			data(w)
			remove(w, "/etc/kubernetes/pki/sa.key")
		}, nil, []string{"there is the data of a cluster", "its certificates are gone", "/etc/kubernetes/pki/sa.key"}},
		"NoManifests": {"hactl's own data, and somebody has taken the pods away", func(w *apptest.World) {
			w.Must(apptest.Input())
			data(w)
			remove(w, nodefiles.Manifests()...)
		}, nil, nil},
		"Phases": {"phases alone have begun, and nobody noted it", func(w *apptest.World) {
			for _, p := range []string{"certs", "kubeconfig", "etcd", "control-plane"} {
				alone := apptest.Input()
				alone.Only = []string{p}
				w.Must(alone)
			}
		}, nil, nil},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := apptest.NewWorld(t)
				c.before(w)
				in := apptest.Input()
				in.Config.Node.IgnorePreflight = c.ignore
				if c.words == nil {
					w.Must(in)
					return
				}
				t.Logf("%s:\n%s", c.reason, refused(w, in, faults.CodeUnsafe, c.words...))
			})
		})
	}
}
