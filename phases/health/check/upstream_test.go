package check

import (
	"context"
	"errors"
	"net"
	"slices"
	"testing"

	"github.com/hactl/hactl/internal/port/cri"
	"github.com/hactl/hactl/internal/port/cri/critest"
	"github.com/hactl/hactl/internal/port/host/hosttest"
)

// nameServers is a network in which some addresses echo a query.
type nameServers struct {
	Network
	answering []string
}

func (n nameServers) Dial(_ context.Context, _, address string) (net.Conn, error) {
	if !slices.Contains(n.answering, address) {
		return nil, errors.New("no route")
	}
	client, server := net.Pipe()
	go func() {
		query := make([]byte, 512)
		size, _ := server.Read(query)
		_, _ = server.Write(query[:size])
	}()
	return client, nil
}

type oneProcess struct{ cri.Runtime }

func (oneProcess) PID(context.Context, string) (int, error) { return 7, nil }

func TestDNSPodsWithOtherServersThanTheirHost(t *testing.T) {
	const old, next, usual = "10.0.0.8:53", "10.0.0.9:53", ".:53 {\n  forward . /etc/resolv.conf\n}"
	for name, c := range map[string]struct {
		ofHost, corefile string
		answering        []string
		want             State
	}{
		"OldOneIsGone":  {"10.0.0.9", usual, []string{next}, Broken},
		"BothAnswer":    {"10.0.0.9", usual, []string{old, next}, Unchecked},
		"NewOneIsWrong": {"10.0.0.9", usual, []string{old}, Unchecked},
		"Offline":       {"10.0.0.9", usual, nil, Unchecked},
		"Loopback":      {"127.0.0.1", usual, []string{"127.0.0.1:53"}, Unchecked},
		"Same":          {"10.0.0.8", usual, nil, ""},
		"OwnCorefile":   {"10.0.0.9", ".:53 {\n  forward . 10.0.0.7\n}", []string{next}, ""},
	} {
		h, runtime := hosttest.NewMemory(), critest.NewMemory()
		runtime.SetContainer(cri.Container{ID: "a", Namespace: "kube-system", Pod: "coredns-1", Name: "coredns", State: cri.Running})
		for file, text := range map[string]string{
			"/etc/resolv.conf": "nameserver " + c.ofHost, "/proc/7/root/etc/resolv.conf": "nameserver 10.0.0.8", "/proc/7/root/etc/coredns/Corefile": c.corefile,
		} {
			if err := h.WriteFile(t.Context(), file, []byte(text), 0o644); err != nil {
				t.Fatal(err)
			}
		}
		p := &prober{Task: &Task{Node: "a", Host: h, Runtime: oneProcess{runtime}, Network: nameServers{answering: c.answering}}}
		seen := p.tryUpstream(t.Context())
		if got := append(seen.Paths, Path{})[0].State; got != c.want || len(seen.Causes) > 0 != (got == Broken) {
			t.Errorf("%s: %+v", name, seen)
		}
	}
}
