package repair_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	appsv1 "k8s.io/api/apps/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/apptest"
	"github.com/hactl/hactl/app/repair"
	"github.com/hactl/hactl/internal/node/kubeletconf"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/port/host"
)

const schedulerManifest = "/etc/kubernetes/manifests/kube-scheduler.yaml"

func onPlane(t *testing.T, f func(*testing.T, *machine)) {
	synctest.Test(t, func(t *testing.T) { f(t, joined(t, apptest.Plane())) })
}

// changesNothing runs a repair that must leave the machine and the cluster as they are.
func (m *machine) changesNothing(a *app.App, in repair.Input) (*repair.Result, error) {
	m.T.Helper()
	before := m.Everything()
	r, err := repair.Repair(m.T.Context(), a, in, apptest.Silent)
	if after := m.Everything(); !maps.Equal(before, after) {
		maps.DeleteFunc(after, func(name, content string) bool { return before[name] == content })
		m.T.Errorf("the repair has changed %v", slices.Sorted(maps.Keys(after)))
	}
	return r, err
}

// handsOver requires that a repair changes nothing, and prints the texts.
func (m *machine) handsOver(a *app.App, texts ...string) {
	m.T.Helper()
	r, err := m.changesNothing(a, m.input())
	if err != nil {
		m.T.Fatal(err)
	}
	var out strings.Builder
	_ = r.Text(&out)
	for _, text := range texts {
		if r.Code() != 1 || !strings.Contains(out.String(), text) {
			m.T.Errorf("no %q, or exit code %d:\n%s", text, r.Code(), &out)
		}
	}
}

func TestHealthyAndSlowStayUnchanged(t *testing.T) {
	eachRole(t, func(t *testing.T, m *machine) {
		if r, err := m.changesNothing(m.app(), m.input()); err != nil || r.Code() != 0 {
			t.Errorf("%v: %+v", err, r)
		}
		slow := &app.App{Ports: apptest.Busy(m.app().Ports)}
		slow.Healthy = func(context.Context, string) error { return context.DeadlineExceeded }
		m.Runtime.Break(context.DeadlineExceeded)
		if r, _ := m.changesNothing(slow, m.input()); r != nil && len(r.Damage) > 0 {
			t.Errorf("slowness counts as damage:\n%s", whats(r.Damage))
		}
	})
}

func TestNothingChangesWithoutConsent(t *testing.T) {
	onPlane(t, func(t *testing.T, m *machine) {
		m.Gone(schedulerManifest)
		in, declined := m.input(), errors.New("no")
		in.Confirm = func(context.Context, *repair.Result) error { return declined }
		if _, err := m.changesNothing(m.app(), in); err != declined {
			t.Error(err)
		}
		in.DryRun = true
		if r, err := m.changesNothing(m.app(), in); err != nil || len(r.Damage) != 1 {
			t.Errorf("%v: %+v", err, r)
		}
	})
}

func TestKeepsManualChangesAndWhatItReplaces(t *testing.T) {
	onPlane(t, func(t *testing.T, m *machine) {
		edited := strings.Replace(m.text(schedulerManifest), "- kube-scheduler\n", "- kube-scheduler\n    - --v=4\n", 1)
		m.File(schedulerManifest, edited, 0o640)
		m.File(pki+"apiserver.crt", "half a certificate", 0o644)
		if r := m.repair(); len(r.Mended) != 1 || m.text(schedulerManifest) != edited {
			t.Errorf("mended:\n%s", whats(r.Mended))
		}
		if kept := m.kept("apiserver.crt"); !slices.Equal(kept, []string{"half a certificate"}) {
			t.Errorf("kept: %q", kept)
		}
	})
}

func TestSharedKeyIsNeverMadeAnew(t *testing.T) {
	onPlane(t, func(t *testing.T, m *machine) {
		m.Gone(pki + "sa.key")
		m.handsOver(m.app(), "left to you: cp-2: "+pki+"sa.key is missing", "copy "+pki+"sa.key from another control plane")

		m.File(nodeinfo.IncomingDir+pki+"sa.key", string(m.First.Read(pki+"ca.key")), 0o600)
		r, err := repair.Repair(t.Context(), m.app(), m.input(), apptest.Silent)
		if err != nil || m.Has(pki+"sa.key") || !strings.Contains(whats(r.Damage), "does not belong to "+pki+"sa.pub") {
			t.Fatalf("another key was accepted: %v\n%s", err, whats(r.Damage))
		}
		if found := whats(m.diagnose()); !strings.Contains(found, "tried to copy it") {
			t.Errorf("the next diagnosis does not say what was tried:\n%s", found)
		}
	})
}

func TestRefusesAnotherClustersCA(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := joined(t, apptest.Worker())
		m.Gone(pki + "ca.crt")
		m.File(nodeinfo.IncomingDir+pki+"ca.crt", apptest.NewAuthority(t, m.Now(), "kubernetes").PEM, 0o600)
		if _, err := repair.Repair(t.Context(), m.app(), m.input(), apptest.Silent); err != nil || m.text(pki+"ca.crt") != string(m.First.Read(pki+"ca.crt")) {
			t.Errorf("it has not taken the CA of its kubeconfig: %v", err)
		}
	})
}

func TestUnwantedAddonStaysAway(t *testing.T) {
	onPlane(t, func(t *testing.T, m *machine) {
		m.Without(&appsv1.Deployment{ObjectMeta: metav1.ObjectMeta{Namespace: "kube-system", Name: "coredns"}})
		in := m.input()
		in.Without = []string{"coredns"}
		if r, err := m.changesNothing(m.app(), in); err != nil || r.Code() != 0 {
			t.Errorf("%v: %+v", err, r)
		}
	})
}

