package restart_test

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hactl/hactl/internal/workflow"
)

func TestDrainOnOtherHosts(t *testing.T) {
	const socket = "LISTEN 0 4096 *:6443 *:*"
	const owned = socket + ` users:(("kube-apiserver",pid=42,fd=3))`
	for name, c := range map[string]struct {
		sockets, missing string
		rules            int // while the API server ends
		warning          string
	}{
		"NoTimeMatch":  {sockets: owned, rules: 2},
		"NoTimer":      {sockets: owned, missing: "systemd-run", warning: "systemd-run"},
		"NoIptables":   {sockets: owned, missing: "iptables", warning: "iptables is installed"},
		"NoSS":         {missing: "ss", warning: "iproute"},
		"UnknownOwner": {sockets: socket, warning: "CAP_SYS_PTRACE"},
		"PortClosed":   {},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n, f := newNode(t), &filter{}
				time.Sleep(2 * time.Second)
				timer, rules, warning := false, 0, ""
				n.host.Handle("ss", func([]string) ([]byte, error) { return []byte(c.sockets), nil })
				n.host.Handle("systemd-run", func([]string) ([]byte, error) { timer = true; return nil, nil })
				n.host.Handle("systemctl", func([]string) ([]byte, error) { timer = false; return nil, nil })
				n.host.Handle("kill", func([]string) ([]byte, error) { rules, c.sockets = len(f.rules), ""; return nil, nil })
				n.host.Handle("iptables", func(argv []string) ([]byte, error) {
					if slices.Contains(argv, "time") {
						return nil, errors.New("extension time is not supported")
					}
					if slices.Contains(argv, "-A") && !timer {
						t.Errorf("a kill would leave this rule: %q", argv)
					}
					return f.run(argv)
				})
				n.host.Handle(c.missing, nil)
				ctx := workflow.Reporting(t.Context(), "", func(e workflow.Event) {
					if e.Kind == workflow.Warning {
						warning += e.Reason
					}
				}, time.Now)
				n.check(n.restarter().Restart(ctx, "kube-apiserver"))
				if rules != c.rules || timer || f.chain {
					t.Errorf("%d rules, want %d; timer left: %t, chain left: %t", rules, c.rules, timer, f.chain)
				}
				if !strings.Contains(warning, c.warning) || c.warning == "" && warning != "" {
					t.Errorf("warning %q, want %q", warning, c.warning)
				}
			})
		})
	}
}

// TestDrainWithDelay: a server that goes on after its signal gets its requests until shortly before
// it ends. A balancer would take data that is held back for longer as the sign of a dead host.
func TestDrainWithDelay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, f := newNode(t), &filter{}
		time.Sleep(2 * time.Second)
		n.check(n.host.WriteFile(t.Context(), "/proc/42/cmdline", []byte("kube-apiserver\x00--shutdown-delay-duration=20s\x00"), 0o444))
		var signals []time.Time
		var held time.Time
		n.host.Handle("kill", func([]string) ([]byte, error) { signals = append(signals, time.Now()); return nil, nil })
		n.host.Handle("ss", func([]string) ([]byte, error) {
			return []byte(`LISTEN 0 4096 *:6443 *:* users:(("kube-apiserver",pid=42,fd=3))`), nil
		})
		n.host.Handle("iptables", func(argv []string) ([]byte, error) {
			if slices.Contains(argv, "DROP") {
				held = time.Now()
			}
			return f.run(argv)
		})
		n.check(n.restarter().Restart(t.Context(), "kube-apiserver"))
		if len(signals) != 1 || held.Sub(signals[0]) < 19*time.Second || held.Sub(signals[0]) >= 20*time.Second {
			t.Errorf("signals at %v, requests held back from %v", signals, held)
		}
	})
}
