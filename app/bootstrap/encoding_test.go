package bootstrap_test

import (
	"bytes"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/hactl/hactl/app/apptest"
)

// The components cannot read a CA that was saved on Windows, so init converts it.
func TestInitConvertsCA(t *testing.T) {
	const cert, key = "/etc/kubernetes/pki/ca.crt", "/etc/kubernetes/pki/ca.key"
	synctest.Test(t, func(t *testing.T) {
		source, w := apptest.NewWorld(t), apptest.NewWorld(t)
		source.Must(apptest.Input())
		w.File(cert, "\ufeff"+strings.ReplaceAll(string(source.MustRead(cert)), "\n", "\r\n"), 0o644)
		w.File(key, "\xff\xfe"+strings.Join(strings.Split(string(source.MustRead(key)), ""), "\x00")+"\x00", 0o600)
		w.Must(apptest.Input())
		for _, file := range []string{cert, key} {
			if !bytes.Equal(w.MustRead(file), source.MustRead(file)) {
				t.Errorf("%s is not the plain form of the given file", file)
			}
		}
	})
}
