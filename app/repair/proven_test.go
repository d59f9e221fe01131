package repair_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/repair"
	"github.com/hactl/hactl/internal/nodeinfo"
)

func (m *machine) changes() string {
	r, err := repair.Changes(m.T.Context(), m.app())
	if err != nil {
		m.T.Fatal(err)
	}
	var text strings.Builder
	_ = r.Text(&text) // a Builder has no errors
	return text.String()
}

func TestARecordNeedsACheck(t *testing.T) {
	edited(t, func(m *machine) {
		m.remember()
		m.addFlag("kube-scheduler", "    - --new")
		if _, err := repair.Refresh(m.T.Context(), m.app()); err != nil || !strings.Contains(m.changes(), "kube-scheduler.yaml was changed") {
			m.T.Fatalf("%v:\n%s", err, m.changes())
		}
		m.remember()
		if got := m.changes(); !strings.HasPrefix(got, "before that check: "+manifestOf("kube-scheduler")) || !strings.Contains(got, "--new") {
			m.T.Errorf("the record before is not shown:\n%s", got)
		}
	})
}

func TestTheCheckDoesNotSuspectHactlsOwnChange(t *testing.T) {
	const own, byHand = "/etc/containerd/certs.d/docker.io/hosts.toml", "/etc/cni/net.d/00-other.conflist"
	edited(t, func(m *machine) {
		m.remember()
		m.File(byHand, "{}", 0o600)
		a := m.app()
		repair.KeepRecords(a)
		command, err := a.Begin(m.T.Context(), false, "hactl node configure")
		if err != nil {
			m.T.Fatal(err)
		}
		m.File(own, "a mirror", 0o600)
		command.Close()
		r, err := repair.Remember(m.T.Context(), m.app())
		if err != nil || len(r.Machine) != 1 || !strings.Contains(r.Machine[0], byHand) {
			m.T.Errorf("want only %s: %+v, %v", byHand, r, err)
		}
	})
}

func TestAnUnreadFileWithAnOldDateIsNotRecorded(t *testing.T) {
	const file = "/var/lib/kubelet/config.yaml"
	edited(t, func(m *machine) {
		m.remember()
		m.File(file, m.text(file)+"systemReserved: {memory: 1GB}\n", 0o600)
		time.Sleep(time.Second)
		if err := m.Host.Services().Restart(m.T.Context(), "kubelet.service"); err != nil {
			m.T.Fatal(err)
		}
		// Its date is from before that start, and only its inode says that it has come later.
		arrived := time.Now().Add(time.Minute)
		m.Host.Handle("stat", func([]string) ([]byte, error) { return fmt.Appendln(nil, arrived.Unix()), nil })
		m.remember()
		if !strings.Contains(m.changes(), file+" was changed") {
			m.T.Errorf("it is recorded:\n%s", m.changes())
		}
		arrived = arrived.Add(-time.Hour)
		if m.remember(); strings.Contains(m.changes(), file+" was changed") {
			m.T.Errorf("it is not recorded, although the kubelet has read it:\n%s", m.changes())
		}
	})
}

func TestSeveralMistakesGoBackTogether(t *testing.T) {
	const component = "kube-scheduler"
	edited(t, func(m *machine) {
		m.remember()
		for i := range 6 {
			m.addFlag(component, fmt.Sprint("    - --works", i))
		}
		good := m.text(manifestOf(component))
		m.crashesWith("--wrong")
		m.write(component, strings.NewReplacer("    - --works0\n", "    - --works0\n    - --wrong-first\n", "    image:", "    - --wrong-second\n    image:").Replace(good))
		if got := whats(m.diagnose()); !strings.Contains(strings.Split(got, "; ")[2], "--wrong-first") {
			m.T.Errorf("the line that the log names is not the first: %s", got)
		}
		if r := m.repair(); len(r.Damage) > 0 || m.text(manifestOf(component)) != good {
			m.T.Errorf("left %q with:\n%s", whats(r.Damage), m.text(manifestOf(component)))
		}
	})
}

func TestATakenPortGetsNoRemedy(t *testing.T) {
	edited(t, func(m *machine) {
		m.remember()
		m.Host.Handle("/usr/local/bin/kubelet", func([]string) ([]byte, error) { return []byte("Kubernetes v1.37.1"), nil })
		ports := m.ports
		m.ports = func() app.Ports {
			p := ports()
			p.Host = failingKubelet{p.Host}
			return p
		}
		if d := m.diagnose(); len(d) != 1 || d[0].Has(nodeinfo.Rebuild) || !strings.Contains(whats(d), "the cause is not known") {
			m.T.Errorf("without a cause: %+v", d)
		}
		m.Host.Handle("ss", func([]string) ([]byte, error) {
			return []byte(`LISTEN 0 5 *:10250 *:* users:(("agent",pid=77,fd=3))`), nil
		})
		if d := m.diagnose(); len(d) != 1 || len(d[0].Remedies) > 0 || len(d[0].Fix) != 1 ||
			!strings.Contains(d[0].Fix.Texts()[0], "agent (process 77)") {
			m.T.Errorf("with a taken port: %+v", d)
		}
	})
}
