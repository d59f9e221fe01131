package localbalancer

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"io/fs"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/hactl/hactl/internal/port/host/hosttest"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/port/kube/kubetest"
	"github.com/hactl/hactl/internal/workflow"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// backend is an API server that sends its address to each client, and then what the client
// sends.
type backend struct {
	net.Listener
	mu  sync.Mutex
	err error // of /readyz
}

func (b *backend) set(err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.err = err
}

func newBackend(t *testing.T) *backend {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	check(t, err)
	t.Cleanup(func() { _ = l.Close() })
	go func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			go func() {
				defer conn.Close()
				_, _ = io.WriteString(conn, l.Addr().String()+"\n")
				_, _ = io.Copy(conn, conn)
			}()
		}
	}()
	return &backend{Listener: l}
}

// balancer is an agent with backends, which are in its list. It looks at them only when the test
// calls look.
type balancer struct {
	*Agent
	address string
	cluster *kubetest.Memory
	host    *hosttest.Memory
	passed  atomic.Int64 // is added to the agent's clock
}

func start(t *testing.T, backends ...*backend) *balancer {
	b := &balancer{host: hosttest.NewMemory(), cluster: kubetest.NewMemory()}
	apis := map[string]kube.API{}
	var servers []*server
	for _, s := range backends {
		api := kubetest.NewMemory()
		api.HandleRaw("/readyz", func() ([]byte, error) {
			s.mu.Lock()
			defer s.mu.Unlock()
			return nil, s.err
		})
		apis[s.Addr().String()] = api
		servers = append(servers, newServer(Server{Address: netip.MustParseAddrPort(s.Addr().String())}))
	}
	b.Agent = &Agent{
		Files: b.host, Registration: "127.0.0.1:1", servers: servers, Report: func(_ workflow.Kind, text string) { t.Log(text) },
		Now: func() time.Time { return time.Now().Add(time.Duration(b.passed.Load())) },
		API: func(address string) kube.API {
			if api := apis[address]; api != nil {
				return api
			}
			return b.cluster
		},
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	check(t, err)
	b.address = l.Addr().String()
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error)
	go func() { done <- b.accept(ctx, l) }()
	t.Cleanup(func() {
		cancel()
		check(t, <-done)
	})
	return b
}

// connect returns a connection through the balancer, and the server behind it.
func (b *balancer) connect(t *testing.T) (*bufio.Reader, net.Conn, string) {
	t.Helper()
	conn, err := net.Dial("tcp", b.address)
	check(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	check(t, conn.SetDeadline(time.Now().Add(20*time.Second)))
	r := bufio.NewReader(conn)
	line, err := r.ReadString('\n')
	check(t, err)
	return r, conn, strings.TrimSpace(line)
}

// TestFailingServer: new connections avoid a server that fails at once. Its open ones are closed
// only after a long time, and never while no other server is ready.
func TestFailingServer(t *testing.T) {
	t.Parallel()
	one, two := newBackend(t), newBackend(t)
	b := start(t, one, two)
	b.look(t.Context(), b.address)
	r, conn, name := b.connect(t)
	failing, other := one, two
	if name == two.Addr().String() {
		failing, other = two, one
	}
	echo := func() {
		t.Helper()
		_, err := io.WriteString(conn, "hello\n")
		check(t, err)
		if line, err := r.ReadString('\n'); line != "hello\n" || err != nil {
			t.Fatalf("%q, %v", line, err)
		}
	}
	echo()
	failing.set(syscall.ECONNREFUSED)
	b.look(t.Context(), b.address)
	if _, _, name := b.connect(t); name != other.Addr().String() {
		t.Errorf("a new connection leads to the server that has just failed")
	}
	echo() // it may be ending, and still answer what it has
	b.passed.Store(int64(downAfter))
	other.set(syscall.ECONNREFUSED)
	b.look(t.Context(), b.address)
	echo() // no server is ready, but this one works
	other.set(nil)
	b.look(t.Context(), b.address)
	if line, err := r.ReadString('\n'); err == nil {
		t.Errorf("the connection is still open: %q", line)
	}
	for range 10 {
		if _, _, name := b.connect(t); name != other.Addr().String() {
			t.Fatalf("a new connection leads to the server that fails")
		}
	}
}

// TestBusyServer: a server that takes no data from one connection for a while keeps the others.
func TestBusyServer(t *testing.T) {
	t.Parallel()
	b := start(t, newBackend(t), newBackend(t))
	b.look(t.Context(), b.address)
	_, busy, server := b.connect(t)
	r, conn, name := b.connect(t)
	for name != server {
		r, conn, name = b.connect(t)
	}
	// The server sends all of this back, and waits because nobody reads it.
	check(t, busy.SetWriteDeadline(time.Now().Add(20*time.Second)))
	var ended error
	for data := make([]byte, 1<<20); ended == nil; {
		_, ended = busy.Write(data)
	}
	if errors.Is(ended, os.ErrDeadlineExceeded) {
		t.Error("the balancer still waits for the server")
	}
	time.Sleep(2 * patience)
	_, err := io.WriteString(conn, "hello\n")
	check(t, err)
	if line, err := r.ReadString('\n'); line != "hello\n" || err != nil {
		t.Errorf("another connection was closed: %q, %v", line, err)
	}
}

// TestHalfClosed: what a server still has to say reaches a client that says nothing more.
func TestHalfClosed(t *testing.T) {
	t.Parallel()
	b := start(t, newBackend(t))
	r, conn, _ := b.connect(t)
	_, err := io.WriteString(conn, "the end")
	check(t, err)
	check(t, conn.(*net.TCPConn).CloseWrite())
	if rest, err := io.ReadAll(r); string(rest) != "the end" || err != nil {
		t.Errorf("%q, %v", rest, err)
	}
}

// TestUnreachable: a server that refuses connections costs no connection, even before
// anything is known of it. If all refuse, the client notices at once.
func TestUnreachable(t *testing.T) {
	t.Parallel()
	off, on := newBackend(t), newBackend(t)
	check(t, off.Close())
	b := start(t, off, on)
	for range 10 {
		if _, _, name := b.connect(t); name != on.Addr().String() {
			t.Fatal(name)
		}
	}
	check(t, on.Close())
	conn, err := net.Dial("tcp", b.address)
	if errors.Is(err, syscall.ECONNRESET) {
		return // so early that the client was not yet told that it is connected
	}
	check(t, err)
	defer conn.Close()
	check(t, conn.SetReadDeadline(time.Now().Add(20*time.Second)))
	if _, err := conn.Read(make([]byte, 1)); err == nil || errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("want a connection that is closed at once, got %v", err)
	}
}

