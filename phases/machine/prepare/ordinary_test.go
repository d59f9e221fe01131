package prepare

import (
	"context"
	"crypto/md5"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/cri"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/host/hosttest"
	"github.com/hactl/hactl/internal/state"
	"github.com/hactl/hactl/internal/workflow"
)

const debianConfig = "version = 2\n[plugins.'io.containerd.grpc.v1.cri'.cni]\n  bin_dir = \"/usr/lib/cni\"\n"

// oldRuntime is containerd 1.x, with the settings that it read at its start.
type oldRuntime struct {
	cri.Runtime
	read *string
}

func (r oldRuntime) Status(context.Context) (cri.Status, error) {
	s := cri.Status{Runtime: cri.Condition{Met: true}, ConfiguredDriver: "cgroupfs", CNIDirs: "/usr/lib/cni"}
	if strings.Contains(*r.read, "SystemdCgroup = true") {
		s.ConfiguredDriver = "systemd"
	}
	if strings.Contains(*r.read, cniDir) {
		s.CNIDirs = cniDir
	}
	return s, nil
}

func withDebiansContainerd(t *testing.T, settings string) *machine {
	m := newMachine(t, apt)
	m.put(containerdConfig, settings)
	m.put("/usr/bin/containerd", "1.6.20")
	m.put("/usr/bin/dpkg-query", fmt.Sprintf(" %s %x", containerdConfig, md5.Sum([]byte(debianConfig))))
	m.SetService(containerdUnit, host.ServiceStatus{Exists: true, Active: true, Enabled: true})
	m.HandleService(containerdUnit, func(a host.ServiceAction) error {
		if a == host.RestartService {
			settings = m.text(containerdConfig)
		}
		return nil
	})
	m.task.Runtime, m.task.Host = oldRuntime{read: &settings}, withPath{m}
	return m
}

// withPath finds programs in /usr/bin.
type withPath struct{ *machine }

func (m withPath) Probe(ctx context.Context, argv ...string) ([]byte, error) {
	if !strings.HasPrefix(argv[0], "/") {
		argv = []string{"/usr/bin/" + argv[0]}
	}
	return m.machine.Probe(ctx, argv...)
}

func wantRefusal(t *testing.T, m *machine, parts ...string) {
	t.Helper()
	fault, is := errors.AsType[*faults.Fault](m.prepare())
	if !is || fault.Code() != faults.CodePreflight || m.changes > 0 {
		t.Fatalf("want a refusal without changes, got %v after %d", fault, m.changes)
	}
	for _, part := range parts {
		if text := fault.Error() + "\n" + strings.Join(fault.Fixes.Texts(), "\n"); !strings.Contains(text, part) {
			t.Errorf("no %q in:\n%s", part, text)
		}
	}
}

func TestPackagedRuntimeIsConfigured(t *testing.T) {
	m := withDebiansContainerd(t, debianConfig)
	m.task.RegistryMirror = "https://registry.example.com"
	m.mustPrepare()
	status, _ := m.task.Runtime.Status(t.Context())
	if status.ConfiguredDriver != "systemd" || status.CNIDirs != cniDir || m.text(packagedBackup) != debianConfig || m.text(mirrorConfig) == "" {
		t.Errorf("the runtime has %+v, and the backup %q", status, m.text(packagedBackup))
	}
	before := m.changes
	if m.mustPrepare(); m.changes != before {
		t.Errorf("a second run made %d changes", m.changes-before)
	}
}

func TestEditedRuntimeIsRefused(t *testing.T) {
	wantRefusal(t, withDebiansContainerd(t, debianConfig+"# ours\n"), "SystemdCgroup = true", `bin_dir = "/opt/cni/bin"`)
}

func TestResolverOnLoopback(t *testing.T) {
	m := newMachine(t, apt)
	m.put("/etc/resolv.conf", "# local cache\r\nnameserver 10.0.0.1\r\nnameserver\t::1\r\n")
	wantRefusal(t, m, `/etc/resolv.conf has the line "nameserver ::1"`)
	m.SetService("systemd-resolved.service", host.ServiceStatus{Exists: true, Active: true})
	m.mustPrepare()
}

