// Package snapshot is the phase family of the archives that hold everything a cluster
// is: the database of etcd, and the files and the configuration without which that
// database is of no use on another machine.
//
// An archive begins with a line of JSON, the Head, for those who cannot decrypt the rest,
// and ends with a line that has the SHA-256 of everything before it. In between is a tar
// file, which age may have encrypted: first metadata.json, with the size and the SHA-256
// of each part, then the parts: etcd.db as etcdctl snapshot save writes it, the
// configuration of the cluster below cluster, files of the node below node, and their modes
// below attributes.
//
// Parts of it access the machine directly, without a port.
package snapshot

import (
	"archive/tar"
	"bufio"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"
	"regexp"
	"strconv"
	"time"

	"github.com/hactl/hactl/internal/certs/sealed"
	"github.com/hactl/hactl/internal/controlplane/roster"
	"github.com/hactl/hactl/internal/faults"
)

// The names of files in an archive.
const (
	metadataName = "metadata.json"
	databaseName = "etcd.db"
)

const (
	// format is the version of the format.
	format = 1
	// maxHead and maxMetadata are limits in bytes.
	maxHead, maxMetadata = 4 << 10, 1 << 20
	// maxFiles is the limit of all parts but the database together, in bytes.
	maxFiles = 64 << 20
	// sumSize is the length of the last line.
	sumSize = 2*sha256.Size + 1
)

// Head describes an archive.
type Head struct {
	Format    int  `json:"format"`
	Encrypted bool `json:"encrypted"`
	// ClusterID is etcd's, in hexadecimal.
	ClusterID string    `json:"clusterID"`
	Node      string    `json:"node"`
	Time      time.Time `json:"time"`
	// Revision is the last of the database, Keys the number of its keys.
	Revision          int64  `json:"revision"`
	Keys              int    `json:"keys"`
	EtcdVersion       string `json:"etcdVersion"`
	KubernetesVersion string `json:"kubernetesVersion,omitempty"`
	// WithoutQuorum says that its member may have been cut off, so that the data can be much older than Time.
	WithoutQuorum bool `json:"withoutQuorum,omitempty"`
	// Keyless says that hactl has saved it by default, and removes it in time. EncryptionKey is then the name of the key
	// that encrypted its Secrets, if one did.
	Keyless       bool   `json:"keyless,omitempty"`
	EncryptionKey string `json:"encryptionKey,omitempty"`
	// CACertHash tells a keyless snapshot from one of an earlier cluster on the same hosts, whose etcd had the same ID.
	CACertHash string `json:"caCertHash,omitempty"`
}

// Part is one file in an archive.
type Part struct {
	Name   string `json:"name"`
	Size   int64  `json:"size"`
	SHA256 string `json:"sha256"`
}

// metadata is the first file of the content.
type metadata struct {
	Head
	Parts []Part `json:"parts"`
}

var (
	clusterShape = regexp.MustCompile(`^[0-9a-f]{1,16}$`)
	sumShape     = regexp.MustCompile(`^[0-9a-f]{64}\n$`)
	pinShape     = regexp.MustCompile(`^(sha256:[0-9a-f]{64})?$`)
	versionShape = regexp.MustCompile(`^[0-9A-Za-z.+-]{0,64}$`)
)

// check refuses what must not be shown or compared.
func (h Head) check() error {
	switch {
	case h.Format != format:
		return fmt.Errorf("%w: its format is version %d, and this hactl reads version %d", sealed.ErrDamaged, h.Format, format)
	case !clusterShape.MatchString(h.ClusterID) || !roster.IsHost(h.Node) || !versionShape.MatchString(h.EtcdVersion) || !versionShape.MatchString(h.KubernetesVersion):
		return damaged("its first line is not valid")
	case !versionShape.MatchString(h.EncryptionKey), !pinShape.MatchString(h.CACertHash):
		return damaged("its first line is not valid")
	}
	return nil
}

// isPlain reports whether a text from outside can be shown as it is.
func isPlain(text string) bool { return strconv.Quote(text) == `"`+text+`"` }

// damaged returns an error that wraps sealed.ErrDamaged.
func damaged(why string, args ...any) error {
	err := fmt.Errorf(why, args...)
	if errors.Is(err, sealed.ErrDamaged) {
		return err
	}
	return fmt.Errorf("%w: %w", sealed.ErrDamaged, err)
}

// source is a part with its content.
type source struct {
	Part
	data io.Reader
}

// write writes an archive to w, encrypted unless lock is nil.
func write(w io.Writer, h Head, parts []source, lock *sealed.Lock) error {
	sum := sha256.New()
	err := pipelined(io.MultiWriter(w, sum), func(out io.Writer) error {
		if err := json.NewEncoder(out).Encode(h); err != nil {
			return err
		}
		if lock == nil {
			return writeContent(out, h, parts)
		}
		encrypted, err := sealed.Encrypt(out, *lock)
		if err != nil {
			return err
		}
		return errors.Join(writeContent(encrypted, h, parts), encrypted.Close())
	})
	if err == nil {
		_, err = fmt.Fprintf(w, "%x\n", sum.Sum(nil))
	}
	return err
}

