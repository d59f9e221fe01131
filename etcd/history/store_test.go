package history

import (
	"context"
	"errors"
	"io/fs"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// memory is a Disk or a Store.
type memory struct {
	content           map[string]string
	readErr, writeErr error
}

func holding(t *testing.T, name string, list Records) *memory {
	t.Helper()
	if list == nil {
		return &memory{content: map[string]string{}}
	}
	data, err := list.Encode()
	if err != nil {
		t.Fatal(err)
	}
	return &memory{content: map[string]string{name: string(data)}}
}

func (m *memory) Read(_ context.Context, key string) ([]byte, bool, error) {
	if m.readErr != nil {
		return nil, false, m.readErr
	}
	value, found := m.content[key]
	return []byte(value), found, nil
}

func (m *memory) Write(_ context.Context, key string, value []byte) (int64, error) {
	if m.writeErr == nil {
		m.content[key] = string(value)
	}
	return 1, m.writeErr
}

func (m *memory) ReadHead(ctx context.Context, path string, most int) ([]byte, error) {
	data, found, err := m.Read(ctx, path)
	if err == nil && !found {
		err = fs.ErrNotExist
	}
	return data[:min(most, len(data))], err
}

func (m *memory) WriteFile(ctx context.Context, path string, data []byte, _ fs.FileMode) error {
	_, err := m.Write(ctx, path, data)
	return err
}

func TestRead(t *testing.T) {
	good, damaged := History{Records: Records{made("b", 1, "a")}}, History{Damaged: true}
	for name, c := range map[string]struct {
		reason, content string
		want            History
	}{
		"Good":       {"hactl has written it", stored, good},
		"CRLF":       {"JSON allows these line ends", strings.ReplaceAll(stored, ",", ",\r\n") + "\r\n", good},
		"LaterField": {"a later release may add fields", `{"more":1,` + stored[1:], good},
		"Flags":      {"only the reader finds damage and traces", `{"damaged":true,"traces":true,` + stored[1:], good},
		"BOM":        {"it is no JSON, and must not pass for a host without a past", "\ufeff" + stored, damaged},
		"Empty":      {"a crash may leave that", "", damaged},
		"Cut":        {"its end is missing", stored[:len(stored)-2], damaged},
		"NoRecords":  {"hactl writes no empty list", `{"records":[]}`, damaged},
		"WrongType":  {"what it replaces is lost", strings.Replace(stored, `["a"]`, `"a"`, 1), damaged},
		"NoTime":     {"it cannot be ordered", `{"records":[{"clusterID":"b"}]}`, damaged},
		"NoID":       {"an ID is hexadecimal", strings.Replace(stored, `"b"`, `"b\n"`, 1), damaged},
		"LongID":     {"an ID has 64 bits", strings.Replace(stored, `"b"`, `"11111111111111111"`, 1), damaged},
		"Huge":       {"only its head is read", strings.Repeat(" ", 2<<20) + stored, damaged},
	} {
		t.Run(name, func(t *testing.T) {
			got := Read(t.Context(), &memory{content: map[string]string{HistoryFile: c.content}})
			if diff := cmp.Diff(c.want, got); diff != "" {
				t.Errorf("%s: -want +got\n%s", c.reason, diff)
			}
		})
	}
	if h := Read(t.Context(), &memory{}); h.Damaged || h.Records != nil {
		t.Errorf("without a file: %+v", h)
	}
	if h := Read(t.Context(), &memory{readErr: fs.ErrPermission}); !h.Damaged {
		t.Errorf("a file that cannot be read: %+v", h)
	}
}

func TestAdd(t *testing.T) {
	disk := &memory{content: map[string]string{HistoryFile: "{damaged"}}
	if err := add(t.Context(), disk, made("b", 1, "a")); err != nil || disk.content[HistoryFile] != stored {
		t.Errorf("a damaged file has become %q, %v", disk.content, err)
	}
	err := add(t.Context(), disk, made("c", 2, "b"))
	if diff := cmp.Diff(Records{made("b", 1, "a"), made("c", 2, "b")}, Records(Read(t.Context(), disk).Records)); diff != "" || err != nil {
		t.Errorf("%v, -want +got\n%s", err, diff)
	}
	disk.writeErr = fs.ErrPermission
	if err := add(t.Context(), disk, made("d", 3)); !errors.Is(err, fs.ErrPermission) {
		t.Errorf("on a read-only disk: %v", err)
	}
}

func TestShare(t *testing.T) {
	b, c, failed := made("b", 1, "a"), made("c", 3, "b"), made("f", 2, "e")
	for name, test := range map[string]struct {
		reason                         string
		disk, etcd, wantDisk, wantEtcd Records
	}{
		"NoRecovery": {reason: "an empty list would count as damage"},
		"Recovered":  {"etcd gets it for later hosts", Records{c}, nil, Records{c}, Records{c}},
		"Joining":    {"it gets the whole chain", nil, Records{b, c}, Records{b, c}, Records{b, c}},
		"Restored":   {"the snapshot has the earlier record", Records{c}, Records{b}, Records{b, c}, Records{b, c}},
		"FailedTry":  {"it stays on its host", Records{failed}, Records{c}, Records{failed, c}, Records{c}},
		"OtherPast":  {"the host was in another cluster", Records{failed}, nil, Records{failed}, nil},
	} {
		t.Run(name, func(t *testing.T) {
			disk, etcd := holding(t, HistoryFile, test.disk), holding(t, Key, test.etcd)
			err := Share(t.Context(), disk, etcd, "c")
			diff := cmp.Diff(holding(t, HistoryFile, test.wantDisk).content, disk.content) +
				cmp.Diff(holding(t, Key, test.wantEtcd).content, etcd.content)
			if diff != "" || err != nil {
				t.Errorf("%s: %v, -want +got\n%s", test.reason, err, diff)
			}
			disk.writeErr, etcd.writeErr = fs.ErrPermission, fs.ErrPermission
			if err := Share(t.Context(), disk, etcd, "c"); err != nil {
				t.Errorf("a second run writes again: %v", err)
			}
		})
	}
}

func TestShareFails(t *testing.T) {
	broken := errors.New("broken")
	for name, damage := range map[string]func(disk, etcd *memory){
		"ReadEtcd":  func(_, etcd *memory) { etcd.readErr = broken },
		"WriteEtcd": func(_, etcd *memory) { etcd.writeErr = broken },
		"WriteDisk": func(disk, _ *memory) { disk.writeErr = broken },
	} {
		disk, etcd := holding(t, HistoryFile, Records{made("c", 2, "b")}), holding(t, Key, Records{made("b", 1, "a")})
		damage(disk, etcd)
		if err := Share(t.Context(), disk, etcd, "c"); !errors.Is(err, broken) || etcd.content[Key] != stored {
			t.Errorf("%s: %v, and etcd has %s", name, err, etcd.content[Key])
		}
	}
}

func TestReadRecovery(t *testing.T) {
	const whole = `{"kind":"going-back","began":"2027-01-01T00:00:00Z","lead":"cp-1"}`
	for content, want := range map[string]*Recovery{
		whole: {Kind: GoingBack, Began: day(1), Lead: "cp-1"},

		"":                                       nil,
		`{"kind":"going-back"}`:                  nil,
		`{"began":"2027-01-01T00:00:00Z"}`:       nil,
		strings.Replace(whole, `"cp-1"`, "1", 1): nil,
	} {
		got := ReadRecovery(t.Context(), &memory{content: map[string]string{RecoveryFile: content}})
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("%q: -want +got\n%s", content, diff)
		}
	}
}
