package snapshot

import (
	"archive/tar"
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"unicode"

	"github.com/hactl/hactl/internal/certs/sealed"
	"github.com/hactl/hactl/internal/testing/fuzztest"
)

var head = Head{Format: format, ClusterID: "c1", Node: "cp-1"}

// forged returns an archive with any content, and the right sum at its end.
func forged(t testing.TB, h Head, m metadata, files ...*tar.Header) []byte {
	t.Helper()
	var out bytes.Buffer
	check(t, json.NewEncoder(&out).Encode(h))
	data, err := json.Marshal(m)
	check(t, err)
	w := tar.NewWriter(&out)
	check(t, w.WriteHeader(&tar.Header{Name: metadataName, Size: int64(len(data))}))
	_, err = w.Write(data)
	check(t, err)
	for _, f := range files {
		check(t, w.WriteHeader(f))
		_, err := io.CopyN(w, zeros{}, f.Size)
		check(t, err)
	}
	check(t, w.Close())
	return fmt.Appendf(out.Bytes(), "%x\n", sha256.Sum256(out.Bytes()))
}

type zeros struct{}

func (zeros) Read(p []byte) (int, error) { clear(p); return len(p), nil }

// empty is a part without content.
func empty(name string) Part { return part(name, nil).Part }

// readAll opens, verifies and reads an archive.
func readAll(data []byte) error {
	a, err := open(bytes.NewReader(data), int64(len(data)))
	if err == nil {
		err = a.verify(context.Background())
	}
	if err == nil {
		_, err = a.read(sealed.Key{}, func(_ Part, in io.Reader) error { _, err := io.Copy(io.Discard, in); return err })
	}
	return err
}

// TestHostileArchive: an archive that hactl did not write, or that was changed, is refused.
func TestHostileArchive(t *testing.T) {
	db, dbFile := empty(databaseName), &tar.Header{Name: databaseName}
	of := func(parts ...Part) metadata { return metadata{head, append([]Part{db}, parts...)} }
	good := forged(t, head, of(empty("node/a")), dbFile, &tar.Header{Name: "node/a"})
	check(t, readAll(good))
	with := func(change func(h *Head)) []byte {
		h := head
		change(&h)
		return forged(t, h, metadata{h, []Part{db}}, dbFile)
	}
	flipped := bytes.Clone(good)
	flipped[len(good)/2] ^= 1
	for name, c := range map[string]struct {
		data []byte
		says string
	}{
		"Empty":       {nil, "no first line"},
		"Foreign":     {bytes.Repeat([]byte("text\n"), 100), "first line is not valid"},
		"OneLine":     {bytes.Repeat([]byte("x"), 1<<20), "no first line"},
		"Truncated":   {good[:len(good)-100], "end is missing"},
		"Flipped":     {flipped, "SHA-256 differs"},
		"NewerFormat": {with(func(h *Head) { h.Format = 2 }), "version 2"},
		"Control":     {with(func(h *Head) { h.Node = "\x1b[2J" }), "first line is not valid"},
		"ControlID":   {with(func(h *Head) { h.ClusterID = "c1\n" }), "first line is not valid"},
		"OtherHead":   {forged(t, Head{Format: format, ClusterID: "c2", Node: "cp-1"}, of(), dbFile), "first line differ"},
		"Traversal":   {forged(t, head, of(empty("node/../../x")), dbFile, &tar.Header{Name: "node/../../x"}), "cannot be the name"},
		"Absolute":    {forged(t, head, of(empty("/etc/passwd")), dbFile, &tar.Header{Name: "/etc/passwd"}), "cannot be the name"},
		"Escape":      {forged(t, head, of(empty("node/\x1b[2J")), dbFile, &tar.Header{Name: "node/\x1b[2J"}), "cannot be the name"},
		"Twice":       {forged(t, head, of(empty("node/a"), empty("node/a")), dbFile, &tar.Header{Name: "node/a"}, &tar.Header{Name: "node/a"}), "cannot be the name"},
		"NoDatabase":  {forged(t, head, metadata{Head: head}), "has no etcd.db"},
		"Link":        {forged(t, head, of(empty("node/a")), dbFile, &tar.Header{Name: "node/a", Typeflag: tar.TypeSymlink, Linkname: "/etc/passwd"}), "not as metadata.json says"},
		"Unlisted":    {forged(t, head, of(), dbFile, &tar.Header{Name: "node/a"}), "more files"},
		"Missing":     {forged(t, head, of(empty("node/a")), dbFile), "EOF"},
		"Content":     {forged(t, head, of(Part{"node/a", 4, empty("").SHA256}), dbFile, &tar.Header{Name: "node/a", Size: 4}), "SHA-256 of node/a differs"},
		"Size":        {forged(t, head, of(Part{"node/a", 4, empty("").SHA256}), dbFile, &tar.Header{Name: "node/a"}), "not as metadata.json says"},
	} {
		t.Run(name, func(t *testing.T) {
			err := readAll(c.data)
			if !errors.Is(err, sealed.ErrDamaged) || !strings.Contains(err.Error(), c.says) {
				t.Errorf("got %v, want ErrDamaged with %q", err, c.says)
			}
			if err != nil && strings.ContainsFunc(err.Error(), unicode.IsControl) {
				t.Errorf("%q could change a terminal", err)
			}
		})
	}
}

// FuzzArchive looks for archives that make the reader fall or need much memory.
func FuzzArchive(f *testing.F) {
	f.Add(forged(f, head, metadata{head, []Part{empty(databaseName)}}, &tar.Header{Name: databaseName}))
	f.Add([]byte("{}\n"))
	f.Fuzz(func(t *testing.T, data []byte) {
		fuzztest.Within(t, func() {
			if err := readAll(data); err != nil && !errors.Is(err, sealed.ErrDamaged) {
				t.Errorf("%v is not ErrDamaged", err)
			}
		})
	})
}
