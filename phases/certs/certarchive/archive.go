package certarchive

import (
	"archive/tar"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/certs/sealed"
)

const (
	// manifestName is the first file of an archive.
	manifestName    = "hactl-certs.json"
	manifestVersion = 1
	// keyringVersion is the format of an archive that has keys for encryption at rest.
	keyringVersion = 2
)

// Bundle is a set of certificates that is carried from one node to another.
type Bundle struct {
	Layout Layout
	Files  Files
	// ExternalCA says that the exporting node lacks the key of at least one CA.
	ExternalCA bool
}

// manifest describes the files that follow it. Paths are those of the exporting
// node.
type manifest struct {
	Version         int       `json:"version"`
	CertificatesDir string    `json:"certificatesDir"`
	ExternalEtcd    *external `json:"externalEtcd,omitempty"`
	ExternalCA      bool      `json:"externalCA,omitempty"`
	// Etcd is set for credentials of an etcd cluster.
	Etcd Purpose `json:"etcd,omitempty"`
}

// external has the fields of config.ExternalEtcd that an archive carries.
type external struct {
	Endpoints, HTTPEndpoints []string `json:"-"`
	CAFile                   string   `json:"caFile,omitempty"`
	CertFile                 string   `json:"certFile,omitempty"`
	KeyFile                  string   `json:"keyFile,omitempty"`
}

func (b *Bundle) manifest() manifest {
	version := manifestVersion
	if slices.ContainsFunc(keyrings(), b.Files.has) {
		version = keyringVersion
	}
	return manifest{
		Version: version, CertificatesDir: b.Layout.Dir, ExternalEtcd: (*external)(b.Layout.external()),
		ExternalCA: b.ExternalCA, Etcd: b.Layout.purpose,
	}
}

// pathOf returns the path of the file that Secret kubeadm-certs stores under key.
func (l Layout) pathOf(key string) string {
	if name := l.at(key); name != "" {
		return l.Path(name)
	}
	return ""
}

func (m manifest) layout() (Layout, error) {
	paths := []string{m.CertificatesDir}
	c := &config.Cluster{CertificatesDir: m.CertificatesDir}
	c.Etcd.External = (*config.ExternalEtcd)(m.ExternalEtcd)
	if e := m.ExternalEtcd; e != nil {
		paths = append(paths, e.CAFile, e.CertFile, e.KeyFile)
	}
	for i, p := range paths {
		if (i == 0 || p != "") && (!path.IsAbs(p) || path.Clean(p) != p || p == "/") {
			return Layout{}, fmt.Errorf("%w: %q is not the path of a file", sealed.ErrDamaged, p)
		}
	}
	if m.Etcd != "" {
		if m.Etcd.issued() == nil {
			return Layout{}, fmt.Errorf("%w: its purpose %q is unknown to this version of hactl", sealed.ErrDamaged, m.Etcd)
		}
		return EtcdLayout(m.CertificatesDir, m.Etcd), nil
	}
	l := NewLayout(c)
	names := slices.Sorted(slices.Values(l.Names()))
	if len(slices.Compact(names)) < len(l.files) {
		return Layout{}, fmt.Errorf("%w: two of its files have the same name", sealed.ErrDamaged)
	}
	return l, nil
}

// Encode returns the bundle as a tar file that begins with a manifest, ready for
// seal. The same bundle gives the same bytes.
func (b *Bundle) Encode() ([]byte, error) {
	head, err := json.Marshal(b.manifest())
	if err != nil {
		return nil, err
	}
	var out bytes.Buffer
	w := tar.NewWriter(&out)
	add := func(name string, data []byte) error {
		h := &tar.Header{Typeflag: tar.TypeReg, Name: name, Size: int64(len(data)), Mode: 0o600, ModTime: time.Unix(0, 0), Format: tar.FormatPAX}
		if err := w.WriteHeader(h); err != nil {
			return err
		}
		_, err := w.Write(data)
		return err
	}
	if err := add(manifestName, head); err != nil {
		return nil, fmt.Errorf("write the archive: %w", err)
	}
	for _, name := range b.Files.names() {
		if err := add(name, b.Files[name].Data); err != nil {
			return nil, fmt.Errorf("write the archive: %s: %w", name, err)
		}
	}
	if err := w.Close(); err != nil {
		return nil, fmt.Errorf("write the archive: %w", err)
	}
	return out.Bytes(), nil
}

