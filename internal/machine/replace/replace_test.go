package replace

import (
	"bytes"
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/state"
)

const pod = "/etc/kubernetes/manifests/own.yaml"

const months = 90 * 24 * time.Hour

// machine has a reader that fails with each content that begins with "bad".
type machine struct {
	host.Host
	t *testing.T
}

func (m machine) write(file, text string) {
	if err := m.WriteFile(context.Background(), file, []byte(text), 0o600); err != nil {
		m.t.Fatal(err)
	}
}

// reload calls during after it has written the new content, and is interrupted if that returns true.
func (m machine) reload(text string, during func() bool) error {
	ctx, cancel := context.WithCancel(m.t.Context())
	defer cancel()
	use := func(_ context.Context, files []host.Content) error {
		if files[0].Data == nil {
			return m.Remove(ctx, pod)
		}
		if m.write(pod, string(files[0].Data)); string(files[0].Data) == text && during() {
			cancel()
		}
		if strings.HasPrefix(string(files[0].Data), "bad") {
			return errors.New("it has exited")
		}
		return ctx.Err()
	}
	return Run(ctx, m, Change{Op: state.Reload, Files: []host.Content{{Path: pod, Data: []byte(text)}}, Use: use})
}

func never() bool  { return false }
func always() bool { return true }

func TestWhatComesBackAfterABadContent(t *testing.T) {
	copyPath := state.CopyPath(state.Reload, pod)
	for name, c := range map[string]struct {
		before func(machine)
		want   string // "" for no file
	}{
		"NoFile":           {func(machine) {}, ""},
		"File":             {func(m machine) { m.write(pod, "old") }, "old"},
		"Interrupted":      {func(m machine) { m.write(pod, "old"); _ = m.reload("bad", always) }, "old"},
		"InterruptedTwice": {func(m machine) { m.write(pod, "old"); _ = m.reload("a", always); _ = m.reload("b", always) }, "old"},
		"HoursLater":       {func(m machine) { m.write(pod, "old"); _ = m.reload("new", always); time.Sleep(23 * time.Hour) }, "old"},
		"MonthsLater":      {func(m machine) { m.write(pod, "old"); _ = m.reload("new", always); time.Sleep(months) }, "new"},
		"MonthsAfterFirst": {func(m machine) { _ = m.reload("new", always); time.Sleep(months) }, "new"},
		"MonthsAndMove": {func(m machine) {
			m.write(pod, "old")
			_ = m.reload("new", always)
			time.Sleep(months)
			_ = Translate(m.t.Context(), m, bytes.ToUpper)
			m.write(pod, "NEW")
		}, "NEW"},
		"ReleasedMonths": {func(m machine) { m.write(copyPath, "old"); m.write(pod, "new"); time.Sleep(months) }, "new"},
		"EditedSince":    {func(m machine) { _ = m.reload("new", always); m.write(pod, "edited") }, "edited"},
		"DamagedCopy":    {func(m machine) { m.write(pod, "old"); _ = m.reload("new", always); m.write(copyPath, "") }, "new"},
		"LaterRecord":    {func(m machine) { _ = m.reload("new", always); m.write(state.RecordFile(copyPath), `{"format": 2}`) }, "new"},
		"ReleasedCopy":   {func(m machine) { m.write(copyPath, "old"); m.write(pod, "bad") }, "old"},
		"ReleasedEmpty":  {func(m machine) { m.write(copyPath, ""); m.write(pod, "new") }, "new"},
		"ReleasedEdited": {func(m machine) { m.write(copyPath, "old"); time.Sleep(time.Minute); m.write(pod, "edited") }, "edited"},
	} {
		synctest.Test(t, func(t *testing.T) {
			m := machine{host.NewMemory(), t}
			c.before(m)
			err := m.reload("bad", never)
			got, _ := m.ReadFile(t.Context(), pod)
			if left := state.Unfinished(t.Context(), m, ""); err == nil || string(got) != c.want || len(left) > 0 {
				t.Errorf("%s: the file has %q, want %q; the error is %v, and %+v is left", name, got, c.want, err, left)
			}
		})
	}
}

func TestAnEditDuringTheRunStays(t *testing.T) {
	m := machine{host.NewMemory(), t}
	m.write(pod, "old")
	err := m.reload("bad", func() bool { m.write(pod, "edited"); return false })
	if got, _ := m.ReadFile(t.Context(), pod); err == nil || string(got) != "edited" {
		t.Errorf("the file has %q, and the error is %v", got, err)
	}
}

func TestACopyDoesNotExpireDuringARun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := machine{host.NewMemory(), t}
		m.write(pod, "old")
		_ = m.reload("bad", always)
		time.Sleep(24*time.Hour - time.Second)
		err := m.reload("bad", func() bool { time.Sleep(time.Minute); return false })
		if got, _ := m.ReadFile(t.Context(), pod); err == nil || string(got) != "old" {
			t.Errorf("the file has %q, and the error is %v", got, err)
		}
	})
}

// TestTheGoodCopyIsKeptAndNamed begins with a bad content whose run was interrupted.
func TestTheGoodCopyIsKeptAndNamed(t *testing.T) {
	for name, c := range map[string]struct {
		between func(machine)
		next    string
	}{
		"BadCorrection":       {func(m machine) { m.write(pod, "bad edit") }, "bad edit"},
		"BadCorrectionAndRun": {func(m machine) { m.write(pod, "bad edit") }, "bad 2"},
		"TwoBadCorrections":   {func(m machine) { m.write(pod, "bad edit"); _ = m.reload("bad 2", always); m.write(pod, "bad 3") }, "bad 4"},
		"SameMonthsLater":     {func(machine) { time.Sleep(months) }, "bad"},
		"OtherMonthsLater":    {func(machine) { time.Sleep(months) }, "bad 2"},
		"DamagedRecord":       {func(m machine) { m.write(state.RecordFile(state.CopyPath(state.Reload, pod)), "{") }, "bad 2"},
	} {
		synctest.Test(t, func(t *testing.T) {
			m := machine{host.NewMemory(), t}
			m.write(pod, "good")
			_ = m.reload("bad", always)
			c.between(m)
			for attempt := range 2 {
				fixes := faults.FixesOf(m.reload(c.next, never)).Texts()
				isNamed := false
				for word := range strings.FieldsSeq(strings.Join(fixes, " ")) {
					content, _ := m.ReadFile(t.Context(), strings.TrimSuffix(word, ";"))
					isNamed = isNamed || string(content) == "good"
				}
				if !isNamed {
					t.Errorf("%s: attempt %d names no file with the good content: %q", name, attempt, fixes)
				}
			}
			if err := m.reload("good", never); err != nil || len(state.Unfinished(t.Context(), m, "")) > 0 {
				t.Errorf("%s: the good content does not end the replacement: %v", name, err)
			}
		})
	}
}
