//go:build linux && e2e && soak

package e2e

import (
	"bufio"
	"bytes"
	"context"
	"crypto"
	"crypto/x509"
	order "encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/godbus/dbus/v5"
	"golang.org/x/sys/unix"
	certificatesv1 "k8s.io/api/certificates/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/e2e/nodes"
)

// enterCrowd runs a command on a light node: on a machine of the lab, with files of its own where a
// join writes. The name of the light node is the first argument. Light nodes share the processors
// with the control plane, so they have a low priority, and a kubelet that only tells its version.
const enterCrowd = `mount -t tmpfs none /etc/kubernetes && mount -t tmpfs none /var/lib/kubelet && mount --bind "$(mktemp)" /run/hactl.lock &&
mount --bind ` + lightKubelet + ` "$(command -v kubelet)" || exit 99
export DBUS_SYSTEM_BUS_ADDRESS=unix:abstract=crowd-$1
shift; exec nice -n 19 "$@"`

const lightKubelet = "/root/light-kubelet"

// crowd is the systemd and the kubelet of light nodes. They do what hactl join sees of them: the
// kubelet gets its certificate from the cluster, and registers its node.
type crowd struct {
	lab *nodes.Lab
	on  *nodes.Node // the machine of all light nodes
	mu  sync.Mutex
	// failed has what went wrong, by the name of the node.
	failed map[string]error
}

func startCrowd(t *testing.T, lab *nodes.Lab, on *nodes.Node) *crowd {
	t.Helper()
	c := &crowd{lab: lab, on: on, failed: map[string]error{}}
	must(t, on, "touch", "/run/hactl.lock")
	if err := on.WriteFile(t.Context(), lightKubelet, []byte("#!/bin/sh\necho Kubernetes "+lab.Versions().Kubernetes+"\n"), 0o755); err != nil {
		t.Fatal(err)
	}
	var healthz net.Listener
	var err error
	if err := errors.Join(on.InNetwork(func() { healthz, err = net.Listen("tcp", "127.0.0.1:10248") }), err); err != nil {
		t.Fatal(err)
	}
	server := http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "ok") })}
	go func() { _ = server.Serve(healthz) }()
	t.Cleanup(func() { _ = server.Close() })
	return c
}

// join runs hactl join on a light node, which cannot run the pods of the check.
func (c *crowd) join(t *testing.T, name string, r initResult) outcome {
	t.Helper()
	var bus net.Listener
	var err error
	if err := errors.Join(c.on.InNetwork(func() { bus, err = net.Listen("unix", "@crowd-"+name) }), err); err != nil {
		t.Fatal(err)
	}
	defer bus.Close()
	systemd := &lightSystemd{crowd: c, name: name}
	go func() {
		for {
			conn, err := bus.Accept()
			if err != nil {
				return
			}
			go systemd.serve(t.Context(), conn.(*net.UnixConn))
		}
	}()
	ignored := strings.Trim(c.lab.IgnoredChecks()+",Port-10250,CRI", ",") // all light nodes use the same port and container runtime
	argv := append([]string{"unshare", "--mount", "sh", "-c", enterCrowd, "sh", name}, strings.Fields(r.Join.WorkerCommand)...)
	return run(t, c.on, append(argv, "--node-name="+name, "--skip-check", "--ignore-preflight-errors="+ignored)...)
}

func (c *crowd) fail(name string, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.failed[name] = err
}

// lightSystemd answers the calls of hactl for one light node, over D-Bus.
type lightSystemd struct {
	*crowd
	name    string
	mu      sync.Mutex
	conns   []*net.UnixConn
	jobs    uint32
	started bool // the kubelet
}

// serve handles a connection (https://dbus.freedesktop.org/doc/dbus-specification.html).
func (s *lightSystemd) serve(ctx context.Context, conn *net.UnixConn) {
	defer conn.Close()
	in := bufio.NewReader(conn)
	for line := ""; !strings.HasPrefix(line, "BEGIN"); {
		var err error
		if line, err = in.ReadString('\n'); err != nil {
			return
		}
		answer := "ERROR\r\n"
		switch line = strings.TrimLeft(line, "\x00"); {
		case line == "AUTH\r\n":
			answer = "REJECTED EXTERNAL\r\n"
		case strings.HasPrefix(line, "AUTH EXTERNAL"):
			answer = "OK 0123456789abcdef0123456789abcdef\r\n"
		case strings.HasPrefix(line, "BEGIN"):
			continue
		}
		if _, err := io.WriteString(conn, answer); err != nil {
			return
		}
	}
	s.mu.Lock()
	s.conns = append(s.conns, conn)
	s.mu.Unlock()
	for {
		m, err := dbus.DecodeMessage(in)
		if err != nil {
			return
		}
		if m.Type == dbus.TypeMethodCall {
			s.answer(ctx, conn, m)
		}
	}
}

