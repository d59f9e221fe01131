package bootstrap_test

import (
	"context"
	"fmt"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/apptest"
	"github.com/hactl/hactl/app/bootstrap"
	"github.com/hactl/hactl/app/certs"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/etcd/etcdtest"
	"github.com/hactl/hactl/internal/certs/sealed"
	"github.com/hactl/hactl/internal/controlplane/atrest"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/workflow"
)

// outliving is a datastore that does not run on the control planes.
type outliving struct {
	*etcdtest.MemoryStore
	configure func(*config.Cluster)
}

func newOutliving(kind string) outliving {
	o := outliving{MemoryStore: &etcdtest.MemoryStore{}}
	url := config.KineURL
	o.configure = func(c *config.Cluster) {
		c.Datastore = &config.Datastore{Type: config.Postgres, Endpoint: "db.example.com", User: "hactl"}
	}
	if kind == "etcd" {
		url = "https://10.0.0.31:2379"
		o.configure = func(c *config.Cluster) { c.Etcd.External = &config.ExternalEtcd{Endpoints: []string{url}} }
	}
	o.Answer(url, etcd.Probed{ClusterID: 1, Version: "3.7.0", HasLeader: true, Latency: time.Millisecond})
	return o
}

func (o outliving) init(w *apptest.World, in bootstrap.InitInput) error {
	o.configure(&in.Config.Cluster)
	w.File("/usr/local/bin/kine", "a program", 0o755)
	w.Host.SetService(nodefiles.KineUnit, host.ServiceStatus{})
	p := w.Ports()
	p.Programs = []string{"/usr/local/bin"}
	p.DialStore = func(context.Context, host.Files, *config.ExternalEtcd) (etcd.Store, func() error, error) {
		return o.MemoryStore, func() error { return nil }, nil
	}
	p.Listen = func(string) error { return nil }
	dial := p.DialTCP
	p.DialTCP = func(ctx context.Context, network, address string) (net.Conn, error) {
		if address != "db.example.com:5432" {
			return dial(ctx, network, address)
		}
		near, far := net.Pipe()
		return near, far.Close()
	}
	_, err := bootstrap.Init(w.T.Context(), &app.App{Ports: p}, in, func(string) {}, apptest.Silent)
	return err
}

func wantsRefusal(t *testing.T, err error, says string) {
	t.Helper()
	if err == nil || !strings.Contains(fmt.Sprint(app.Explain(err)), says) {
		t.Fatalf("want %q, got %v", says, err)
	}
}

// The steps follow docs/recovery.md.
func TestExportBringsBackAnEncryptedClusterFromItsDatastore(t *testing.T) {
	for _, kind := range []string{"etcd", "postgres"} {
		t.Run(kind, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				must := func(err error) {
					t.Helper()
					if err != nil {
						t.Fatal(app.Explain(err))
					}
				}
				store, lost, in := newOutliving(kind), apptest.NewWorld(t), encryptingInit()
				if kind == "postgres" {
					wantsRefusal(t, store.init(lost, encryptingInit()), "DatastoreTLS")
					in.Config.Node.IgnorePreflight = []string{"DatastoreTLS"}
				}
				must(store.init(lost, in))
				ring, err := atrest.Decode(lost.Read(atRestFile))
				must(err)
				store.Put("/registry/configmaps/kube-system/kube-root-ca.crt", lost.Read(config.DefaultCertsDir+"/ca.crt"))
				store.Put("/registry/secrets/kube-system/"+atrest.SecretName, []byte("k8s:enc:secretbox:v1:"+ring.Write+":data"))
				lock, key, err := sealed.Lock{Recipients: []string{"age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p"}}.WithKey()
				must(err)
				export := certs.ExportInput{File: "/root/certs.age", Recipients: lock.Recipients}
				_, err = certs.Export(t.Context(), &app.App{Ports: lost.Ports()}, export, apptest.Silent)
				must(err)
				imported := func() *apptest.World {
					w := apptest.NewWorld(t)
					w.File(export.File, string(lost.Read(export.File)), 0o600)
					_, err := certs.Import(t.Context(), &app.App{Ports: w.Ports()},
						certs.ImportInput{From: export.File, Identities: key.Identities}, func(workflow.Event) {})
					must(err)
					return w
				}
				again := func() bootstrap.InitInput {
					in := apptest.Input() // it says nothing of encryption
					in.AllowEtcdData = true
					return in
				}

				for _, spoil := range []func(*apptest.World){
					func(w *apptest.World) { w.Gone(atRestFile) },
					func(w *apptest.World) { w.File(atRestFile, string(atrest.NewKeyring(atrest.NewKey()).Encode()), 0o600) },
				} {
					w := imported()
					spoil(w)
					wantsRefusal(t, store.init(w, again()), "could not decrypt")
					w.File(atRestFile, string(ring.Encode()), 0o600)
					must(store.init(w, again()))
				}

				w := imported()
				must(store.init(w, again()))
				if string(w.Read(atRestFile)) != string(ring.Encode()) || !strings.Contains(string(w.Read(atRestManifest)), atRestFile) {
					t.Error("the new API server does not have the cluster's key")
				}
			})
		})
	}
}

func TestMemoryRequestsMustFitTheMachine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := apptest.NewWorld(t)
		w.File("/proc/meminfo", "MemTotal: 1740800 kB\n", 0o444)
		requesting := func(apiServer string) bootstrap.InitInput {
			in := apptest.Input()
			in.Config.Cluster.MemoryRequests = config.PodMemory{APIServer: apiServer, Etcd: "256Mi", ControllerManager: "128Mi", Scheduler: "64Mi"}
			return in
		}
		for request, says := range map[string]string{"512m": "memoryRequests.apiServer", "1200Mi": "they request 1648 MiB"} {
			_, _, err := w.Init(t.Context(), requesting(request), nil)
			wantsRefusal(t, err, says)
		}
		w.Must(requesting("512Mi"))
		for pod, want := range map[string]string{
			"kube-apiserver": "512Mi", "etcd": "256Mi", "kube-controller-manager": "128Mi", "kube-scheduler": "64Mi",
		} {
			if !strings.Contains(string(w.Read(config.ManifestsDir+"/"+pod+".yaml")), "memory: "+want) {
				t.Errorf("%s does not request %s", pod, want)
			}
		}
	})
}
