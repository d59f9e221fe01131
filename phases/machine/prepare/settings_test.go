package prepare

import (
	"context"
	"errors"
	"io/fs"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/machine/linux"
	"github.com/hactl/hactl/internal/machine/proxyenv"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/state"
)

// kernel takes only numbers as the values of sysctls.
type kernel struct{ *machine }

func (k kernel) Exec(ctx context.Context, argv ...string) ([]byte, error) {
	if key, value, _ := strings.Cut(argv[len(argv)-1], "="); argv[1] == "-w" {
		if strings.Trim(value, "0123456789 ") != "" {
			return nil, errors.New("invalid argument")
		}
		argv = []string{argv[0], "-w", linux.SysctlKey(key) + "=" + value}
	}
	return k.machine.Exec(ctx, argv...)
}

func preparedMachine(t *testing.T) *machine {
	m := newMachine(t, apt)
	m.task.RegistryMirror = "https://all.example.com"
	m.mustPrepare()
	m.task.Host = kernel{m}
	for _, key := range []string{"vm/swappiness", "vm/max_map_count", "net/ipv4/conf/eth0.7/rp_filter"} {
		m.put("/proc/sys/"+key, "60\n")
	}
	return m
}

// configure returns what differed.
func (m *machine) configure(s nodeinfo.Settings) (changes []string, _ error) {
	ctx, c := m.t.Context(), &Configuration{Task: &m.task, Settings: &s}
	if err := errors.Join(s.Validate(), c.Load(ctx), c.OwnRegistries(ctx)); err != nil {
		return nil, err
	}
	for _, p := range c.Parts() {
		differences, err := p.Differences(ctx)
		if changes = append(changes, differences...); err == nil && len(differences) > 0 {
			err = p.Apply(ctx)
		}
		if err != nil {
			return changes, err
		}
	}
	return changes, c.Save(ctx)
}

func (m *machine) converges(s nodeinfo.Settings, want ...string) {
	m.t.Helper()
	for _, want := range [][]string{want, nil} {
		got, err := m.configure(s)
		if diff := cmp.Diff(want, got); diff != "" || err != nil {
			m.t.Fatalf("%v; changes (-want +got):\n%s", err, diff)
		}
	}
}

func TestSysctls(t *testing.T) {
	m := preparedMachine(t)
	m.converges(nodeinfo.Settings{Sysctls: map[string]string{"vm.swappiness": "1", "net.ipv4.conf.eth0/7.rp_filter": "2"}},
		"sysctl net.ipv4.conf.eth0/7.rp_filter", "sysctl vm.swappiness")
	file := m.text(state.ConfiguredSysctls)
	for _, bad := range []map[string]string{
		{"vm.max_map_count": "9", "vm.swappiness": "many"}, {"vm.max_map_count": "9", "vm.missing": "1"}, {"vm.swappiness": "1\nkernel.sysrq=1"},
	} {
		if _, err := m.configure(nodeinfo.Settings{Sysctls: bad}); err == nil || m.text(state.ConfiguredSysctls) != file {
			t.Errorf("%q: %v\n%s", bad, err, m.text(state.ConfiguredSysctls))
		}
		m.checkFiles(map[string]string{"/proc/sys/vm/max_map_count": "60", "/proc/sys/vm/swappiness": "1"})
	}
	m.converges(nodeinfo.Settings{}, "sysctl net.ipv4.conf.eth0/7.rp_filter", "sysctl vm.swappiness")
	m.checkFiles(map[string]string{"/proc/sys/net/ipv4/conf/eth0.7/rp_filter": "60", "/proc/sys/vm/swappiness": "60"})
	if m.task.exists(t.Context(), state.ConfiguredSysctls, nodeinfo.SettingsFile) {
		t.Error("files are left")
	}
}

func TestRegistries(t *testing.T) {
	m := preparedMachine(t)
	s := nodeinfo.Settings{RegistryMirror: m.task.RegistryMirror}
	m.converges(s) // as node prepare has left it
	s.Registries = []nodeinfo.Registry{
		{Name: "docker.io", Mirrors: []string{"https://own.example.com:5000"}},
		{Name: "own.example.com:5000", CA: "PEM", Login: "a:\"\n[b]"},
	}
	m.converges(s, "registry own.example.com:5000", "registry docker.io")
	const file = hostsDir + "/docker.io/hosts.toml"
	m.checkFiles(map[string]string{file: `[host."https://own.example.com:5000"]
  capabilities = ['pull', 'resolve']
  ca = "/etc/containerd/certs.d/own.example.com:5000/hactl-ca.crt"
[host."https://own.example.com:5000".header]
  Authorization = "Basic YToiCltiXQ=="
`})
	if info, _ := m.Stat(t.Context(), file); info.Mode.Perm() != fs.FileMode(0o600) {
		t.Errorf("the login has the mode %s", info.Mode)
	}

	m.put(hostsDir+"/quay.io/hosts.toml", "# mine")
	if _, err := m.configure(nodeinfo.Settings{Registries: []nodeinfo.Registry{{Name: "quay.io"}}}); err == nil {
		t.Error("a file of the user's is replaced")
	}
	m.converges(nodeinfo.Settings{}, "registry own.example.com:5000", "registry docker.io", "registry mirror")
	if left := m.list(hostsDir); left != "quay.io" {
		t.Errorf("left: %s", left)
	}
}

