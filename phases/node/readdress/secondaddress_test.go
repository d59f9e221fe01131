package readdress

import (
	"net/netip"
	"testing"
)

func TestLostSecondAddressIsDropped(t *testing.T) {
	held := []netip.Addr{netip.MustParseAddr("10.1.0.11"), netip.MustParseAddr("fd01::11")}
	for text, want := range map[string]string{
		`ARGS="--node-ip=10.1.0.11,fd00::11 --v=2"`: `ARGS="--node-ip=10.1.0.11 --v=2"`,
		`ARGS="--node-ip=10.1.0.11,fd01::11"`:       `ARGS="--node-ip=10.1.0.11,fd01::11"`,
		`ARGS="--node-ip=10.1.0.11"`:                `ARGS="--node-ip=10.1.0.11"`,
	} {
		if got := withoutLostSecond(text, held); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
