package history

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/hactl/hactl/internal/testing/fuzztest"
)

// stored is the file for made("b", 1, "a").
const stored = `{"records":[{"clusterID":"b","replaces":["a"],"time":"2027-01-01T00:00:00Z"}]}`

func day(n int) time.Time { return time.Date(2027, 1, n, 0, 0, 0, 0, time.UTC) }

func made(id string, onDay int, replaces ...string) RecoveryRecord {
	return RecoveryRecord{ClusterID: id, Time: day(onDay), Replaces: replaces}
}

func FuzzDecode(f *testing.F) {
	for _, seed := range []string{stored, stored[:40], "\ufeff" + stored, "", "null", `{"records":[null]}`, `{"traces":true}`, strings.Repeat("[", 20000)} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		var h History
		fuzztest.Within(t, func() { h = Decode(data) })
		if h.Traces || h.Damaged != (len(h.Records) == 0) {
			t.Fatalf("%+v: want either records or damage", h)
		}
		encoded, err := Records(h.Records).Encode()
		if h.Damaged || err != nil { // Go reads some time zones that it does not write
			return
		}
		isSame := func(a, b RecoveryRecord) bool {
			return a.ClusterID == b.ClusterID && a.Time.Equal(b.Time) && slices.Equal(a.Replaces, b.Replaces)
		}
		if again := Decode(encoded); !slices.EqualFunc(h.Records, again.Records, isSame) {
			t.Errorf("%+v comes back as %+v", h, again)
		}
	})
}

func TestWith(t *testing.T) {
	elsewhere := made("b", 1, "a")
	elsewhere.Time = elsewhere.Time.In(time.FixedZone("", 3600))
	list := Records{made("b", 1, "a"), made("d", 4)}
	got := list.With(made("c", 2), elsewhere, made("b", 3), made("e", 4))
	if diff := cmp.Diff(Records{made("b", 1, "a"), made("c", 2), made("b", 3), made("d", 4), made("e", 4)}, got); diff != "" {
		t.Errorf("each once, the oldest first: -want +got\n%s", diff)
	}
	for n := 5; n <= 300; n++ {
		list = list.With(made("f", n))
	}
	if len(list) != mostRecords || !list[len(list)-1].Time.Equal(day(300)) {
		t.Errorf("%d records, until %s; want the latest %d", len(list), list[len(list)-1].Time, mostRecords)
	}
}

func TestLatestAndReplaced(t *testing.T) {
	list := Records{made("b", 1, "a"), made("b", 3, "a"), made("c", 4, "b")}
	if r := list.Latest("b"); r == nil || !r.Time.Equal(day(3)) || list.Latest("a") != nil {
		t.Errorf("the latest of b is %+v, and of a %+v", r, list.Latest("a"))
	}
	want := []time.Time{day(1), day(1), day(3), {}, {}}
	got := []time.Time{
		list.Replaced("a", time.Time{}), list.Replaced("a", day(1)), list.Replaced("a", day(2)), list.Replaced("a", day(4)),
		list.Replaced("c", time.Time{}),
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("-want +got\n%s", diff)
	}
}

func TestLineage(t *testing.T) {
	b, c := made("b", 1, "a"), made("c", 3, "b")
	for name, test := range map[string]struct {
		reason     string
		list, want Records
		id         string
	}{
		"Chain":        {"what b has replaced stays replaced", Records{b, c}, Records{b, c}, "c"},
		"NeverStarted": {"the member still has the ID a", Records{b}, nil, "a"},
		"NextFailed":   {"c has never started", Records{b, c}, Records{b}, "b"},
		"FirstTry":     {"f has never started", Records{b, made("f", 2, "b", "e"), c}, Records{b, c}, "c"},
		"KeptLater":    {"what b did after c is not c's past", Records{b, c, made("b", 4, "c")}, Records{b, c}, "c"},
	} {
		t.Run(name, func(t *testing.T) {
			if diff := cmp.Diff(test.want, test.list.Lineage(test.id)); diff != "" {
				t.Errorf("%s: -want +got\n%s", test.reason, diff)
			}
		})
	}
}

func TestCompleted(t *testing.T) {
	own := made("b", 2, "c", "", "b", "a", DefaultID, "c", "no ID")
	if diff := cmp.Diff(made("b", 2, "a", "c"), Completed(own, nil)); diff != "" {
		t.Errorf("only other clusters, each once: -want +got\n%s", diff)
	}
	want := made("b", 2, "a", "c", "d")
	want.Began, want.Saved = day(1), []string{"cp-2:/saved"}
	run := &Recovery{Began: day(1), Saved: []string{"cp-2:/saved"}, Replaces: []string{"d", "a", "b"}}
	if diff := cmp.Diff(want, Completed(own, run)); diff != "" {
		t.Errorf("as a step of hactl cluster: -want +got\n%s", diff)
	}
}
