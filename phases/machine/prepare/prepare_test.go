package prepare

import (
	"archive/tar"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/node/kubeletunit"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/state"
)

const (
	nodeBinaries = "containerd containerd-shim-runc-v2 crictl ctr kubectl kubelet runc"
	plugins      = "bridge extra host-local loopback portmap"
)

// checkPrepared checks the state of a prepared node, and that another run changes nothing.
func (m *machine) checkPrepared() {
	m.t.Helper()
	if m.list(binDir) != nodeBinaries || m.list(cniDir) != plugins {
		m.t.Errorf("binaries: %s; plugins: %s", m.list(binDir), m.list(cniDir))
	}
	m.checkFiles(map[string]string{
		fstab:                  "/dev/sda1 / ext4 defaults 0 1\n#/old none swap sw\n# disabled by hactl: /swapfile\tnone\tswap\tsw 0 0",
		state.PreparedModules:  "overlay\nbr_netfilter\n",
		state.PreparedSysctls:  "net/ipv4/ip_forward = 1\n",
		containerdConfig:       "SystemdCgroup = true",
		sandboxConfig:          m.task.Cluster.PauseImage(),
		kubeletunit.DropInFile: "ExecStart=/usr/local/bin/kubelet $KUBELET_KUBECONFIG_ARGS",
	})
	before := m.changes
	if m.mustPrepare(); m.changes != before {
		m.t.Errorf("a second run made %d changes", m.changes-before)
	}
}

func (m *machine) checkFiles(parts map[string]string) {
	m.t.Helper()
	for file, want := range parts {
		if got := m.text(file); !strings.Contains(got, want) {
			m.t.Errorf("%s lacks %q:\n%s", file, want, got)
		}
	}
}

func TestInterruptedAtEachChange(t *testing.T) {
	whole := newMachine(t, apt)
	whole.mustPrepare()
	whole.checkPrepared()
	for point := 1; point <= whole.changes; point++ {
		m := newMachine(t, apt)
		m.failFrom, m.failure = point, errors.New("killed")
		if err := m.prepare(); !errors.Is(err, m.failure) {
			t.Fatalf("change %d: %v", point, err)
		}
		m.failFrom = 0
		m.mustPrepare()
		if m.checkPrepared(); t.Failed() {
			t.Fatalf("after an interruption at change %d", point)
		}
	}
}

func TestRoles(t *testing.T) {
	for role, want := range map[Role]string{
		ControlPlane: "curl haproxy iptables ARPING keepalived psmisc containerd runc cni-plugins kubelet kubectl crictl kine",
		Worker:       "iptables containerd runc cni-plugins kubelet kubectl crictl",
		EtcdHost:     "etcd",
		LoadBalancer: "curl haproxy ARPING keepalived psmisc",
	} {
		for _, manager := range []string{apt, "dnf"} {
			m := newMachine(t, manager)
			m.task.Role = role
			m.task.Cluster.Datastore, m.task.Cluster.LoadBalancer = &config.Datastore{}, &config.LoadBalancer{}
			m.mustPrepare()
			var got []string
			for _, s := range m.task.Installed {
				got = append(got, s.Name)
			}
			want := strings.Replace(want, "ARPING", map[string]string{apt: "iputils-arping", "dnf": "iputils"}[manager], 1)
			if strings.Join(got, " ") != want {
				t.Errorf("%s with %s: installed %s, want %s", role, manager, got, want)
			}
		}
	}
}

func TestKeepsWhatWorks(t *testing.T) {
	m := newMachine(t, apt)
	own := map[string]string{
		containerdConfig: "mine", cniDir + "/portmap": "mine", "/usr/bin/kubelet": "Kubernetes v1.36.2",
		"/var/lib/kubelet/config.yaml": "failSwapOn: false", "/proc/swaps": "Filename\n/swapfile\n",
	}
	for file, text := range own {
		m.put(file, text)
	}
	m.SetService(containerdUnit, host.ServiceStatus{Active: true, Enabled: true})
	m.HandleService(containerdUnit, func(host.ServiceAction) error { return errors.New("the runtime was disturbed") })
	m.mustPrepare()
	m.checkFiles(own)
	if m.list(binDir) != "crictl kubectl" || m.list(cniDir) != plugins {
		t.Errorf("binaries: %s; plugins: %s", m.list(binDir), m.list(cniDir))
	}
}

