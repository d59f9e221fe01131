package units

import (
	"errors"
	"testing"

	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/host/hosttest"
)

func TestStartingAnUnmigratedUnitKeepsItsFile(t *testing.T) {
	const released = "[Service]\nExecStart=/usr/bin/hactl certs auto run\n" +
		"CapabilityBoundingSet=CAP_DAC_OVERRIDE CAP_CHOWN CAP_FOWNER CAP_KILL CAP_NET_ADMIN CAP_NET_RAW\n"
	ctx, h, file := t.Context(), hosttest.NewMemory(), Dir+certsService
	current := migrate(certsService, []byte(released), "/usr/bin/hactl")
	if string(current) == released {
		t.Fatal("the unit needs no migration")
	}
	for _, data := range [][]byte{[]byte(released), current} {
		if err := writeUnit(ctx, h, file, data); err != nil {
			t.Fatal(err)
		}
	}
	if got, _ := h.ReadFile(ctx, file); string(got) != released {
		t.Errorf("diff would report a manual change:\n%s", got)
	}
}

func TestTheReleasedTimerGetsAShortDelay(t *testing.T) {
	const released, want = "[Timer]\nOnCalendar=daily\nRandomizedDelaySec=12h\n", "[Timer]\nOnCalendar=daily\nRandomizedDelaySec=10min\n"
	ctx, h := t.Context(), hosttest.NewMemory()
	if err := errors.Join(h.Mkdir(ctx, Dir, 0o755), h.WriteFile(ctx, Dir+certsTimer, []byte(released), 0o644), Own{Trigger: certsTimer}.migrateTimer(ctx, h)); err != nil {
		t.Fatal(err)
	}
	if got, _ := h.ReadFile(ctx, Dir+certsTimer); string(got) != want || !equivalent([]byte(released), host.Content{Path: Dir + certsTimer, Data: got}) {
		t.Errorf("got:\n%s", got)
	}
}
