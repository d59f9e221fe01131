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

// Each upload of 10 MB gets 0.25 MB/s, so that ten of them on four turns take 120 s.
func TestUploadsTakeTurnsAndSayHowLong(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var notices, progress, order []string
		f := &Fleet{options: Options{Notify: func(e Event) {
			switch {
			case e.Code == LongTransfer:
				notices = append(notices, e.Reason)
			case strings.HasPrefix(e.Reason, "sending") && !slices.Contains(order, e.Host):
				order = append(order, e.Host)
			case e.Host == "host-0":
				progress = append(progress, e.Reason)
			}
		}}}
		var sending sync.WaitGroup
		began := time.Now()
		for i := range 10 {
			h := &Host{fleet: f, Host: spec.Host{Name: fmt.Sprint("host-", i), Role: spec.Worker}}
			if i == 9 {
				h.Role = spec.ControlPlane
			}
			sending.Go(func() {
				upload := f.traffic.add(h, programName)
				defer upload.end()
				_ = upload.begin(t.Context(), 0, 10e6)
				for range 400 {
					time.Sleep(time.Second / 10)
					_, _ = upload.Write(make([]byte, 25_000))
				}
			})
			synctest.Wait()
		}
		sending.Wait()
		if took := time.Since(began); took != 120*time.Second || slices.Index(order, "host-9") > 7 {
			t.Errorf("it took %s, in the order %v", took, order)
		}
		if len(notices) != 1 || !strings.Contains(notices[0], "about 1m3") || !strings.Contains(notices[0], "To avoid it") {
			t.Errorf("want one notice of about 95 s: %q", notices)
		}
		if want := "sending hactl: 5.0 of 10.0 MB, 0.25 MB/s, 19s left"; !slices.Contains(progress, want) {
			t.Errorf("no %q in %q", want, progress)
		}
	})
}
