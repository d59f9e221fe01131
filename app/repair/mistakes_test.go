package repair_test

import (
	"context"
	"crypto/sha256"
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/apptest"
	"github.com/hactl/hactl/app/repair"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/port/cri"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/testing/mistaketest"
)

const apiManifest = "/etc/kubernetes/manifests/kube-apiserver.yaml"

func manifestOf(component string) string { return "/etc/kubernetes/manifests/" + component + ".yaml" }

// edited runs a test on a control plane.
func edited(t *testing.T, test func(*machine)) {
	synctest.Test(t, func(t *testing.T) {
		m := joined(t, apptest.Plane())
		m.scope = nodeinfo.ScopeHost
		m.Edited.Store(true)
		test(m)
	})
}

// write changes a manifest, and lets the kubelet replace its pod.
func (m *machine) write(component, text string) {
	m.File(manifestOf(component), text, 0o600)
	time.Sleep(2 * time.Second)
}

func (m *machine) addFlag(component, line string) string {
	program := "    - " + component + "\n"
	m.write(component, strings.Replace(m.text(manifestOf(component)), program, program+line+"\n", 1))
	return m.text(manifestOf(component))
}

func (m *machine) remember() {
	m.T.Helper()
	r, err := repair.Remember(m.T.Context(), m.app())
	if err != nil || !strings.Contains(fmt.Sprint(r.Current), "etcd kube-apiserver kube-controller-manager kube-scheduler") {
		m.T.Fatalf("recorded %+v: %v", r, err)
	}
}

// crashesIf makes each new container exit whose manifest is wrong by this rule.
func (m *machine) crashesIf(wrong func(component, text string) bool) { m.wrong.Store(&wrong) }

func (m *machine) crashesWith(part string) {
	m.crashesIf(func(_, text string) bool { return strings.Contains(text, part) })
}

// leavesAlone requires a repair that leaves a file as it is, calls nothing mended, and says these things.
func (m *machine) leavesAlone(file string, parts ...string) {
	m.T.Helper()
	before := m.text(file)
	r := m.repair()
	if len(r.Mended) > 0 || m.text(file) != before {
		m.T.Fatalf("mended %q, and %s has:\n%s", whats(r.Mended), file, m.text(file))
	}
	for _, part := range parts {
		if !strings.Contains(whats(r.Damage), part) {
			m.T.Errorf("%q is not in:\n%s", part, whats(r.Damage))
		}
	}
}

// TestSeededMistakes has components that accept no mistake at all. One working edit is recorded, and one is not.
func TestSeededMistakes(t *testing.T) {
	seeds, mended := 60, 0
	if testing.Short() {
		seeds = 12
	}
	edited(t, func(m *machine) {
		components := []string{"etcd", "kube-apiserver", "kube-controller-manager", "kube-scheduler"}
		recorded, good := map[string]string{}, map[string]string{}
		for _, c := range components {
			recorded[c] = m.addFlag(c, "    - --last-year=1")
		}
		m.remember()
		for _, c := range components {
			good[c] = m.addFlag(c, "    - --yesterday=1")
		}
		m.crashesIf(func(c, text string) bool { return text != good[c] && text != recorded[c] })
		for seed := range seeds {
			c := components[seed%len(components)]
			mistake := mistaketest.Make(rand.New(rand.NewPCG(uint64(seed), 0)), good[c])
			if strings.Contains(mistake.Was, "yesterday") { // nothing knows what that line was
				continue
			}
			m.write(c, mistake.Text)
			r := m.repair()
			switch now, left := m.text(manifestOf(c)), whats(r.Damage); {
			case now == good[c] && left == "" && len(r.Mended) > 0:
				mended++
			case now != mistake.Text || len(r.Mended) > 0 || !strings.Contains(left, manifestOf(c)) || !strings.Contains(left, "line "):
				m.T.Errorf("%s: %s: mended %q, left %q, and the file has:\n%s", c, mistake, whats(r.Mended), left, now)
			default:
				m.T.Logf("%s: %s: handed over: %s", c, mistake, left)
			}
			m.write(c, good[c])
		}
	})
	if mended < seeds*3/4 {
		t.Errorf("only %d of %d were mended", mended, seeds)
	}
}