// TestJudge: one that is slow gets a second chance, and one of another cluster none.
func TestJudge(t *testing.T) {
	t.Parallel()
	down := apierrors.NewInternalError(errors.New("etcd failed"))
	for name, c := range map[string]struct {
		before health
		err    error
		want   health
	}{
		"Ready":    {dead, nil, ready},
		"Refused":  {ready, syscall.ECONNREFUSED, dead},
		"Silent":   {ready, syscall.ETIMEDOUT, dead},
		"Late":     {ready, context.DeadlineExceeded, doubtful},
		"LateNow":  {doubtful, context.DeadlineExceeded, failing},
		"NotReady": {ready, down, doubtful},
		"Fails":    {doubtful, down, failing},
		"OtherCA":  {ready, &tls.CertificateVerificationError{Err: errors.New("unknown authority")}, foreign},
	} {
		api := kubetest.NewMemory()
		api.HandleRaw("/readyz", func() ([]byte, error) { return nil, c.err })
		if got := judge(c.before, kube.Probe(t.Context(), api, time.Hour)); got != c.want {
			t.Errorf("%s: %d, want %d", name, got, c.want)
		}
	}
}

// TestCandidates: the registration address comes after all servers that the cluster lists,
// and before those that it once had.
func TestCandidates(t *testing.T) {
	t.Parallel()
	left := time.Now()
	a := &Agent{servers: []*server{
		{name: "left", Server: Server{Left: &left}}, {name: "dead", health: dead}, {name: "foreign", health: foreign},
		{name: "doubtful", health: doubtful}, {name: "ready"},
	}}
	var got []string
	for _, s := range a.candidates(&server{name: "registration"}) {
		got = append(got, s.name)
	}
	if diff := cmp.Diff([]string{"ready", "doubtful", "dead", "registration", "left"}, got); diff != "" {
		t.Errorf("-want +got\n%s", diff)
	}
	// A control plane prefers its own API server, unless that fails.
	a.Prefer = true
	for own, first := range map[string]string{"doubtful": "doubtful", "dead": "ready", "none": "ready"} {
		if got := a.candidates(&server{name: own})[0].name; got != first {
			t.Errorf("with %s as the own server, %s is first", own, got)
		}
	}
}

