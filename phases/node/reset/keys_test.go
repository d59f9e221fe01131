package reset

import (
	"path"
	"slices"
	"testing"

	"github.com/hactl/hactl/internal/controlplane/atrest"
)

func TestEncryptionKeysOutliveResets(t *testing.T) {
	const pki = "/etc/kubernetes/pki/"
	n := newNode(t).stacked()
	for _, cluster := range []string{"a", "b"} {
		n.files(pki+atrest.FileName, cluster+" key", pki+atrest.HistoryName, cluster+" history")
		task := n.task(n.host)
		if _, err := run(t.Context(), task, Phase()); err != nil {
			t.Fatal(err)
		}
		left, err := LeftAlone(t.Context(), task)
		if err != nil || !slices.ContainsFunc(left, func(l Left) bool { return l.What == atrest.SavedDir }) {
			t.Errorf("the copies are not named: %v, %v", left, err)
		}
		if _, err := n.host.Stat(t.Context(), pki+atrest.FileName); err == nil {
			t.Error("the next cluster would get the key")
		}
	}
	var saved []string
	dir, _ := n.host.Stat(t.Context(), atrest.SavedDir)
	for _, name := range dir.Names {
		data, _ := n.host.ReadFile(t.Context(), path.Join(atrest.SavedDir, name))
		saved = append(saved, string(data))
	}
	if slices.Sort(saved); !slices.Equal(saved, []string{"a history", "a key", "b history", "b key"}) {
		t.Errorf("saved %q", saved)
	}
}
