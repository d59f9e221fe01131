//go:build linux

package machinestate_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/hactl/hactl/internal/machine/machinestate"
)

const forwarding = "/proc/sys/net/ipv4/ip_forward"

// command makes a change as a command of hactl does.
func (m *machine) command(change func()) {
	end := machinestate.Watch(m.Context(), m.host)
	change()
	if err := end(m.Context()); err != nil {
		m.Fatal(err)
	}
}

// pass returns the notes of a check that passes.
func (m *machine) pass() []string {
	changes, err := machinestate.Remember(m.Context(), m.host, noNetwork, time.Now())
	if err != nil {
		m.Fatal(err)
	}
	return machinestate.Unexplained(changes)
}

func TestAPassedCheckNamesOnlyTheChangesOfOthers(t *testing.T) {
	const byHand = "net.ipv4.ip_forward is 2, and was 1"
	own := func(m *machine) { m.command(func() { m.set(forwarding, "0") }) }
	other := func(m *machine) { m.set(forwarding, "2") }
	mirror := func(m *machine) { m.command(func() { m.set("/etc/containerd/certs.d/docker.io/hosts.toml", "new") }) }
	removal := func(m *machine) { m.edit(routes, `^10.244.0.0/24 .*\n`, "") }
	grave := func(m *machine) { m.command(func() { m.add(rules, "*filter\n-A INPUT -j DROP") }) }
	for name, c := range map[string]struct {
		steps []func(*machine)
		want  []string
	}{
		"TwoCommands":      {steps: []func(*machine){own, mirror}},
		"RemovedNode":      {steps: []func(*machine){removal}},
		"Overwritten":      {steps: []func(*machine){other, own}},
		"OtherBefore":      {steps: []func(*machine){other, mirror}, want: []string{byHand}},
		"OtherAfterwards":  {steps: []func(*machine){own, other}, want: []string{byHand}},
		"GraveAtThatPoint": {steps: []func(*machine){grave}, want: []string{"new: iptables -t filter -A INPUT -j DROP"}},
	} {
		t.Run(name, func(t *testing.T) {
			m := newMachine(t)
			m.remember()
			for _, step := range c.steps {
				step(m)
			}
			if diff := cmp.Diff(c.want, m.pass()); diff != "" {
				t.Errorf("the check: -want +got:\n%s", diff)
			}
			if diff := cmp.Diff(c.want, machinestate.Examine(t.Context(), m.host).Earlier); diff != "" {
				t.Errorf("before that check: -want +got:\n%s", diff)
			}
		})
	}
}

// Until a check passes, hactl's change may be the cause of a failure.
func TestAFailureShowsHactlsChangeAsItsOwn(t *testing.T) {
	m := newMachine(t)
	m.remember()
	m.command(func() { m.set(forwarding, "0") })
	if !slices.Contains(m.summary(), "net.ipv4.ip_forward is 0, and was 1 (changed by hactl)") {
		t.Errorf("got:\n%s", strings.Join(m.summary(), "\n"))
	}
}

func TestACommandMakesNoRecord(t *testing.T) {
	m := newMachine(t)
	m.command(func() { m.set(forwarding, "0") })
	if machinestate.IsRecorded(t.Context(), m.host) {
		t.Error("the machine is recorded without a check")
	}
	m.remember()
	m.command(func() {
		m.set(forwarding, "1")
		if err := m.host.RemoveAll(t.Context(), machinestate.File); err != nil {
			t.Fatal(err)
		}
	})
	if machinestate.IsRecorded(t.Context(), m.host) {
		t.Error("the record is back after a reset")
	}
}
