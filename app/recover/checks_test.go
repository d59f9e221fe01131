package recover

import (
	"testing"
	"time"

	"github.com/hactl/hactl/app/apptest"
	"github.com/hactl/hactl/internal/faults"
)

func (s *site) fillDisk() {
	const full = "Filesystem 1024-blocks Used Available Capacity Mounted on\n/dev/vda1 100 99 1 99% /var\n"
	s.Host.Handle("df", func([]string) ([]byte, error) { return []byte(full), nil })
}

func TestRehearsalRefusesWhatWouldFailTheRestore(t *testing.T) {
	var saved []byte
	apptest.Cluster(t, func(_ *testing.T, w *apptest.World) { saved = archive(w, "3.7.0", nil) })
	const swap = "Filename Type Size Used Priority\n/swapfile file 1024 0 -2\n"
	for name, c := range map[string]struct {
		change func(*site)
		says   string
	}{
		"FullDisk":  {change: (*site).fillDisk, says: "has not enough space"},
		"Swap":      {change: func(s *site) { s.File("/proc/swaps", swap, 0o444) }, says: "swap"},
		"ExpiredCA": {change: func(*site) { time.Sleep(11 * 365 * 24 * time.Hour) }, says: "expired"},
	} {
		inBubble(t, name, func(t *testing.T) {
			s := controlPlane(t)
			in := s.with(saved)
			c.change(s)
			s.checkRefused(s.rehearse, in, faults.CodeUnsafe, c.says)
		})
	}
}

func TestRehearsalOfARebuildRefusesAFullDisk(t *testing.T) {
	inBubble(t, "ControlPlane", func(t *testing.T) {
		s := controlPlane(t)
		in := s.with(nil)
		s.fillDisk()
		s.must(s.recover(Input{DryRun: true})) // the other members may come back
		rehearse := func(RestoreInput) error { return s.recover(Input{DryRun: true, Rehearsal: true}) }
		s.checkRefused(rehearse, in, faults.CodeUnsafe, "has not enough space")
	})
}

func TestRehearsalRefusesAnAPIServerThatCouldNotStartAgain(t *testing.T) {
	hosted := newHosted(t, "3.7.0")
	inBubble(t, "Expired", func(t *testing.T) {
		s := controlPlane(t)
		time.Sleep(400 * 24 * time.Hour)
		s.checkRefused(s.rehearse, s.inPlace(hosted.saved), faults.CodeUnsafe, "certificates of the API server have expired")
	})
}