// TestList: the list follows the cluster, remembers what has left for an hour, is never empty
// and outlives the agent.
func TestList(t *testing.T) {
	t.Parallel()
	now := time.Date(2026, 11, 21, 4, 5, 6, 0, time.UTC)
	h := hosttest.NewMemory()
	a := &Agent{Files: h, Now: func() time.Time { return now }, Report: func(workflow.Kind, string) {}}
	api := kubetest.NewMemory()
	for _, step := range []struct {
		reason, answer string
		after          time.Duration
		want           string
	}{
		{"the first list", addresses("10.0.0.11", "10.0.0.12"), 0, "10.0.0.11:6443 10.0.0.12:6443"},
		{"one leaves", addresses("10.0.0.12"), time.Minute, "-10.0.0.11:6443 10.0.0.12:6443"},
		{"an empty list is not followed", addresses(), time.Minute, "-10.0.0.11:6443 10.0.0.12:6443"},
		{"one comes back as the other leaves", addresses("10.0.0.11"), time.Minute, "10.0.0.11:6443 -10.0.0.12:6443"},
		{"a name is refused", addresses("api.example.com"), time.Minute, "10.0.0.11:6443 -10.0.0.12:6443"},
		{"the balancer's own address is refused", addresses("127.0.0.1"), time.Minute, "10.0.0.11:6443 -10.0.0.12:6443"},
		{"what has left for long is forgotten", addresses("10.0.0.11", "fd00::13"), 2 * time.Hour, "10.0.0.11:6443 [fd00::13]:6443"},
	} {
		now = now.Add(step.after)
		api.HandleRaw(strings.TrimSuffix(endpoints, "?resourceVersion=0"), func() ([]byte, error) { return []byte(step.answer), nil })
		if servers, err := ask(t.Context(), api); err == nil {
			check(t, a.replace(t.Context(), servers))
		}
		known, err := readList(t.Context(), h)
		check(t, err)
		var got []string
		for _, s := range known {
			sign := ""
			if s.Left != nil {
				sign = "-"
			}
			got = append(got, sign+s.Address.String())
		}
		if diff := cmp.Diff(strings.Fields(step.want), got); diff != "" {
			t.Errorf("%s: -want +got\n%s", step.reason, diff)
		}
	}
}

// addresses is the answer of a cluster with these API servers.
func addresses(list ...string) string {
	if len(list) == 0 {
		return `{"kind":"Endpoints"}`
	}
	return `{"kind":"Endpoints","subsets":[{"addresses":[{"ip":"` + strings.Join(list, `"},{"ip":"`) + `"}],"ports":[{"name":"https","port":6443}]}]}`
}

// TestDamagedList: the agent starts without the list, and writes it again.
func TestDamagedList(t *testing.T) {
	t.Parallel()
	for name, data := range map[string]string{
		"Half": `{"servers":[{"addr`, "Name": `{"servers":[{"address":"api.example.com:6443"}]}`, "Own": `{"servers":[{"address":"127.0.0.1:6444"}]}`,
	} {
		h := hosttest.NewMemory()
		check(t, h.WriteFile(t.Context(), ListFile, []byte(data), 0o644))
		if servers, err := readList(t.Context(), h); err == nil {
			t.Errorf("%s: accepted as %v", name, servers)
		}
		a := &Agent{Files: h, Now: time.Now, Report: func(workflow.Kind, string) {}}
		check(t, a.replace(t.Context(), []netip.AddrPort{netip.MustParseAddrPort("10.0.0.11:6443")}))
		if servers, err := readList(t.Context(), h); err != nil || !slices.ContainsFunc(servers, func(s Server) bool { return s.Address.Port() == 6443 }) {
			t.Errorf("%s: %v, %v", name, servers, err)
		}
	}
}

// fullDisk refuses files while it is full.
type fullDisk struct {
	*hosttest.Memory
	full bool
}

func (d *fullDisk) WriteFile(ctx context.Context, path string, data []byte, perm fs.FileMode) error {
	if d.full {
		return syscall.ENOSPC
	}
	return d.Memory.WriteFile(ctx, path, data, perm)
}

// TestFullDisk: a list that could not be written is written later, without another change.
func TestFullDisk(t *testing.T) {
	t.Parallel()
	d := &fullDisk{hosttest.NewMemory(), true}
	a := &Agent{Files: d, Now: time.Now, Report: func(workflow.Kind, string) {}}
	servers := []netip.AddrPort{netip.MustParseAddrPort("10.0.0.11:6443")}
	if err := a.replace(t.Context(), servers); !errors.Is(err, syscall.ENOSPC) {
		t.Errorf("want ENOSPC, got %v", err)
	}
	d.full = false
	check(t, a.replace(t.Context(), servers))
	if known, err := readList(t.Context(), d); len(known) != 1 || err != nil {
		t.Errorf("%v, %v", known, err)
	}
}