func TestLaterSettings(t *testing.T) {
	m := newMachine(t, apt)
	m.mustPrepare()
	plain := m.task
	m.put(containerdConfig, header+"edited")
	m.put(binDir+"/kubelet", "Kubernetes v1.37.0")
	m.put("/proc/net/ipv6_route", "0 00 0 00 fe80 400 1 0 00450003 eth0.7\n0 00 0 00 fe80 400 1 0 00000003 eth1\n")
	m.task.Cluster = &config.Cluster{Version: "v1.37.1", ImageRepository: "registry.test/k8s"}
	m.task.Environ = []string{"HTTPS_PROXY=http://user:secret@proxy.test"}
	m.task.RegistryMirror, m.task.ReplaceKubelet, m.task.IPv6 = "https://mirror.test", true, true
	m.mustPrepare()
	m.task = plain // a run without the settings keeps them
	m.mustPrepare()
	m.checkFiles(map[string]string{
		containerdConfig: "edited", sandboxConfig: "registry.test/k8s/pause:", mirrorConfig: `[host."https://mirror.test"]`,
		proxyConfig: `HTTPS_PROXY="http://user:secret@proxy.test"`, binDir + "/kubelet": "v1.37.1",
		state.PreparedIPv6Sysctls: header + "net/ipv6/conf/eth0.7/accept_ra = 2\nnet/ipv6/conf/all/forwarding = 1\n",
	})
	if info, _ := m.Stat(t.Context(), proxyConfig); info.Mode.Perm() != 0o600 {
		t.Errorf("the proxy's password has mode %v", info.Mode)
	}
}

// TestWrongDownloadReplacesNothing: a mirror has another release under the wanted name, with its sum.
func TestWrongDownloadReplacesNothing(t *testing.T) {
	for _, name := range []string{"kubelet", "kubectl"} {
		m := newMachine(t, apt)
		m.mustPrepare()
		working := map[string]string{binDir + "/kubelet": "Kubernetes v1.37.0", binDir + "/kubectl": "Kubernetes v1.37.0"}
		for file, content := range working {
			m.put(file, content)
		}
		m.task.ReplaceKubelet = true
		m.publish(kubernetes(name, "v1.37.1", "arm64"), "Kubernetes v1.36.5")
		if err := m.prepare(); err == nil || !strings.Contains(err.Error(), name+` reports the version "v1.36.5", not v1.37.1`) {
			t.Errorf("%s: %v", name, err)
		}
		m.checkFiles(working)
	}
}

func TestContainerLeavesTheKernelAlone(t *testing.T) {
	m := newMachine(t, apt)
	m.put("/run/systemd/container", "lxc")
	m.put("/proc/filesystems", "overlay")
	m.put(bridgeSettings+"/bridge-nf-call-iptables", "1")
	m.mustPrepare()
	if ran := strings.Join(m.ran, "\n"); strings.Contains(ran, "swap") || strings.Contains(ran, "modprobe") {
		t.Errorf("ran:\n%s", ran)
	}
}

func TestDryRun(t *testing.T) {
	m := newMachine(t, apt)
	m.task.Host, m.task.DryRun = host.NewOverlay(m), true
	m.mustPrepare()
	if m.changes > 0 || !m.task.Unprepared() || len(m.task.Installed) != 7 {
		t.Errorf("%d changes, would install %v", m.changes, m.task.Installed)
	}
}

