package prepare

import (
	"archive/tar"
	"crypto/sha256"
	"fmt"
	"slices"
	"testing"

	known "github.com/hactl/hactl/config/release"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/state"
)

// publishArchive gives the mirror a release with empty programs.
func (m *machine) publishArchive(r release) {
	var entries []tar.Header
	for _, name := range r.binaries {
		entries = append(entries, tar.Header{Name: "./bin/" + name, Mode: 0o755})
	}
	m.publish(r, archiveOf(m.t, entries...))
}

func (m *machine) remove(files ...string) {
	if err := m.Memory.RemoveAll(m.t.Context(), files...); err != nil {
		m.t.Fatal(err)
	}
}

func (m *machine) installed(name string) string {
	if i := slices.IndexFunc(m.task.Installed, func(s Software) bool { return s.Name == name }); i >= 0 {
		return m.task.Installed[i].Version
	}
	return ""
}

func TestEarlierDefault(t *testing.T) {
	const newer, earlier = "v2.3.9", "v2.4.3"
	usual := containerd(newer, "arm64")
	lack := func(m *machine) { m.remove("/mirror/"+usual.file, "/mirror/"+usual.sums) }
	for name, c := range map[string]struct {
		change func(*machine)
		want   string // "" for a failure
	}{
		"MirrorHasBoth": {func(*machine) {}, newer},
		"MirrorLacksIt": {lack, earlier},
		"ChecksumsLackIt": {func(m *machine) {
			for _, f := range m.task.Files() {
				if f.Name == usual.file {
					f = f.Alternatives()[1]
				}
				m.task.Checksums += fmt.Sprintf("%x  %s\n", sha256.Sum256([]byte(m.text("/mirror/"+f.Name))), f.Name)
			}
		}, earlier},
		"Damaged": {func(m *machine) { m.put("/mirror/"+usual.file, "damaged") }, ""},
		"Named": {func(m *machine) {
			lack(m)
			m.task.Versions = nodeinfo.Versions{nodeinfo.Containerd: newer}
		}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			m := newMachine(t, apt)
			m.publishArchive(containerd(earlier, "arm64"))
			c.change(m)
			if err := m.prepare(); (err == nil) != (c.want != "") || err == nil && m.installed(nodeinfo.Containerd) != c.want {
				t.Errorf("got %q and %v, want %q", m.installed(nodeinfo.Containerd), err, c.want)
			}
		})
	}
}

func TestLostContainerdNeverGoesBack(t *testing.T) {
	for name, c := range map[string]struct{ record, published, want string }{
		"Recorded":           {"v2.3.9\n", "v2.4.4", "v2.3.9"},
		"RecordedLater":      {"v2.4.3\n", "v2.4.3", "v2.4.3"},
		"BeforeRecords":      {"", "v2.4.4", "v2.4.4"},
		"WithTheOldMirror":   {"", "v2.4.3", "v2.4.3"},
		"WithoutItsOwnMinor": {"", "v2.3.8", ""},
		"WithADamagedRecord": {"v2", "v2.4.4", "v2.4.4"},
	} {
		t.Run(name, func(t *testing.T) {
			m := newMachine(t, apt)
			m.mustPrepare()
			if got := m.text(state.ContainerdVersionFile); got != "v2.3.9\n" {
				t.Errorf("the record is %q", got)
			}
			m.put(containerdDatabase, "data")
			if m.remove(state.ContainerdVersionFile); c.record != "" {
				m.put(state.ContainerdVersionFile, c.record)
			}
			m.publishArchive(containerd(c.published, "arm64"))
			programs := []string{binDir + "/containerd", binDir + "/containerd-shim-runc-v2", binDir + "/ctr"}
			m.remove(programs...)
			if err := m.task.Reinstall(t.Context(), programs[0]); (err == nil) != (c.want != "") {
				t.Errorf("the repair: %v", err)
			}
			m.remove(programs...)
			if err := m.prepare(); (err == nil) != (c.want != "") || err == nil && m.installed(nodeinfo.Containerd) != c.want {
				t.Errorf("got %q and %v, want %q", m.installed(nodeinfo.Containerd), err, c.want)
			}
		})
	}
}

func TestHelmGoesOnWithTheEarlierOne(t *testing.T) {
	const dir, earlier, newer = "/tools", "/tools/helm-v4.2.0/helm", "/tools/helm-v4.3.3/helm"
	m := newMachine(t, apt)
	r := m.task.helm("linux", dir)
	wants := func(want string) {
		t.Helper()
		if got, err := m.task.InstallHelm(t.Context(), "linux", dir); got != want || (err == nil) != (want != "") {
			t.Errorf("got %q and %v, want %q", got, err, want)
		}
	}
	wants("")
	m.publishArchive(*r.fallback)
	wants(earlier)
	m.remove("/mirror")
	wants(earlier)
	m.publishArchive(r)
	wants(newer)
}

func TestEtcdHostGetsTheNewestPatch(t *testing.T) {
	for published, want := range map[string]string{known.EtcdServer.Line("3.7").Newest: "v3.7.5", "3.7.3": "v3.7.0"} {
		m := newMachine(t, apt)
		m.task.Role = EtcdHost
		m.publishArchive(etcd(published, "arm64"))
		if m.mustPrepare(); m.installed("etcd") != want {
			t.Errorf("from a mirror with 3.7.0 and %s: %s, want %s", published, m.installed("etcd"), want)
		}
	}
}
