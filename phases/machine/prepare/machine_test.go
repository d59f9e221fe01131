package prepare

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os/exec"
	"path"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/hactl/hactl/config"
	known "github.com/hactl/hactl/config/release"
	"github.com/hactl/hactl/internal/port/cri"
	"github.com/hactl/hactl/internal/port/download"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/host/hosttest"
	"github.com/hactl/hactl/internal/workflow"
)

const apt = "apt-get"

// machine is a bare machine in memory, with swap, and a mirror in /mirror. A binary prints its
// own content; the system's tools change the files that the real ones would.
type machine struct {
	*hosttest.Memory
	t    *testing.T
	task Task

	mu       sync.Mutex
	changes  int
	failFrom int // the first change that fails; 0 for none
	failure  error
	ran      []string
}

func newMachine(t *testing.T, manager string) *machine {
	m := &machine{Memory: hosttest.NewMemory(), t: t}
	for _, tool := range []string{manager, "sysctl", "ss", "mount", "losetup", "modprobe"} {
		m.put("/usr/bin/"+tool, "")
	}
	m.put("/proc/self/status", "Uid:\t0\t0\t0\t0\n")
	m.put("/proc/swaps", "Filename Type\n/swapfile file\n")
	m.put(fstab, "/dev/sda1 / ext4 defaults 0 1\n#/old none swap sw\n/swapfile\tnone\tswap\tsw 0 0")
	m.put("/etc/ssl/certs/ca-certificates.crt", "")
	source, err := download.New("/mirror", m, nil)
	if err != nil {
		t.Fatal(err)
	}
	m.task = Task{
		Host: m, Runtime: unitRuntime{on: m}, Socket: cri.DefaultSocket, Role: ControlPlane, Arch: "arm64", Source: source,
		Cluster: &config.Cluster{Version: "v1.37.1", ImageRepository: config.DefaultImageRepository},
	}
	for _, r := range append(m.task.releases(), etcd("3.7.0-0", "arm64"), m.task.chosen(known.Kine, kine)) {
		content := "Kubernetes " + r.version
		if r.archive() {
			var entries []tar.Header
			for _, name := range append([]string{"extra"}, r.binaries...) {
				entries = append(entries, tar.Header{Name: "./bin/" + name, Mode: 0o755})
			}
			content = archiveOf(t, entries...)
		}
		m.publish(r, content)
	}
	return m
}

// archiveOf returns a compressed archive of headers without content.
func archiveOf(t *testing.T, entries ...tar.Header) string {
	var out bytes.Buffer
	compressed := gzip.NewWriter(&out)
	for _, entry := range entries {
		if err := tar.NewWriter(compressed).WriteHeader(&entry); err != nil {
			t.Fatal(err)
		}
	}
	if err := compressed.Close(); err != nil {
		t.Fatal(err)
	}
	return out.String()
}

func (m *machine) publish(r release, content string) {
	m.put("/mirror/"+r.file, content)
	m.put("/mirror/"+r.sums, fmt.Sprintf("%x\n", sha256.Sum256([]byte(content))))
}

func (m *machine) put(file, text string) {
	if err := m.Memory.WriteFile(m.t.Context(), file, []byte(text), 0o755); err != nil {
		m.t.Error(err)
	}
}

func (m *machine) text(file string) string { return m.task.text(m.t.Context(), file) }

func (m *machine) list(dir string) string {
	info, _ := m.Stat(m.t.Context(), dir)
	return strings.Join(info.Names, " ")
}

func (m *machine) prepare() error {
	m.task.Installed = nil
	return workflow.Run(m.t.Context(), Phases(), &m.task, workflow.Options{})
}

func (m *machine) mustPrepare() {
	m.t.Helper()
	if err := m.prepare(); err != nil {
		m.t.Fatal(err)
	}
}

// change counts a change, and makes it unless changes fail by now.
func (m *machine) change(do func() error) error {
	m.mu.Lock()
	m.changes++
	fails := m.failFrom > 0 && m.changes >= m.failFrom
	m.mu.Unlock()
	if fails {
		return m.failure
	}
	return do()
}

func (m *machine) WriteFile(ctx context.Context, file string, data []byte, mode fs.FileMode) error {
	return m.change(func() error {
		if path.Ext(file) == ".service" {
			m.SetService(path.Base(file), host.ServiceStatus{})
		}
		return m.Memory.WriteFile(ctx, file, data, mode)
	})
}

func (m *machine) Create(ctx context.Context, file string, mode fs.FileMode, write func(io.Writer) error) error {
	return m.change(func() error { return m.Memory.Create(ctx, file, mode, write) })
}

func (m *machine) Rename(ctx context.Context, from, to string) error {
	return m.change(func() error { return m.Memory.Rename(ctx, from, to) })
}

func (m *machine) RemoveAll(ctx context.Context, paths ...string) error {
	return m.change(func() error { return m.Memory.RemoveAll(ctx, paths...) })
}

func (m *machine) Probe(ctx context.Context, argv ...string) ([]byte, error) {
	out, err := m.ReadFile(ctx, argv[0])
	switch {
	case err != nil:
		return nil, exec.ErrNotFound
	case string(out) == "broken":
		return nil, errors.New("exec format error")
	}
	return out, nil
}

func (m *machine) Exec(_ context.Context, argv ...string) ([]byte, error) {
	return nil, m.change(func() error {
		m.ran = append(m.ran, strings.Join(argv, " "))
		switch last := argv[len(argv)-1]; {
		case strings.HasPrefix(last, "kernel-modules-extra-"):
			m.put("/lib/modules/"+strings.TrimPrefix(last, "kernel-modules-extra-")+"/modules.dep", "kernel/net/bridge/br_netfilter.ko.xz:\n")
		case last == "br_netfilter" && m.text("/lib/modules/"+m.text("/proc/sys/kernel/osrelease")+"/modules.dep") == coreModules:
			return errors.New("module br_netfilter not found")
		case last == "ip_set":
			return errors.New("module ip_set not found")
		case slices.Contains(argv, "install"):
			for _, name := range argv[slices.Index(argv, "install")+1:] {
				m.put("/usr/sbin/"+strings.NewReplacer("psmisc", "killall", "iputils-arping", "arping", "iputils", "arping").Replace(name), "")
			}
		case last == "overlay":
			m.put("/proc/filesystems", "nodev\toverlay\n")
		case last == "br_netfilter":
			m.put(bridgeSettings+"/bridge-nf-call-iptables", "0\n")
		case argv[1] == "-w":
			key, value, _ := strings.Cut(last, "=")
			m.put("/proc/sys/"+key, value+"\n")
		case argv[0] == "swapoff":
			m.put("/proc/swaps", "Filename Type\n")
		}
		return nil
	})
}

// unitRuntime answers while containerd's unit is active.
type unitRuntime struct {
	cri.Runtime
	on *machine
}

func (r unitRuntime) Status(ctx context.Context) (cri.Status, error) {
	if status, _ := r.on.Services().Status(ctx, containerdUnit); !status.Active {
		return cri.Status{}, &cri.SocketError{Socket: r.on.task.Socket, Reason: cri.ErrNoSocket}
	}
	if strings.Contains(r.on.text(containerdConfig), "disabled_plugins") {
		return cri.Status{}, &cri.SocketError{Socket: r.on.task.Socket, Reason: cri.ErrNoCRI}
	}
	return cri.Status{Runtime: cri.Condition{Met: true}}, nil
}