func TestATabCostsNoEncryption(t *testing.T) {
	const encryption = "    - --encryption-provider-config=" + pki + "mine.yaml"
	edited(t, func(m *machine) {
		m.File(pki+"mine.yaml", "keys", 0o600)
		plain := m.text(apiManifest)
		good := m.addFlag("kube-apiserver", encryption)
		bad := m.addFlag("kube-apiserver", "\t- --event-ttl=2h")
		m.leavesAlone(apiManifest, ": line ", "tab character")

		m.write("kube-apiserver", plain)
		m.remember() // from before the encryption
		m.write("kube-apiserver", bad)
		m.repair()
		if m.text(apiManifest) != good || !slices.Contains(m.kept(apiManifest), bad) {
			m.T.Errorf("the manifest has:\n%s", m.text(apiManifest))
		}

		m.write("kube-apiserver", strings.Replace(good, encryption, "\t"+encryption, 1))
		m.leavesAlone(apiManifest, "mine.yaml")
		m.File(etcdFile, m.text(etcdFile)+"k8s:enc:aescbc:v1:", 0o600)
		m.Gone(apiManifest)
		m.leavesAlone(apiManifest, "encrypted data")
	})
}

func TestRecordOfAnotherVersionStaysAway(t *testing.T) {
	edited(t, func(m *machine) {
		m.remember()
		file := manifestOf("kube-scheduler")
		const image = "registry.k8s.io/kube-scheduler:v1.37.9"
		if err := m.Runtime.PullImage(m.T.Context(), image); err != nil {
			m.T.Fatal(err)
		}
		m.crashesWith(image)
		m.write("kube-scheduler", regexp.MustCompile(`image: .*`).ReplaceAllString(m.text(file), "image: "+image))
		m.leavesAlone(file, "the image of kube-scheduler has changed too")
	})
}

func TestHactlsOwnChangeIsNeverTakenBack(t *testing.T) {
	edited(t, func(m *machine) {
		m.remember()
		m.crashesWith("--new")
		a := m.app()
		repair.KeepRecords(a)
		command, err := a.Begin(m.T.Context(), false, "hactl apply")
		if err != nil {
			m.T.Fatal(err)
		}
		m.addFlag("kube-scheduler", "    - --new")
		command.Close()
		m.leavesAlone(manifestOf("kube-scheduler"), `would lose "- --new"`)
	})
}

func TestInnocentEditAndIntactMemberStay(t *testing.T) {
	edited(t, func(m *machine) {
		m.remember()
		m.crashesIf(func(component, _ string) bool { return component == "etcd" }) // as with a taken port
		m.addFlag("etcd", "    - --snapshot-count=5")
		m.leavesAlone(apptest.EtcdManifest, "etcd keeps failing", `is new: "····- --snapshot-count=5"`, "tried to take the change back")
		if !m.Has(etcdFile) || m.diagnose()[0].Has(nodeinfo.Rebuild) {
			m.T.Error("the member is rebuilt")
		}
	})
}

func TestKilledTrialIsUndone(t *testing.T) {
	edited(t, func(m *machine) {
		m.remember()
		good := m.addFlag("kube-scheduler", "    - --good")
		m.crashesWith("--bad")
		bad := strings.Replace(good, "    image:", "    - --bad\n    image:", 1)
		// The repair had tried the manifest without the innocent line.
		onTrial := strings.Replace(bad, "    - --good\n", "", 1)
		m.File("/root/kept", bad, 0o600)
		m.File("/var/lib/hactl/last-worked/trial", fmt.Sprintf(
			`{"file": %q, "reader": "kube-scheduler", "failing": "kube-scheduler", "kept": "/root/kept", "sha256": "%x"}`,
			manifestOf("kube-scheduler"), sha256.Sum256([]byte(onTrial))), 0o600)
		m.write("kube-scheduler", onTrial)
		r := m.repair()
		if len(r.Damage) > 0 || m.text(manifestOf("kube-scheduler")) != good {
			m.T.Errorf("left %q with:\n%s", whats(r.Damage), m.text(manifestOf("kube-scheduler")))
		}
	})
}

func TestCrashLoopIsSeenWhileItRuns(t *testing.T) {
	edited(t, func(m *machine) {
		m.Host.SetService("kubelet.service", host.ServiceStatus{Active: true, Enabled: true, Restarts: 4, Started: m.Now()})
		time.AfterFunc(time.Second, func() { m.Host.SetService("kubelet.service", host.ServiceStatus{Failed: true, Restarts: 4}) })
		found := whats(m.diagnose())
		if !strings.Contains(found, "kubelet.service keeps failing") {
			m.T.Errorf("found %q", found)
		}
	})
}