func TestRefusals(t *testing.T) {
	kubelet := kubernetes("kubelet", "v1.37.1", "arm64")
	archive := func(entries ...tar.Header) func(*machine) {
		return func(m *machine) { m.publish(crictl("v1.37.1", "arm64"), archiveOf(t, entries...)) }
	}
	for want, spoil := range map[string]func(*machine){
		"has the wrong checksum":       func(m *machine) { m.put("/mirror/"+kubelet.file, "Kuber") },
		"no SHA-256 sum for kubelet":   func(m *machine) { m.put("/mirror/"+kubelet.sums, "<html>") },
		"--checksum-file cannot":       func(m *machine) { m.task.Checksums = strings.Repeat("0", 64) + "  other" },
		"does not run on this machine": func(m *machine) { m.publish(kubelet, "broken") },
		`"v1.38.0", not v1.37.1`:       func(m *machine) { m.publish(kubelet, "Kubernetes v1.38.0") },
		`"../crictl" leads out`:        archive(tar.Header{Name: "../crictl"}),
		`"/crictl" leads out`:          archive(tar.Header{Name: "/crictl"}),
		"has no file crictl":           archive(tar.Header{Name: "crictl", Typeflag: tar.TypeSymlink, Linkname: "/bin/sh"}),
		"twice":                        archive(tar.Header{Name: "a/crictl"}, tar.Header{Name: "b/crictl"}),
		"more than 1024 MiB":           archive(tar.Header{Name: "crictl", Size: unpackedLimit + 1}),
		"more than 1000 entries":       archive(slices.Repeat([]tar.Header{{Name: "a"}}, entryLimit+1)...),
		"unexpected EOF":               archive(tar.Header{Name: "crictl", Size: 10}),
		`architecture "riscv64"`:       func(m *machine) { m.task.Arch = "riscv64" },
		"not root":                     func(m *machine) { m.put("/proc/self/status", "Uid:\t0\t1000\n") },
		"is v1.38.0, not v1.37.1":      func(m *machine) { m.put("/usr/bin/kubelet", "Kubernetes v1.38.0") },
		"installed, but does not run":  func(m *machine) { m.put("/usr/bin/runc", "broken") },
		"crio.service, does not run":   func(m *machine) { m.SetService("crio.service", host.ServiceStatus{Enabled: true}) },
		"other.sock":                   func(m *machine) { m.task.Socket = "unix:///run/other.sock" },
		"CRI": func(m *machine) {
			m.put(containerdConfig, `disabled_plugins = ["cri"]`)
			m.SetService(containerdUnit, host.ServiceStatus{Active: true})
		},
	} {
		m := newMachine(t, apt)
		spoil(m)
		err := m.prepare()
		var advice interface{ Fix() []string }
		if !errors.As(err, &advice) || len(advice.Fix()) == 0 || !strings.Contains(err.Error(), want) {
			t.Errorf("want %q with a fix, got: %v", want, err)
		}
		if left := m.list(binDir) + m.list(cniDir) + m.list("/etc/systemd/system"); left != "" {
			t.Errorf("%s: left behind: %s", want, left)
		}
	}
}

func TestFindSum(t *testing.T) {
	right, wrong := strings.Repeat("a", 64), strings.Repeat("b", 64)
	for list, want := range map[string]string{
		"Hash: SHA256\n\n" + wrong + "  mykubelet\n" + right + "  kubelet\n":            right,
		strings.ToUpper(right) + " *v1\\kubelet \r\n":                                   right,
		wrong + "  ./dl.test/v2/kubelet\n" + right + "  /my files/dl.test/v1/kubelet\n": right,
		wrong + "  kubelet\n" + right + "  kubelet\n":                                   "",
		wrong + "  runc\r" + right + "  kubelet\r":                                      right,
		right + "  kubelet.sha256\n":                                                    "",
	} {
		if got, err := findSum(list, "dl.test/v1/kubelet"); got != want || (err == nil) != (want != "") {
			t.Errorf("%q: got %q, %v", list, got, err)
		}
	}
}

func TestMirrorOfControlPlanesHasHelm(t *testing.T) {
	task := Task{Role: ControlPlane, Arch: "amd64", Cluster: &config.Cluster{Version: "v1.37.1"}}
	if urls, err := task.URLs(); err != nil || !slices.Contains(urls, "https://"+task.HelmFile().Name) {
		t.Errorf("%v: %s", err, urls)
	}
}
