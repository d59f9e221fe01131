package snapshot

import (
	"bytes"
	"errors"
	"io"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/certs/sealed"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/workflow"
)

func TestCopyOfAPlainArchiveIsEncrypted(t *testing.T) {
	const passphrase = "a long passphrase"
	want := map[string]string{databaseName: strings.Repeat("data", 700), "node/empty": "", "node/" + strings.Repeat("long", 40): "the key"}
	var parts []source
	for name, content := range want {
		parts = append(parts, part(name, []byte(content)))
	}
	var plain bytes.Buffer
	check(t, write(&plain, head, parts, nil))
	h := host.NewMemory()
	copyOf := func(content []byte, to string) (*Copy, error) {
		check(t, h.WriteFile(t.Context(), "/from", content, 0o600))
		task := &Copy{Host: h, From: "/from", To: to}
		task.Lock = func() (*sealed.Lock, error) { return &sealed.Lock{Passphrase: passphrase, Work: 10}, nil }
		return task, workflow.Run(t.Context(), []workflow.Phase[Copy]{CopyPhase()}, task, workflow.Options{})
	}

	task, err := copyOf(plain.Bytes(), "/sealed")
	check(t, err)
	data, err := h.ReadFile(t.Context(), "/sealed")
	check(t, err)
	if bytes.Contains(data, []byte("the key")) || !task.Stored.Encrypted || task.Stored.Size != int64(len(data)) {
		t.Errorf("the copy of %d bytes is readable, or is not %+v", len(data), task.Stored)
	}
	a, err := open(bytes.NewReader(data), int64(len(data)))
	check(t, err)
	check(t, a.verify(t.Context()))
	got := map[string]string{}
	_, err = a.read(sealed.Key{Passphrase: func() (config.Secret, error) { return passphrase, nil }}, func(p Part, in io.Reader) error {
		content, err := io.ReadAll(in)
		got[p.Name] = string(content)
		return err
	})
	check(t, err)
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("parts (-want +got):\n%s", diff)
	}

	_, err = copyOf(data, "/again")
	check(t, err)
	if again, _ := h.ReadFile(t.Context(), "/again"); !bytes.Equal(data, again) {
		t.Error("the copy of an encrypted archive differs")
	}
	if _, err := copyOf(bytes.Replace(plain.Bytes(), []byte("the key"), []byte("the KEY"), 1), "/damaged"); !errors.Is(err, sealed.ErrDamaged) {
		t.Errorf("a damaged archive gives %v", err)
	}
}