func TestAnotherInstallersUnitStays(t *testing.T) {
	edited(t, func(m *machine) {
		const unit = "/etc/systemd/system/kubelet.service"
		m.File(unit, "[Service]\nEnvironmentFile=-/etc/kubernetes/kubelet.env\nExecStart=/usr/local/bin/kubelet $KUBELET_ARGS\n", 0o644)
		m.File("/etc/kubernetes/kubelet.env", "KUBELET_ARGS=\"--config=/etc/kubernetes/k.yaml --kubeconfig=/etc/kubernetes/kubelet.conf\"\n", 0o600)
		ports := m.ports
		m.ports = func() app.Ports {
			p := ports()
			p.Host = failingKubelet{p.Host}
			return p
		}
		m.leavesAlone(unit, "kubelet.service keeps failing")
		if len(m.kept(unit)) > 0 {
			m.T.Error("another unit was tried")
		}
	})
}

type failingKubelet struct{ host.Host }

func (h failingKubelet) Services() host.Services { return failingUnits{h.Host.Services()} }

type failingUnits struct{ host.Services }

func (s failingUnits) Status(ctx context.Context, unit string) (host.ServiceStatus, error) {
	if unit == "kubelet.service" {
		return host.ServiceStatus{Exists: true, Enabled: true, Failed: true}, nil
	}
	return s.Services.Status(ctx, unit)
}

func TestIntentIsNotDamage(t *testing.T) {
	edited(t, func(m *machine) {
		m.scope = ""
		m.Host.SetService(containerd, host.ServiceStatus{Active: true, PulledIn: true})
		m.File("/proc/swaps", "Filename\n/swapfile file 1 0 -2\n", 0o444)
		m.File("/var/lib/kubelet/kubeadm-flags.env", "KUBELET_KUBEADM_ARGS=\"--config-dir=/etc/kubelet.d\"\n", 0o600)
		m.File("/etc/kubelet.d/swap.conf", "kind: KubeletConfiguration\nfailSwapOn: false\n", 0o600)
		m.deletion("ClusterRoleBinding /kubeadm:node-autoapprove-bootstrap").cause()
		m.deletion("RoleBinding kube-public/kubeadm:bootstrap-signer-clusterinfo").cause()
		// The host was renamed, and the runtime lists the old pod first.
		m.Runtime.SetContainer(cri.Container{ID: "old", Namespace: "kube-system", Pod: "etcd-a", Name: "etcd", State: cri.Exited, Attempt: 2, ExitCode: 1})
		found := m.diagnose()
		if len(found) > 0 {
			m.T.Error(whats(found))
		}
	})
}

func TestCertificateWithAByteOrderMark(t *testing.T) {
	edited(t, func(m *machine) {
		const file = pki + "apiserver.crt"
		original := m.text(file)
		m.survives(damage{file, "saved on Windows", func() { m.File(file, "\ufeff"+original, 0o644) }, func() error { return m.judge(file, original) }})
	})
}

func TestDeletedManifestsComeBackWithTheirEdits(t *testing.T) {
	edited(t, func(m *machine) {
		for _, component := range []string{"etcd", "kube-apiserver", "kube-controller-manager", "kube-scheduler"} {
			good := m.addFlag(component, "    - --mine=1")
			m.remember()
			m.Gone(manifestOf(component))
			r := m.repair()
			if m.text(manifestOf(component)) != good {
				m.T.Errorf("%s is not as it was: %s", component, whats(r.Damage))
			}
		}
	})
}

func TestAMistakeInAFileThatAFlagNames(t *testing.T) {
	const file, good = pki + "audit.yaml", "kind: Policy\nrules:\n- level: Metadata\n"
	edited(t, func(m *machine) {
		m.File(file, good, 0o600)
		manifest := m.addFlag("kube-apiserver", "    - --audit-policy-file="+file)
		m.remember()
		m.crashesIf(func(c, _ string) bool { return c == "kube-apiserver" && m.text(file) != good })
		manifest += "# restarted\n"
		m.File(file, strings.Replace(good, "Metadata", "Metdata", 1), 0o600)
		m.write("kube-apiserver", manifest)
		r := m.repair()
		if len(r.Damage) > 0 || m.text(file) != good || m.text(apiManifest) != manifest {
			m.T.Errorf("left %q, and the policy is:\n%s", whats(r.Damage), m.text(file))
		}
	})
}
