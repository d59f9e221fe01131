package cluster_test

import (
	"archive/tar"
	"compress/gzip"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"filippo.io/age"

	"github.com/hactl/hactl/app/cluster"
	"github.com/hactl/hactl/internal/nodeinfo"
)

func TestSupportNotesHostsThatFail(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		//lint:ignore SA1019 Most users have this kind of key.
		key, err := age.GenerateX25519Identity()
		noError(t, err)
		s.in.Recipients = []string{key.Recipient().String()}
		in, file := s.input(), filepath.Join(s.dir, "support")
		s.Machines["cp-1"].Support.Files = []nodeinfo.File{{Name: "etcd.log", Text: "no leader\x1b[2J\n"}}
		s.Machines["cp-2"].Off = true
		s.failOn("cp-3", "node support", errors.New("out of memory"))
		s.Machines["worker-1"].Support.Files = []nodeinfo.File{{Name: "../cp-1/etcd.log"}}
		r, err := cluster.Support(s.Context(), in, file)
		noError(t, err)
		s.unchanged()
		equal(t, "notes", 3, len(r.Notes))
		if _, err := cluster.Support(s.Context(), in, file); err == nil {
			t.Error("an archive was overwritten")
		}

		f, err := os.Open(file)
		noError(t, err)
		defer f.Close()
		plain, err := age.Decrypt(f, key)
		noError(t, err)
		unpacked, err := gzip.NewReader(plain)
		noError(t, err)
		got, archive := map[string]string{}, tar.NewReader(unpacked)
		for entry, err := archive.Next(); err != io.EOF; entry, err = archive.Next() {
			noError(t, err)
			text, _ := io.ReadAll(archive)
			got[entry.Name] = string(text)
		}
		equal(t, "the archive", map[string]string{
			"support/cp-1/etcd.log": "no leader?[2J\n", "support/NOTES.txt": strings.Join(r.Notes, "\n") + "\n",
		}, got)
	})
}
