package vxlanguard_test

import (
	"testing"

	"github.com/hactl/hactl/internal/addons/vxlanguard"
)

func TestParseRoutes(t *testing.T) {
	for text, want := range map[string]vxlanguard.Routes{
		"": "", "none": vxlanguard.NoRoutes, "FD00:0::1,10.0.9.0/24,10.0.9.0/24": "10.0.9.0/24,fd00::1/128",
	} {
		if got, err := vxlanguard.ParseRoutes(text); got != want || err != nil {
			t.Errorf("%q: got %q, %v", text, got, err)
		}
	}
	bad := []string{"office", "10.0.9.1/24", "none,10.0.0.1", "10.0.0.1,", "fe80::1%eth0", "::ffff:10.0.0.1", "10.0.0.1 -j ACCEPT"}
	for _, text := range bad {
		if got, err := vxlanguard.ParseRoutes(text); err == nil {
			t.Errorf("%q is read as %q", text, got)
		}
	}
}