func TestProxyRestartsContainerdOnlyForItsOwnPart(t *testing.T) {
	m, restarts := preparedMachine(t), 0
	m.HandleService(containerdUnit, func(a host.ServiceAction) error {
		if a == host.RestartService {
			restarts++
		}
		return nil
	})
	const url = "http://a:$b%25@proxy.example.com"
	s := nodeinfo.Settings{Proxy: &nodeinfo.Proxy{URL: url, NoProxy: []string{".svc"}}}
	m.converges(s, "the proxy of containerd")
	s.Proxy.Peers = []string{"10.0.0.1"}
	m.converges(s, "the proxy")
	m.checkFiles(map[string]string{runtimeProxy: "HTTPS_PROXY='" + url + "'\n", proxyenv.File: "no_proxy='.svc,10.0.0.1'\n"})
	m.converges(nodeinfo.Settings{}, "the proxy of containerd")
	if restarts != 2 || proxyenv.Read(t.Context(), m) != nil {
		t.Errorf("%d restarts, and the proxy %q", restarts, proxyenv.Read(t.Context(), m))
	}
}

func TestLoginThatContainerdIgnores(t *testing.T) {
	m := preparedMachine(t)
	s := nodeinfo.Settings{RegistryMirror: m.task.RegistryMirror, Registries: []nodeinfo.Registry{{Name: "ghcr.io", Login: "a:b"}}}
	m.put(binDir+"/containerd", "containerd github.com/containerd/containerd 1.6.20~ds1")
	_, err := m.configure(s)
	if fault, is := errors.AsType[*faults.Fault](err); !is || fault.Code() != faults.CodePreflight {
		t.Errorf("with containerd 1.6: %v", err)
	}
	m.put(binDir+"/containerd", "containerd github.com/containerd/containerd/v2 v2.1.0")
	m.converges(s, "registry ghcr.io")
	m.put(binDir+"/containerd", "containerd github.com/containerd/containerd/v2 v2.0.11")
	m.converges(s) // a login that the machine has stops no other change
}

func TestMirrorWithProjectPath(t *testing.T) {
	for mirror, whole := range map[string]bool{
		"https://harbor.example.com/v2/hub": true, "https://example.com/v2/": false, "https://example.com/cache": false,
	} {
		if table := mirrorTable(mirror); strings.Contains(table, "override_path = true") != whole {
			t.Errorf("%s:\n%s", mirror, table)
		}
	}
}

func TestFurtherPorts(t *testing.T) {
	for role, opens := range map[Role]bool{Worker: true, ControlPlane: true, EtcdHost: false} {
		task := Task{Role: role, Cluster: &config.Cluster{}, Ports: "4789/udp,5473/tcp"}
		if list := task.openings(t.Context()); slices.Contains(list, "4789/udp") != opens || slices.Contains(list, "5473/tcp") != opens {
			t.Errorf("%s opens %s", role, list)
		}
	}
}

func TestDifferencesHaveTheirValues(t *testing.T) {
	m := preparedMachine(t)
	if _, err := m.configure(nodeinfo.Settings{Sysctls: map[string]string{"vm.swappiness": "1"}, RegistryMirror: "https://old.example"}); err != nil {
		t.Fatal(err)
	}
	c := &Configuration{Task: &m.task, Settings: &nodeinfo.Settings{
		Sysctls:        map[string]string{"vm.max_map_count": "262144"},
		RegistryMirror: "https://new.example",
		Proxy:          &nodeinfo.Proxy{URL: "http://proxy:3128"},
	}}
	err := c.Load(t.Context())
	for _, p := range c.Parts() {
		_, partErr := p.Differences(t.Context())
		err = errors.Join(err, partErr)
	}
	want := nodeinfo.Values{
		"sysctl vm.swappiness":    {From: "1", To: "60"},
		"sysctl vm.max_map_count": {From: "60", To: "262144"},
		"registry mirror":         {From: "https://old.example", To: "https://new.example"},
		"the proxy of containerd": {To: "http://proxy:3128"},
	}
	if diff := cmp.Diff(want, c.Values); diff != "" || err != nil {
		t.Errorf("%v; values (-want +got):\n%s", err, diff)
	}
}

func TestRegistrySettingsThatContainerdIgnoresAreNamed(t *testing.T) {
	m := preparedMachine(t)
	const table = "[plugins.'io.containerd.cri.v1.images'.registry.mirrors.'r:5000']\n"
	m.put(containerdConfig, "version = 3\n"+table)
	m.put(binDir+"/containerd", table) // which it prints
	c := &Configuration{Task: &m.task, Settings: &nodeinfo.Settings{RegistryMirror: m.task.RegistryMirror}}
	if _, err := c.registryDifferences(t.Context()); err != nil || len(c.Notes) != 1 || !strings.Contains(c.Notes[0], containerdConfig+", line 2") {
		t.Errorf("%v; notes: %q", err, c.Notes)
	}
}