func writeContent(w io.Writer, h Head, parts []source) error {
	m := metadata{Head: h}
	for _, p := range parts {
		m.Parts = append(m.Parts, p.Part)
	}
	data, err := json.MarshalIndent(m, "", "  ")
	if err != nil {
		return err
	}
	t := tar.NewWriter(w)
	for _, p := range append([]source{part(metadataName, data)}, parts...) {
		if err := t.WriteHeader(&tar.Header{Typeflag: tar.TypeReg, Name: p.Name, Size: p.Size, Mode: 0o600, ModTime: h.Time.Truncate(time.Second)}); err != nil {
			return err
		}
		if _, err := io.Copy(t, p.data); err != nil {
			return fmt.Errorf("%s: %w", p.Name, err)
		}
	}
	return t.Close()
}

// archive is an open archive.
type archive struct {
	Head
	file io.ReaderAt
	// The content begins at from and ends at to.
	from, to int64
	sum      string
}

// open reads the description of the archive in a file of this size. The error wraps
// sealed.ErrDamaged.
func open(file io.ReaderAt, size int64) (*archive, error) {
	a := &archive{file: file, to: size - sumSize}
	line, err := bufio.NewReaderSize(io.NewSectionReader(file, 0, size), maxHead).ReadSlice('\n')
	if err != nil || a.to < int64(len(line)) {
		return nil, damaged("it has no first line")
	}
	a.from = int64(len(line))
	if err := json.Unmarshal(line, &a.Head); err != nil {
		return nil, damaged("its first line is not valid")
	}
	sum := make([]byte, sumSize)
	if _, err := file.ReadAt(sum, a.to); err != nil && !errors.Is(err, io.EOF) {
		return nil, err
	}
	a.sum = string(sum)
	if !sumShape.MatchString(a.sum) {
		return nil, damaged("its end is missing")
	}
	return a, a.check()
}

// verify reads the whole archive, without a key.
func (a *archive) verify(ctx context.Context) error {
	sum := sha256.New()
	if _, err := io.Copy(metered(ctx, sum, "checked", a.to), io.NewSectionReader(a.file, 0, a.to)); err != nil {
		return err
	}
	if fmt.Sprintf("%x\n", sum.Sum(nil)) != a.sum {
		return damaged("its SHA-256 differs")
	}
	return nil
}

// read decrypts the content, calls visit for each part, and verifies all of it. What
// visit gets is proven only when read returns without an error.
func (a *archive) read(key sealed.Key, visit func(Part, io.Reader) error) ([]Part, error) {
	var in io.Reader = io.NewSectionReader(a.file, a.from, a.to-a.from)
	if !a.Encrypted && (key.Encrypted || len(key.Identities) > 0) {
		// Anyone who can write where the snapshots are could have made it.
		return nil, faults.CodeUnsafe.Fault("the snapshot is not encrypted, although a key to open it is given", nil,
			"if you saved it without encryption, leave out --passphrase-file and --identity", "if not, it was replaced: use another snapshot")
	}
	if a.Encrypted {
		var err error
		if in, err = sealed.Decrypt(in, key); err != nil {
			return nil, err
		}
	}
	t := tar.NewReader(in)
	m, err := readMetadata(t)
	if err != nil {
		return nil, err
	}
	if m.Head != a.Head {
		return nil, damaged("%s and its first line differ", metadataName)
	}
	for _, p := range m.Parts {
		if err := a.readPart(t, p, visit); err != nil {
			return nil, err
		}
	}
	if _, err := t.Next(); !errors.Is(err, io.EOF) {
		return nil, damaged("it has more files than %s lists", metadataName)
	}
	if _, err := io.Copy(io.Discard, in); err != nil { // only the end proves that nothing is missing
		return nil, damaged("%w", err)
	}
	return m.Parts, nil
}

func readMetadata(t *tar.Reader) (m metadata, err error) {
	h, err := t.Next()
	if err != nil {
		return m, damaged("%w", err)
	}
	if h.Name != metadataName || h.Size > maxMetadata {
		return m, damaged("it does not begin with %s", metadataName)
	}
	if err := json.NewDecoder(t).Decode(&m); err != nil {
		return m, damaged("%s: %w", metadataName, err)
	}
	seen := map[string]bool{}
	for _, p := range m.Parts {
		if !fs.ValidPath(p.Name) || path.Dir(p.Name) == "." && p.Name != databaseName || !isPlain(p.Name) || seen[p.Name] {
			return m, damaged("%q cannot be the name of a part", p.Name)
		}
		seen[p.Name] = true
	}
	if !seen[databaseName] {
		return m, damaged("it has no %s", databaseName)
	}
	return m, nil
}

func (a *archive) readPart(t *tar.Reader, p Part, visit func(Part, io.Reader) error) error {
	h, err := t.Next()
	if err != nil {
		return damaged("%w", err)
	}
	// A sparse file can have any size. None of ours is larger than the archive.
	if h.Typeflag != tar.TypeReg || h.Name != p.Name || h.Size != p.Size || p.Size > a.to-a.from {
		return damaged("%s is not as %s says", p.Name, metadataName)
	}
	sum := sha256.New()
	in := io.TeeReader(t, sum)
	if err := visit(p, in); err != nil {
		return fmt.Errorf("%s: %w", p.Name, err)
	}
	if _, err := io.Copy(io.Discard, in); err != nil {
		return damaged("%s: %w", p.Name, err)
	}
	if fmt.Sprintf("%x", sum.Sum(nil)) != p.SHA256 {
		return damaged("the SHA-256 of %s differs", p.Name)
	}
	return nil
}
