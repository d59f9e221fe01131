package snapshot

import (
	"bytes"
	"context"
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/emptypb"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/hactl/hactl/internal/controlplane/atrest"
	"github.com/hactl/hactl/internal/etcd/database"
	"github.com/hactl/hactl/internal/node/recreate"
	"github.com/hactl/hactl/internal/workflow"
)

const encryptingServer = `{kind: Pod, apiVersion: v1, metadata: {name: kube-apiserver},
  spec: {containers: [{name: kube-apiserver, image: "k:v1.37.1",
  command: [kube-apiserver, --client-ca-file=/etc/kubernetes/pki/ca.crt, --encryption-provider-config=/etc/kubernetes/enc.yaml]}]}}`

func (s *saved) put(t *testing.T, key, value string) {
	t.Helper()
	_, err := s.user.Put(t.Context(), registry+key, value)
	check(t, err)
}

// onMachine writes a file that the snapshot does not have.
func (s *saved) onMachine(t *testing.T, file, content string) {
	t.Helper()
	check(t, os.MkdirAll(filepath.Dir(s.root+file), 0o700))
	check(t, os.WriteFile(s.root+file, []byte(content), 0o600))
}

func (s *saved) get(t *testing.T, program string, words ...string) *recreate.Result {
	t.Helper()
	query, err := recreate.ParseQuery("", words)
	check(t, err)
	x := &Extraction{Host: s.host, File: "/a", Query: query, APIServer: func(context.Context) string { return program }}
	defer x.Close()
	check(t, workflow.Run(t.Context(), ExtractionPhases(), x, workflow.Options{}))
	return x.Result
}

func missingFrom(r *recreate.Result) (names []string) {
	for _, p := range r.Problems {
		names = append(names, p.Objects...)
	}
	return names
}

func TestGetFindsEveryKey(t *testing.T) {
	for name, c := range map[string]struct {
		inSnapshot, onMachine string
		objects               int
	}{
		"InSnapshot":          {inSnapshot: "/etc/kubernetes/enc.yaml", objects: 3},
		"DroppedBeforeSaving": {inSnapshot: pki + atrest.HistoryName, objects: 3},
		"OnMachine":           {onMachine: "/etc/kubernetes/enc.yaml", objects: 3},
		"DroppedOnMachine":    {onMachine: pki + atrest.HistoryName, objects: 3},
		"OfARemovedHost":      {onMachine: atrest.SavedDir + "/0123456789abcdef-" + atrest.HistoryName, objects: 3},
		"Nowhere":             {},
	} {
		t.Run(name, func(t *testing.T) {
			s := newCluster(t)
			delete(s.task.Files, "/etc/kubernetes/enc.yaml")
			s.onMachine(t, "/etc/kubernetes/manifests/kube-apiserver.yaml", encryptingServer)
			if c.inSnapshot != "" {
				s.task.Files[c.inSnapshot] = []byte(encryption)
			}
			if c.onMachine != "" {
				s.onMachine(t, c.onMachine, encryption)
			}
			_, err := s.save(t, "/a", nil)
			check(t, err)
			r := s.get(t, "", "secret/aescbc", "secret/aesgcm", "secret/secretbox")
			if r.Objects != c.objects || len(missingFrom(r)) != 3-c.objects {
				t.Errorf("%d objects, want %d; problems: %+v", r.Objects, c.objects, r.Problems)
			}
		})
	}
}

// servePlugin serves a KMS plugin whose encrypted keys are "wrapped " and the key.
func servePlugin(t *testing.T) (socket string) {
	socket = filepath.Join(t.TempDir(), "kms")
	listener, err := net.Listen("unix", socket)
	check(t, err)
	server := grpc.NewServer(grpc.UnknownServiceHandler(func(_ any, stream grpc.ServerStream) error {
		var request, response emptypb.Empty
		if err := stream.RecvMsg(&request); err != nil {
			return err
		}
		fields := splitFields(request.ProtoReflect().GetUnknown())
		wrapped := fields.last(2)
		method, _ := grpc.MethodFromServerStream(stream)
		if method == "/v2.KeyManagementService/Decrypt" && string(fields.last(3)) == "id" {
			wrapped = fields.last(1)
		}
		response.ProtoReflect().SetUnknown(appendField(nil, 1, bytes.TrimPrefix(wrapped, []byte("wrapped "))))
		return stream.SendMsg(&response)
	}))
	go func() { _ = server.Serve(listener) }()
	t.Cleanup(server.Stop)
	return socket
}

