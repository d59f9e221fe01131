package autosnapshot

import (
	"bytes"
	"context"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/serializer/protobuf"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/etcd/history"
	"github.com/hactl/hactl/internal/port/kube/kubetest"
)

// storedKeys is an etcd.
type storedKeys map[string][]byte

func (s storedKeys) Read(_ context.Context, key string) ([]byte, bool, error) {
	value, found := s[key]
	return value, found, nil
}

func (s storedKeys) Write(_ context.Context, key string, value []byte) (int64, error) {
	s[key] = value
	return int64(len(s)), nil
}

func (s storedKeys) with(_ context.Context, read func(history.Store) error) error { return read(s) }

func TestJoiningHostsFollowTheCluster(t *testing.T) {
	const keyless, withKey = `{"keyless": true, "keep": 9, "every": 3600000000000}`, `{"every": 3600000000000}`
	for name, c := range map[string]struct {
		record         map[string]string
		plane, ownEtcd bool
	}{
		"Keyless":     {map[string]string{"cp-1": keyless}, true, true},
		"TurnedOff":   {nil, false, false},
		"WithKey":     {map[string]string{"cp-1": withKey}, false, false},
		"Both":        {map[string]string{"cp-1": keyless, "cp-2": withKey}, false, false},
		"RemovedNode": {map[string]string{"cp-9": keyless}, false, true},
	} {
		cm := &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Namespace: "kube-system", Name: recordName}, Data: c.record}
		api := kubetest.NewMemory()
		for _, node := range []string{"cp-1", "cp-2", "cp-3"} {
			meta := metav1.ObjectMeta{Name: node, Labels: map[string]string{config.ControlPlaneRole: ""}}
			if err := api.Set(&corev1.Node{ObjectMeta: meta}); err != nil {
				t.Fatal(err)
			}
		}
		if err := api.Set(cm); err != nil {
			t.Fatal(err)
		}
		plane := &Setup{API: api, Node: "cp-3"}
		if plane.follow(t.Context()) != c.plane || c.plane && (plane.Keep != 9 || plane.Every != time.Hour) {
			t.Errorf("%s: the control plane keeps %d, every %s", name, plane.Keep, plane.Every)
		}

		var value bytes.Buffer
		cm.TypeMeta = metav1.TypeMeta{APIVersion: "v1", Kind: "ConfigMap"}
		if err := protobuf.NewSerializer(runtime.NewScheme(), runtime.NewScheme()).Encode(cm, &value); err != nil {
			t.Fatal(err)
		}
		store := storedKeys{"/registry/namespaces/kube-system": nil, "/registry/configmaps/kube-system/" + recordName: value.Bytes()}
		if got := (&Setup{WithEtcd: store.with}).follow(t.Context()); got != c.ownEtcd {
			t.Errorf("%s: an etcd host follows: %t", name, got)
		}
	}
	if !(&Setup{WithEtcd: storedKeys{}.with}).follow(t.Context()) {
		t.Error("the host of a new etcd gets no timer")
	}
}