func TestHandsOver(t *testing.T) {
	onPlane(t, func(t *testing.T, m *machine) {
		m.handsOver(m.at("10.0.0.77"), "its address is missing", "hactl node set-address")

		m.Host.Handle("stat", func(argv []string) ([]byte, error) {
			if argv[1] != "-f" {
				return []byte("/var\n"), nil
			}
			return []byte(strings.Repeat("0 262144 4096 10 100\n", len(argv)-4)), nil
		})
		m.Host.Handle("sh", func([]string) ([]byte, error) { return []byte("943718400 /var/tmp/old-dump.tar\n"), nil })
		m.handsOver(m.app(), "the disk of /var/lib/etcd is full", "/var/tmp/old-dump.tar takes 943.7 MB", "then repair again")
	})
}

func TestEtcdData(t *testing.T) {
	for harm, content := range map[string]string{"empty": "", "damaged": strings.Repeat("x", 1<<15)} {
		onPlane(t, func(t *testing.T, m *machine) {
			m.File(etcdFile, content, 0o600)
			if found := whats(m.diagnose()); !strings.HasPrefix(found, "cp-2: the data of its etcd member in /var/lib/etcd is "+harm) {
				t.Errorf("the diagnosis is:\n%s", found)
			}
		})
	}
}

func TestLeakedLeases(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const dir = "/var/lib/cni/networks/pods/"
		m := joined(t, apptest.Worker())
		m.File("/etc/cni/net.d/10-pods.conflist", `{"name": "pods", "plugins": [{"ipam": {"subnet": "10.244.1.0/24"}}]}`, 0o644)
		for n := 2; n < 255; n++ {
			m.File(fmt.Sprint(dir, "10.244.1.", n), fmt.Sprintf("%064x\r\neth0", n), 0o644)
		}
		m.survives(damage{strings.TrimSuffix(dir, "/"), "leaked", func() {}, func() error {
			if m.Has(dir+"10.244.1.2") || len(m.kept("10.244.1.254")) != 1 {
				return errors.New("the leases were not moved aside")
			}
			return nil
		}})
	})
}

func TestSwap(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := joined(t, apptest.Worker())
		m.Host.Handle("swapoff", func([]string) ([]byte, error) {
			m.File("/proc/swaps", "Filename Type Size Used Priority\n", 0o444)
			return nil, nil
		})
		m.Host.Handle("systemctl", func([]string) ([]byte, error) { return nil, nil })
		m.survives(damage{"swap", "turned on", func() {
			m.File("/proc/swaps", "Filename Type Size Used Priority\n/swapfile file 100 0 -2\n", 0o444)
			m.File("/etc/fstab", "/swapfile none swap sw 0 0\n", 0o644)
			m.Host.SetService("kubelet.service", host.ServiceStatus{Enabled: true, Failed: true})
		}, func() error {
			if !strings.HasPrefix(m.text("/etc/fstab"), "#") {
				return errors.New("it would be back after a reboot")
			}
			return nil
		}})
	})
}

// TestContinuesAfterAKill lets each change of a repair be its last.
func TestContinuesAfterAKill(t *testing.T) {
	onPlane(t, func(t *testing.T, m *machine) {
		var damages []damage
		for _, file := range []string{pki + "sa.key", pki + "apiserver.key", schedulerManifest, kubeletPEM} {
			damages = append(damages, m.harmsOfFile(file)[2])
		}
		for point := int64(1); ; point++ {
			for _, d := range damages {
				d.cause()
			}
			m.File(nodeinfo.IncomingDir+pki+"sa.key", string(m.First.Read(pki+"sa.key")), 0o600)
			m.Fuse.Store(point)
			m.Dead.Store(true)
			_, _ = repair.Repair(t.Context(), m.app(), m.input(), apptest.Silent)
			m.Dead.Store(false)
			if m.Fuse.Swap(0) > 0 {
				t.Logf("a repair has %d changes", point-1)
				return
			}
			if r := m.repair(); len(r.Damage) > 0 {
				t.Fatalf("after a kill at change %d, this is left:\n%s", point, whats(r.Damage))
			}
			for _, d := range damages {
				if err := d.works(); err != nil {
					t.Fatalf("after a kill at change %d: %v: %v", point, d, err)
				}
			}
		}
	})
}

func TestRenamedHostKeepsItsNode(t *testing.T) {
	onPlane(t, func(t *testing.T, m *machine) {
		const unit = "[Service]\nEnvironmentFile=" + kubeletconf.FlagsFile + `
ExecStart=/usr/local/bin/kubelet --config=/var/lib/kubelet/config.yaml --kubeconfig=/etc/kubernetes/kubelet.conf $KUBELET_KUBEADM_ARGS
`
		m.File("/etc/systemd/system/kubelet.service", unit, 0o644)
		renamed := m.app()
		renamed.Hostname = func() (string, error) { return "ip-10-0-0-12", nil }
		r, err := repair.Repair(t.Context(), renamed, m.input(), apptest.Silent)
		if err != nil || len(r.Damage) > 0 || !strings.Contains(whats(r.Mended), "cp-2: the host name has the wrong setting") {
			t.Fatalf("%v: %+v", err, r)
		}
		if flags := m.text(kubeletconf.FlagsFile); strings.Count(flags, "--hostname-override=cp-2") != 1 {
			t.Errorf("the kubelet's flags: %s", flags)
		}
		if r, err := m.changesNothing(renamed, m.input()); err != nil || len(r.Mended)+len(r.Damage) > 0 {
			t.Errorf("a second repair: %v: %+v", err, r)
		}
	})
}