func TestGetAsksTheMachinesKMS(t *testing.T) {
	secret := bytes.Repeat([]byte("k"), 32)
	wrapped := append([]byte("wrapped "), secret...)
	seal := func(secret []byte, name string) []byte {
		block, err := aes.NewCipher(secret)
		check(t, err)
		gcm, err := cipher.NewGCMWithRandomNonce(block)
		check(t, err)
		return gcm.Seal(nil, nil, []byte(`{"kind":"Secret"}`), []byte(registry+"secrets/shop/"+name))
	}
	v2 := func(data []byte) string {
		envelope := appendField(appendField(nil, dataField, data), keyIDField, []byte("id"))
		return "k8s:enc:kms:v2:vault:" + string(appendField(envelope, sourceField, wrapped))
	}
	info := bytes.Repeat([]byte("i"), seedInfoSize)
	derived, err := hkdf.Expand(sha256.New, secret, string(info), 32)
	check(t, err)

	s := newCluster(t)
	s.put(t, "secrets/shop/v1", "k8s:enc:kms:v1:vault:\x00\x28"+string(wrapped)+string(seal(secret, "v1")))
	s.put(t, "secrets/shop/key", v2(seal(secret, "key")))
	s.put(t, "secrets/shop/seed", v2(append(info, seal(derived, "seed")...))+"\x28\x01")
	s.put(t, "secrets/shop/moved", v2(seal(secret, "key")))
	configuration := strings.Replace(encryption, "/run/kms.sock", servePlugin(t), 1)
	s.task.Files["/etc/kubernetes/enc.yaml"] = []byte(configuration)
	_, err = s.save(t, "/a", nil)
	check(t, err)
	words := []string{"secret/v1", "secret/key", "secret/seed", "secret/moved"}
	if r := s.get(t, "", words...); r.Objects != 0 {
		t.Errorf("a socket that only the snapshot names has decrypted %d objects", r.Objects)
	}
	s.onMachine(t, "/etc/kubernetes/manifests/kube-apiserver.yaml", encryptingServer)
	s.onMachine(t, "/etc/kubernetes/enc.yaml", configuration)
	r := s.get(t, "", words...)
	if diff := cmp.Diff([]string{"secrets/moved in shop"}, missingFrom(r)); diff != "" || r.Objects != 3 {
		t.Errorf("%d objects; missing -want +got\n%s", r.Objects, diff)
	}
}

// actAsAPIServer serves the group later.k8s.io from the datastore in its working directory, and ends after each object.
func actAsAPIServer() error {
	store, err := clientv3.New(clientv3.Config{Endpoints: []string{"unix://" + rehearsalSocket}})
	if err != nil {
		return err
	}
	hasServed := false
	mux := http.NewServeMux()
	mux.HandleFunc("/api/v1", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "{}") })
	mux.HandleFunc("/apis/later.k8s.io", func(w http.ResponseWriter, _ *http.Request) {
		if hasServed {
			os.Exit(1)
		}
		fmt.Fprint(w, `{"versions":[{"groupVersion":"later.k8s.io/v2"},{"groupVersion":"later.k8s.io/v1"}]}`)
	})
	mux.HandleFunc("/apis/later.k8s.io/v1/namespaces/shop/novelties/{name}", func(w http.ResponseWriter, r *http.Request) {
		hasServed = true
		if got, err := store.Get(r.Context(), registry+"novelties/shop/"+r.PathValue("name")); err == nil && got.Count == 1 {
			fmt.Fprintf(w, `{"kind":"Novelty","stored":%q}`, base64.StdEncoding.EncodeToString(got.Kvs[0].Value))
		}
	})
	server := httptest.NewUnstartedServer(mux)
	if server.Listener, err = net.Listen("tcp", strings.TrimPrefix(decoderURL, "https://")); err != nil {
		return err
	}
	server.StartTLS()
	select {}
}

func TestGetDecodesLaterKindsWithAnAPIServer(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("only root can create a network namespace")
	}
	data, err := (&runtime.Unknown{TypeMeta: runtime.TypeMeta{APIVersion: "later.k8s.io/v1beta1", Kind: "Novelty"}}).Marshal()
	check(t, err)
	value := "k8s\x00" + string(data)
	s := newCluster(t)
	s.put(t, "novelties/shop/a", value)
	s.put(t, "novelties/shop/b", value)
	s.put(t, "unserved/shop/c", value)
	_, err = s.save(t, "/a", nil)
	check(t, err)
	self, err := os.Executable()
	check(t, err)

	s.onMachine(t, "/etc/kubernetes/manifests/kube-apiserver.yaml", strings.Replace(encryptingServer, "v1.37.1", "v1.36.9", 1))
	if r := s.get(t, self, "novelties"); len(missingFrom(r)) != 2 {
		t.Errorf("an older API server, which would drop fields, has decoded:\n%s", r.YAML)
	}
	s.onMachine(t, "/etc/kubernetes/manifests/kube-apiserver.yaml", encryptingServer)
	if r := s.get(t, "/bin/false", "novelties"); len(missingFrom(r)) != 2 {
		t.Errorf("with an API server that does not start: %+v", r)
	}
	s.onMachine(t, "/proc/meminfo", "MemAvailable: 400000 kB\n")
	if r := s.get(t, self, "novelties"); len(missingFrom(r)) != 2 {
		t.Errorf("an API server has run although memory is short:\n%s", r.YAML)
	}
	s.onMachine(t, "/proc/meminfo", "MemAvailable: 600000 kB\n")
	r := s.get(t, self, "novelties", "unserved")
	if diff := cmp.Diff([]string{"unserved/c in shop"}, missingFrom(r)); diff != "" {
		t.Errorf("missing -want +got\n%s", diff)
	}
	if strings.Count(r.YAML, base64.StdEncoding.EncodeToString([]byte(value))) != 2 {
		t.Errorf("the API server has not read both objects:\n%s", r.YAML)
	}
	if left, _ := filepath.Glob(filepath.Join(database.ScratchDir, rehearsalPrefix+"*", "tokens")); len(left) > 0 {
		t.Errorf("%q is left", left)
	}
}
