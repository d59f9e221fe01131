package bootstrap_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/apptest"
	"github.com/hactl/hactl/app/bootstrap"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/etcd/etcdtest"
	"github.com/hactl/hactl/internal/faults"
)

// An init on external etcd may run again on its own data, and nobody else's
// init may begin on it, unless the user says so.
func TestInitOnExternalEtcd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &etcdtest.MemoryStore{}
		s.Answer("https://10.0.0.31:2379", etcd.Probed{ClusterID: 1, Version: "3.7.0", HasLeader: true, Latency: time.Millisecond})
		first := apptest.NewEtcdUser(t)
		if err := first.ExternalInit(s, nil); err != nil {
			t.Fatalf("on an empty etcd: %v", err)
		}
		// The API server begins to write, then it stores the cluster's CA.
		s.Put("/registry/ranges/serviceips", []byte("k8s"))
		if err := first.ExternalInit(s, nil); err != nil {
			t.Errorf("again, while the API server begins: %v", err)
		}
		s.Put("/registry/configmaps/kube-system/extension-apiserver-authentication",
			append([]byte("k8s\x00"), first.Read("/etc/kubernetes/pki/ca.crt")...))
		if err := first.ExternalInit(s, nil); err != nil {
			t.Errorf("again: %v", err)
		}

		second := apptest.NewEtcdUser(t)
		x := app.Explain(second.ExternalInit(s, nil))
		if x.Code != faults.CodePreflight || !strings.Contains(x.What+x.Why, "another CA") && !strings.Contains(fmt.Sprint(x), "holds data already") {
			t.Errorf("another machine: %+v", x)
		}
		if second.Changes.Load() != 0 {
			t.Error("the refused init has changed something")
		}
		if err := second.ExternalInit(s, func(in *bootstrap.InitInput) { in.AllowEtcdData = true }); err != nil {
			t.Errorf("with the user's word: %v", err)
		}
	})
}