func TestProxyWithoutExceptions(t *testing.T) {
	m := newMachine(t, apt)
	m.task.Environ = []string{"https_proxy=http://user:secret@proxy:3128", "no_proxy=localhost"}
	m.task.Address = netip.MustParsePrefix("10.0.0.11/24")
	m.task.Cluster.ControlPlaneEndpoint = config.HostPort{Host: "api.example.com"}
	m.task.Cluster.Networking.PodSubnets = []netip.Prefix{netip.MustParsePrefix("10.244.0.0/16")}
	const line = "no_proxy=localhost,api.example.com,10.0.0.0/24,10.244.0.0/16"
	wantRefusal(t, m, line, "the proxy proxy:3128")
	m.task.Environ[1] = line
	m.mustPrepare()
}

func TestSwapServicesAreDisabled(t *testing.T) {
	m := newMachine(t, apt)
	m.SetService("dphys-swapfile.service", host.ServiceStatus{Exists: true, Enabled: true})
	if err := disableSwap(t.Context(), &m.task); err != nil || !slices.Contains(m.ran, "systemctl disable dphys-swapfile.service") {
		t.Errorf("%v after %q", err, m.ran)
	}
}

func TestSELinuxBoolean(t *testing.T) {
	for role, want := range map[Role]workflow.State{LoadBalancer: workflow.Missing, Worker: workflow.Done} {
		m := newMachine(t, "dnf")
		m.task.Role = role
		m.put("/sys/fs/selinux/booleans/"+connectAny, "1 1")
		m.put("/sys/fs/selinux/booleans/"+checkAny, "0 0")
		if got, err := selinuxPhase().Observe(t.Context(), &m.task); got != want || err != nil {
			t.Errorf("%s: state %d, %v", role, got, err)
		}
	}
}

func TestOpenings(t *testing.T) {
	c := &config.Cluster{ControlPlaneEndpoint: config.HostPort{Host: "10.0.0.100", Port: 8443}}
	c.LoadBalancer, c.Networking.PodSubnets = &config.LoadBalancer{}, []netip.Prefix{netip.MustParsePrefix("10.244.0.0/16")}
	for role, want := range map[Role]string{
		ControlPlane: "[6443/tcp 2379/tcp 2380/tcp 8443/tcp vrrp 10250/tcp 8472/udp 10.244.0.0/16]",
		Worker:       "[10250/tcp 8472/udp 10.244.0.0/16]",
		EtcdHost:     "[2379/tcp 2380/tcp]",
		LoadBalancer: "[8443/tcp vrrp]",
	} {
		task := Task{Host: hosttest.NewMemory(), Role: role, Cluster: c, Flannel: true}
		if diff := cmp.Diff(want, fmt.Sprint(task.openings(t.Context()))); diff != "" {
			t.Errorf("%s (-want +got):\n%s", role, diff)
		}
	}
}

func TestVRRPOpensForTheFamilyOfTheVirtualAddress(t *testing.T) {
	const global = "fd770000000000000000000000000015 02 40 00 80 eth0\n"
	const linkLocal = "fe800000000000000000000000000001 02 40 20 80 eth0\n"
	for name, c := range map[string]struct{ endpoint, addresses, ufw, want string }{
		"IPv4":        {"10.0.0.100", global, "", "[vrrp]"},
		"IPv6":        {"fd77::5", global, "", "[vrrp6]"},
		"Unknown":     {"", linkLocal + global, "IPV6=yes\n", "[vrrp vrrp6]"},
		"NoAddress":   {"api.example.com", linkLocal, "", "[vrrp]"},
		"UFWWithout6": {"", global, "IPV6=no\n", "[vrrp]"},
	} {
		m := newMachine(t, apt)
		m.task.Cluster.ControlPlaneEndpoint.Host = c.endpoint
		m.put("/proc/net/if_inet6", c.addresses)
		m.put("/etc/default/ufw", c.ufw)
		if got := fmt.Sprint(m.task.vrrp(t.Context())); got != c.want {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
}

func TestNetworkManagerLeavesThePodsOfAContainerAlone(t *testing.T) {
	m := newMachine(t, apt)
	m.mustPrepare() // a container cannot load the modules
	m.put("/etc/NetworkManager/conf.d/other.conf", "")
	m.put("/run/systemd/container", "lxc")
	m.mustPrepare()
	if text := m.text(state.NetworkManagerFile); !strings.Contains(text, "interface-name:veth*") {
		t.Errorf("the file is:\n%s", text)
	}
}