func (s *lightSystemd) answer(ctx context.Context, conn *net.UnixConn, m *dbus.Message) {
	s.mu.Lock()
	defer s.mu.Unlock()
	member, _ := m.Headers[dbus.FieldMember].Value().(string)
	var body []any
	var job dbus.ObjectPath
	switch member {
	case "Hello":
		body = []any{":1.1"}
	case "StartUnit", "StopUnit", "RestartUnit", "ReloadUnit":
		s.jobs++
		job = dbus.ObjectPath(fmt.Sprintf("/org/freedesktop/systemd1/job/%d", s.jobs))
		body = []any{job}
		if m.Body[0] == "kubelet.service" && member != "StopUnit" && !s.started {
			s.started = true
			root, err := rootOf(conn)
			go func() {
				if err == nil {
					err = s.kubelet(ctx, root, s.name)
				}
				if err != nil {
					s.fail(s.name, err)
				}
			}()
		}
	case "EnableUnitFiles":
		body = []any{true, [][]any{}}
	case "GetAll":
		body = []any{map[string]dbus.Variant{
			"LoadState": dbus.MakeVariant("loaded"), "ActiveState": dbus.MakeVariant("active"), "SubState": dbus.MakeVariant("running"), "UnitFileState": dbus.MakeVariant("enabled"),
		}}
	case "Get":
		body = []any{dbus.MakeVariant(uint32(0))}
	}
	headers := map[dbus.HeaderField]dbus.Variant{dbus.FieldReplySerial: dbus.MakeVariant(m.Serial())}
	write(conn, dbus.TypeMethodReply, headers, body)
	if job == "" {
		return
	}
	for _, conn := range s.conns {
		write(conn, dbus.TypeSignal, map[dbus.HeaderField]dbus.Variant{
			dbus.FieldPath:      dbus.MakeVariant(dbus.ObjectPath("/org/freedesktop/systemd1")),
			dbus.FieldInterface: dbus.MakeVariant("org.freedesktop.systemd1.Manager"), dbus.FieldMember: dbus.MakeVariant("JobRemoved"),
		}, []any{s.jobs, job, m.Body[0], "done"})
	}
}

// write sends a message. If the connection is closed, nobody waits for it.
func write(conn *net.UnixConn, kind dbus.Type, headers map[dbus.HeaderField]dbus.Variant, body []any) {
	headers[dbus.FieldSender] = dbus.MakeVariant("org.freedesktop.systemd1")
	if len(body) > 0 {
		headers[dbus.FieldSignature] = dbus.MakeVariant(dbus.SignatureOf(body...))
	}
	m := dbus.Message{Type: kind, Headers: headers, Body: body}
	if err := m.EncodeTo(conn, order.LittleEndian); err != nil {
		_ = conn.Close()
	}
}

// rootOf returns the root directory of the process at the other end.
func rootOf(conn *net.UnixConn) (string, error) {
	raw, err := conn.SyscallConn()
	if err != nil {
		return "", err
	}
	var peer *unix.Ucred
	if err := errors.Join(raw.Control(func(fd uintptr) { peer, err = unix.GetsockoptUcred(int(fd), unix.SOL_SOCKET, unix.SO_PEERCRED) }), err); err != nil {
		return "", err
	}
	return fmt.Sprintf("/proc/%d/root", peer.Pid), nil
}

