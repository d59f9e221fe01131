package spec

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"io/fs"
	"net/url"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/hactl/hactl/config/kubeadm/wire"
	"github.com/hactl/hactl/config/release"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/machine/firewall"
	"github.com/hactl/hactl/internal/nodeinfo"
)

func (l *loader) readSettings(w *wire.Hosts) {
	l.SSH, l.Software, l.Keepalived = w.SSH, w.Software, w.Keepalived
	l.OpenFirewall = w.OpenFirewall
	l.readPorts(w.Ports)
	if w.SSH.User != "" && !IsDestination(w.SSH.User) {
		l.problem("ssh.user", "", "%q is not a user name", w.SSH.User)
	}
	if w.SSH.ConfigFile != "" {
		l.readFile("ssh.configFile", w.SSH.ConfigFile)
		l.SSH.ConfigFile = l.local(w.SSH.ConfigFile)
	}
	if !isHostPath(path.Clean(w.Software.Mirror)) {
		l.checkURL("software.mirror", w.Software.Mirror)
	}
	l.checkURL("software.registryMirror", w.Software.RegistryMirror)
	l.readVersions(w.Software)
	l.HasMaxUnavailable = w.MaxUnavailable != nil
	l.MaxUnavailable = l.scale(intstr.ValueOrDefault(w.MaxUnavailable, intstr.FromString("10%")))
}

// scale returns the number of workers that maxUnavailable stands for.
func (l *loader) scale(v *intstr.IntOrString) int {
	n, err := intstr.GetScaledValueFromIntOrPercent(v, 100, false)
	switch {
	case err != nil || n < 1 || v.Type == intstr.String && n > 100:
		l.problem("maxUnavailable", "write a number such as 2, without quotes, or a share such as 10%",
			"%q is not a positive number or percentage", v)
	case v.Type == intstr.String:
		n = n * len(l.Present(Worker)) / 100
	}
	return max(n, 1)
}

func (l *loader) checkURL(at, value string) {
	u, err := url.Parse(value)
	switch {
	case value == "":
	case err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https":
		l.problem(at, "write one such as https://mirror.example.com", "is not a URL")
	case u.User != nil:
		l.problem(at, "put it into a settings file, and copy that to the hosts with files",
			"contains a login, which would be visible in the hosts' process lists")
	}
}

func (l *loader) readFiles(w *wire.Hosts) {
	l.Manifests = l.readManifests("manifests", w.ManifestEntries)
	if name := w.Software.ChecksumFile; name != "" {
		f := l.readFile("software.checksumFile", name)
		f.To = ChecksumPath
		l.Files = append(l.Files, f)
	}
	for i, entry := range limited(l, "files", w.Files) {
		at := fmt.Sprintf("files[%d]", i)
		f := l.readFile(at+".from", entry.From)
		f.To, f.Role, f.Mode = entry.To, l.role(at, entry.Role), l.mode(at+".mode", entry.Mode)
		f.hosts = l.readSelector(at+".selector", entry.Selector, f.addresses)
		switch {
		case !isHostPath(f.To):
			l.problem(at+".to", "write one such as /etc/kubernetes/audit.yaml, without commas or quotes",
				"%q is not the absolute path of a file", f.To)
		case slices.ContainsFunc(l.Files, func(other File) bool { return l.overlap(f, other) }):
			l.problem(at+".to", "remove one of the entries", "%s is written twice", f.To)
		}
		l.Files = append(l.Files, f)
	}
}

// limited returns at most MaxFiles entries, and reports more.
func limited[T any](l *loader, at string, list []T) []T {
	if len(list) > MaxFiles {
		l.problem(at, "", "has %d entries; the limit is %d", len(list), MaxFiles)
	}
	return list[:min(len(list), MaxFiles)]
}

func (l *loader) readPorts(ports []string) {
	for i, text := range limited(l, "ports", ports) {
		port, err := firewall.ParsePort(text)
		if err != nil {
			l.problem(fmt.Sprintf("ports[%d]", i), "", "%v", err)
		} else if !slices.Contains(l.Ports, port) {
			l.Ports = append(l.Ports, port)
		}
	}
}

func (l *loader) mode(at, text string) fs.FileMode {
	mode, err := strconv.ParseUint(text, 8, 32)
	if text != "" && (err != nil || mode > 0o777 || mode&0o400 == 0 || mode&0o002 != 0) {
		l.problem(at, `write one such as "0644"`, "%q is not a mode that lets root read, and keeps other users from writing", text)
	}
	return fs.FileMode(mode).Perm()
}

func (l *loader) readVersions(w wire.Software) {
	l.Versions = nodeinfo.Versions{}
	for _, v := range []struct{ field, name, version string }{
		{"containerd", nodeinfo.Containerd, w.Containerd}, {"runc", nodeinfo.Runc, w.Runc},
		{"cniPlugins", nodeinfo.CNIPlugins, w.CNIPlugins}, {"flannel", nodeinfo.Flannel, w.Flannel},
		{"kubeRouter", nodeinfo.KubeRouter, w.KubeRouter},
	} {
		if v.version == "" {
			continue
		}
		if err := l.Versions.Set(v.name, v.version); err != nil {
			l.problem("software."+v.field, "", "%v", err)
		}
	}
	if w.Etcd == "" {
		return
	}
	var err error
	if l.EtcdVersion, _, err = release.ParseEtcd(w.Etcd); err != nil {
		l.problem("software.etcd", "", "%v", err)
	}
}

// Perm returns the mode with which the file is written.
func (f File) Perm() fs.FileMode { return cmp.Or(f.Mode, 0o600) }

// overlap reports whether two entries write the same file on a host.
func (l *loader) overlap(a, b File) bool {
	if a.To != b.To {
		return false
	}
	if a.hosts == nil && b.hosts == nil {
		return a.isFor(b.Role) || b.isFor(a.Role)
	}
	return slices.ContainsFunc(l.Hosts, func(h Host) bool { return a.addresses(h) && b.addresses(h) })
}

// isHostPath leaves out commas and quotes, which flags with lists would interpret.
func isHostPath(p string) bool {
	return path.IsAbs(p) && p != "/" && p == path.Clean(p) &&
		!strings.ContainsAny(p, `,"`) && !strings.ContainsFunc(p, unicode.IsControl)
}

func (l *loader) readFile(at, name string) File {
	if l.imported {
		l.wanted = append(l.wanted, name)
		return File{From: name}
	}
	if l.opened == nil {
		l.opened = map[string]bool{}
	}
	l.opened[l.absolute(name)] = true
	content, err := textfile.ReadRaw(l.local(name), textfile.MaxSize)
	if err != nil {
		l.problem(at, "name a local file, relative to this one", "%v", err)
	}
	return File{From: name, Content: content, SHA256: fmt.Sprintf("%x", sha256.Sum256(content))}
}

func (l *loader) local(name string) string {
	if rest, inHome := strings.CutPrefix(name, "~/"); inHome {
		if home, err := os.UserHomeDir(); err == nil {
			return filepath.Join(home, rest)
		}
	}
	if filepath.IsAbs(name) {
		return name
	}
	return filepath.Join(l.dir, name)
}
