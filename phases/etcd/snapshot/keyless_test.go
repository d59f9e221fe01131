package snapshot

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/controlplane/atrest"
	"github.com/hactl/hactl/internal/port/host/hosttest"
)

func namesOf(list []Stored) string {
	var names []string
	for _, s := range list {
		names = append(names, s.Name)
	}
	return strings.Join(names, " ")
}

func TestRetention(t *testing.T) {
	now := time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)
	oldKey, newKey := atrest.NewKey(), atrest.NewKey()
	var list []Stored // a to e, a day apart; e has come from a removed host
	for i, name := range strings.Fields("a b c d e") {
		list = append(list, Stored{Name: name, Size: 10, Head: Head{Node: "cp-1", Time: now.AddDate(0, 0, -i), EncryptionKey: oldKey.Name()}})
	}
	list[0].EncryptionKey = newKey.Name()
	list[4].Node = "cp-9"
	for name, c := range map[string]struct {
		Retention
		surplus string
	}{
		"Enough":          {Retention{Keep: 5}, ""},
		"Inherited":       {Retention{Keep: 4}, "e"},
		"Count":           {Retention{Keep: 2}, "c d e"},
		"Proven":          {Retention{Keep: 2, Proven: "d"}, "b c e"},
		"Budget":          {Retention{Keep: 5, Budget: 35}, "d e"},
		"NeverTheLast":    {Retention{Keep: 5, Budget: 1}, "b c d e"},
		"RotatedCA":       {Retention{Keep: 5, Proven: "d", Rotated: now.Add(-36 * time.Hour)}, "d c e"},
		"NoneSinceThen":   {Retention{Keep: 5, Rotated: now.Add(time.Hour)}, ""},
		"RotatedKey":      {Retention{Keep: 5, Keyring: atrest.NewKeyring(newKey)}, "b c d e"},
		"KeyIsStillRead":  {Retention{Keep: 5, Keyring: atrest.NewKeyring(newKey, oldKey)}, ""},
		"KeyFileHasGone":  {Retention{Keep: 5, Keyring: atrest.NewKeyring()}, ""},
		"AnotherKeysFile": {Retention{Keep: 5, Keyring: atrest.NewKeyring(atrest.NewKey())}, ""},
	} {
		c.Node = "cp-1"
		if got := namesOf(c.Surplus(list)); got != c.surplus {
			t.Errorf("%s: %q go, want %q", name, got, c.surplus)
		}
	}
	for bytes, want := range map[int64]string{1: "e", 25: "c d e", 40: "b c d e", 41: ""} {
		if got := namesOf(Freeing(list, bytes)); got != want {
			t.Errorf("for %d bytes, %q go, want %q", bytes, got, want)
		}
	}
}

func TestReadDisks(t *testing.T) {
	const plain, luks, lvm, verity = "/dev/sda1", "/dev/mapper/safe", "/dev/mapper/vg-lv", "/dev/dm-2"
	for name, c := range map[string]struct {
		data, snapshots, scratch string
		exposes                  bool
	}{
		"Plain":           {plain, plain, plain, false},
		"OnlyData":        {luks, plain, plain, true},
		"ThroughLVM":      {lvm, plain, plain, true},
		"All":             {luks, lvm, luks, false},
		"PlainScratch":    {luks, luks, plain, true},
		"ScratchInMemory": {luks, luks, "tmpfs", false},
		"Verity":          {verity, plain, plain, false},
	} {
		h := hosttest.NewMemory()
		const block = "/sys/class/block/"
		for file, content := range map[string]string{
			block + "sda1/size": "1", block + "dm-0/dm/name": "safe\n", block + "dm-0/dm/uuid": "CRYPT-LUKS2-12ab-safe\n",
			block + "dm-1/dm/name": "vg-lv\n", block + "dm-1/dm/uuid": "LVM-12ab\n", block + "dm-1/slaves/dm-0/size": "1",
			block + "dm-2/dm/uuid": "CRYPT-VERITY-12ab-usr\n", "/data/db": "", Dir + "/file": "", "/var/tmp/file": "",
		} {
			if err := h.WriteFile(t.Context(), file, []byte(content), 0o644); err != nil {
				t.Fatal(err)
			}
		}
		h.Handle("df", func(argv []string) ([]byte, error) {
			source := map[string]string{"/data": c.data, Dir: c.snapshots, "/var/tmp": c.scratch}[argv[len(argv)-1]]
			return fmt.Appendf(nil, "%s 1000 100 900 10%% /\n", source), nil
		})
		if got := ReadDisks(t.Context(), h, []string{"/data"}); got.Exposes() != c.exposes {
			t.Errorf("%s: %+v", name, got)
		}
	}
}