// decode reads what Encode wrote. It accepts regular files only, each once, none
// larger than 256 KiB, and none whose name leads out of its directory. Files
// that are not part of the layout must be below "outside". Any other archive
// gives an error that wraps ErrDamaged.
func decode(data []byte) (*Bundle, error) {
	if len(data) > maxTotal {
		return nil, fmt.Errorf("%w: it holds more than %d bytes", sealed.ErrDamaged, maxTotal)
	}
	r := tar.NewReader(bytes.NewReader(data))
	name, head, err := nextFile(r)
	if err != nil {
		return nil, damaged(err)
	}
	if name != manifestName {
		return nil, fmt.Errorf("%w: it begins with %q, not with %s", sealed.ErrDamaged, name, manifestName)
	}
	b, err := newBundle(head)
	if err != nil {
		return nil, err
	}
	for {
		name, content, err := nextFile(r)
		if errors.Is(err, io.EOF) {
			return b, nil
		}
		if err != nil {
			return nil, damaged(err)
		}
		switch {
		case b.Files.has(name):
			return nil, fmt.Errorf("%w: it holds %q twice", sealed.ErrDamaged, name)
		case len(b.Files) >= maxFiles:
			return nil, fmt.Errorf("%w: it holds more than %d files", sealed.ErrDamaged, maxFiles)
		case b.Layout.isKeyring(name):
		case !b.Layout.contains(name) && (b.Layout.purpose != "" || !strings.HasPrefix(name, outside+"/")):
			return nil, fmt.Errorf("%w: it holds %q, which is not a shared file", sealed.ErrDamaged, name)
		}
		b.Files[name] = Content{Data: content}
	}
}

func newBundle(head []byte) (*Bundle, error) {
	var m manifest
	d := json.NewDecoder(bytes.NewReader(head))
	d.DisallowUnknownFields()
	if err := d.Decode(&m); err != nil {
		return nil, fmt.Errorf("%w: %s: %w", sealed.ErrDamaged, manifestName, err)
	}
	if m.Version != manifestVersion && m.Version != keyringVersion {
		return nil, fmt.Errorf("%w: its format is version %d, and this hactl reads up to version %d", sealed.ErrDamaged, m.Version, keyringVersion)
	}
	l, err := m.layout()
	return &Bundle{Layout: l, Files: Files{}, ExternalCA: m.ExternalCA}, err
}

// nextFile reads the next file. It returns io.EOF after the last one.
func nextFile(r *tar.Reader) (string, []byte, error) {
	h, err := r.Next()
	if err != nil {
		return "", nil, err
	}
	switch {
	case h.Typeflag != tar.TypeReg:
		return "", nil, fmt.Errorf("%q is not a regular file", h.Name)
	case !fs.ValidPath(h.Name) || h.Name == "." || strings.ContainsAny(h.Name, "\\\x00\n"):
		return "", nil, fmt.Errorf("%q leads out of the certificates directory", h.Name)
	case h.Size > maxFile:
		return "", nil, fmt.Errorf("%q has %d bytes, the limit is %d", h.Name, h.Size, maxFile)
	}
	data, err := io.ReadAll(io.LimitReader(r, maxFile+1))
	if errors.Is(err, io.EOF) {
		err = io.ErrUnexpectedEOF
	}
	return h.Name, data, err
}

func damaged(err error) error { return fmt.Errorf("%w: %w", sealed.ErrDamaged, err) }

// Paths lists the paths of the bundle's files on a node: those of the layout in
// its order, then the others.
func (b *Bundle) Paths() []string {
	var list []string
	for _, name := range b.Names() {
		list = append(list, b.Layout.Path(name))
	}
	return append(list, b.Extras()...)
}