// kubelet does what a kubelet does first: it requests its certificate, and registers its node.
func (c *crowd) kubelet(ctx context.Context, root, name string) error {
	first, err := os.ReadFile(filepath.Join(root, "etc/kubernetes/bootstrap-kubelet.conf"))
	if err != nil {
		return err
	}
	token, err := clientcmd.RESTConfigFromKubeConfig(first)
	if err != nil {
		return err
	}
	key, err := certs.NewKey(certs.ECDSAP256)
	if err != nil {
		return err
	}
	cert, err := c.certificate(ctx, token, name, key)
	if err != nil {
		return err
	}
	pem, err := certs.EncodeKey(key)
	if err != nil {
		return err
	}
	const file = "/var/lib/kubelet/pki/kubelet-client-current.pem"
	if err := errors.Join(os.MkdirAll(filepath.Dir(root+file), 0o700), os.WriteFile(root+file, append(cert, pem...), 0o600)); err != nil {
		return err
	}
	final, err := clientcmd.Load(first)
	if err != nil {
		return err
	}
	for _, user := range final.AuthInfos {
		user.Token, user.ClientCertificate, user.ClientKey = "", file, file
	}
	conf, err := clientcmd.Write(*final)
	if err != nil {
		return err
	}
	if err := os.WriteFile(root+"/etc/kubernetes/kubelet.conf.new", conf, 0o600); err != nil {
		return err
	}
	if err := os.Rename(root+"/etc/kubernetes/kubelet.conf.new", root+"/etc/kubernetes/kubelet.conf"); err != nil {
		return err
	}
	own := rest.AnonymousClientConfig(token)
	own.CertData, own.KeyData = cert, pem
	api, err := c.client(own)
	if err != nil {
		return err
	}
	defer api.client.CloseIdleConnections()
	n := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: name, Labels: map[string]string{corev1.LabelHostname: name}}}
	n.Status.Conditions = []corev1.NodeCondition{{Type: corev1.NodeReady, Status: corev1.ConditionTrue, Reason: "KubeletReady"}}
	n.Status.NodeInfo.KubeletVersion = c.lab.Versions().Kubernetes
	_, err = api.send(ctx, http.MethodPost, "/api/v1/nodes", n)
	return err
}

// apiClient sends requests as a kubelet.
type apiClient struct {
	client *http.Client
	server string
}

// send sends an object. The error is that of the server.
func (w apiClient) send(ctx context.Context, method, path string, obj any) ([]byte, error) {
	data, err := json.Marshal(obj)
	if err != nil {
		return nil, err
	}
	r, err := http.NewRequestWithContext(ctx, method, w.server+path, bytes.NewReader(data))
	if err != nil {
		return nil, err
	}
	r.Header.Set("Content-Type", "application/json")
	answer, err := w.client.Do(r)
	if err != nil {
		return nil, err
	}
	defer answer.Body.Close()
	data, err = io.ReadAll(answer.Body)
	if err == nil && answer.StatusCode/100 != 2 {
		err = fmt.Errorf("%s %s: %s: %s", method, path, answer.Status, data)
	}
	return data, err
}

func (c *crowd) client(config *rest.Config) (apiClient, error) {
	config = rest.CopyConfig(config)
	config.Dial, config.UserAgent = c.lab.Dial, "kubelet"
	client, err := rest.HTTPClientFor(config)
	return apiClient{client, config.Host}, err
}

// certificate requests the certificate of a kubelet, and waits until it is signed.
func (c *crowd) certificate(ctx context.Context, token *rest.Config, name string, key crypto.Signer) ([]byte, error) {
	api, err := c.client(token)
	if err != nil {
		return nil, err
	}
	defer api.client.CloseIdleConnections()
	request, err := certs.CreateRequest(certs.Leaf{
		CommonName: "system:node:" + name, Organizations: []string{"system:nodes"}, Usages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
	}, key)
	if err != nil {
		return nil, err
	}
	const path = "/apis/certificates.k8s.io/v1/certificatesigningrequests"
	data, err := api.send(ctx, http.MethodPost, path, &certificatesv1.CertificateSigningRequest{
		ObjectMeta: metav1.ObjectMeta{GenerateName: "csr-"},
		Spec: certificatesv1.CertificateSigningRequestSpec{
			Request: request, SignerName: certificatesv1.KubeAPIServerClientKubeletSignerName,
			Usages: []certificatesv1.KeyUsage{certificatesv1.UsageDigitalSignature, certificatesv1.UsageClientAuth},
		},
	})
	var r certificatesv1.CertificateSigningRequest
	if err := errors.Join(err, json.Unmarshal(data, &r)); err != nil {
		return nil, err
	}
	watch, err := http.NewRequestWithContext(ctx, http.MethodGet, api.server+path+"?watch=true&fieldSelector=metadata.name%3D"+r.Name, nil)
	if err != nil {
		return nil, err
	}
	answer, err := api.client.Do(watch)
	if err != nil {
		return nil, err
	}
	defer answer.Body.Close()
	for changes := json.NewDecoder(answer.Body); len(r.Status.Certificate) == 0; {
		event := struct {
			Object *certificatesv1.CertificateSigningRequest
		}{&r}
		if err := changes.Decode(&event); err != nil {
			return nil, fmt.Errorf("watch %s: %w", r.Name, err)
		}
	}
	return r.Status.Certificate, nil
}
