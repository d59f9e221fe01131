package fleet

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hactl/hactl/app/cluster/spec"
)

// terminal is a fleet with what it has told the operator about uploads.
type terminal struct {
	*testing.T
	fleet             Fleet
	notices, progress []string
}

func withTerminal(t *testing.T, test func(*terminal)) {
	synctest.Test(t, func(t *testing.T) {
		term := &terminal{T: t}
		term.fleet.options.Notify = func(e Event) {
			if e.Code == LongTransfer {
				term.notices = append(term.notices, e.Reason)
			} else {
				term.progress = append(term.progress, e.Host+": "+e.Reason)
			}
		}
		test(term)
	})
}

// send uploads a file at 1 MB/s.
func (term *terminal) send(host, name string, megabytes int) {
	upload := term.fleet.traffic.add(&Host{fleet: &term.fleet, Host: spec.Host{Name: host}}, name)
	defer upload.end()
	if err := upload.begin(term.Context(), 0, int64(megabytes)*1e6); err != nil {
		term.Error(err)
	}
	piece := make([]byte, 100_000)
	for range megabytes * 10 {
		time.Sleep(time.Second / 10)
		_, _ = upload.Write(piece) // it only counts
	}
}

func TestOnlyALongUploadIsAnnounced(t *testing.T) {
	for _, c := range []struct {
		reason, name string
		megabytes    int
		want         string
	}{
		{"a few seconds need no advice", programName, 15, ""},
		{"hactl also comes in packages", programName, 60, "near the hosts, or install this version on them from a package."},
		{"images do not", "images.tar", 60, "near the hosts."},
	} {
		withTerminal(t, func(term *terminal) {
			term.send("cp-1", c.name, c.megabytes)
			if got := strings.Join(term.notices, "\n"); !strings.HasSuffix(got, c.want) || (got == "") != (c.want == "") {
				term.Errorf("%s: got %q, want %q at the end", c.reason, got, c.want)
			}
		})
	}
}

func TestPauseBetweenUploadsIsNoSlowLink(t *testing.T) {
	withTerminal(t, func(term *terminal) {
		term.send("cp-1", programName, 10)
		time.Sleep(time.Hour)
		term.send("cp-1", "images.tar", 10)
		if len(term.notices) > 0 {
			term.Errorf("each upload takes ten seconds, but: %q", term.notices)
		}
	})
}

// ssh takes the first megabytes at once, so an early rate would promise too much.
func TestFirstSecondsOfAnUploadShowNoRate(t *testing.T) {
	withTerminal(t, func(term *terminal) {
		term.send("cp-1", programName, 10)
		hasRate := func(line string) bool { return strings.Contains(line, "MB/s") }
		if first := slices.IndexFunc(term.progress, hasRate); first < 4 || !strings.Contains(term.progress[first], "1.00 MB/s") {
			term.Errorf("want 1.00 MB/s after four seconds: %q", term.progress)
		}
	})
}

func TestFifthHostSaysThatItWaits(t *testing.T) {
	withTerminal(t, func(term *terminal) {
		var sending sync.WaitGroup
		for i := 1; i <= 5; i++ {
			sending.Go(func() { term.send(fmt.Sprint("host-", i), programName, 1) })
			synctest.Wait()
		}
		sending.Wait()
		waiting := slices.DeleteFunc(term.progress, func(line string) bool { return !strings.Contains(line, "waiting") })
		if !slices.Equal(waiting, []string{"host-5: waiting to send hactl"}) {
			term.Errorf("got %q", waiting)
		}
	})
}
