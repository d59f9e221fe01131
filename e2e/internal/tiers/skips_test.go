package main

import (
	"fmt"
	"strings"
	"testing"
)

func TestRefuseSkips(t *testing.T) {
	cases := map[string]struct {
		reason, action, test string
		refused              bool
	}{
		"Passed":   {"it ran", "pass", "TestLocalMounts", false},
		"NoTests":  {"a package without tests is reported as skipped", "skip", "", false},
		"Expected": {"most machines have systemd", "skip", "TestLocalWithoutSystemd", false},
		"Subtest":  {"root must be able to mount", "skip", "TestLocalMounts/Local/Mounted", true},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			event := fmt.Sprintf(`{"Action":%q,"Package":"m/internal/port/host","Test":%q}`, c.action, c.test)
			if err := refuseSkips(strings.NewReader("{}\n" + event)); (err != nil) != c.refused {
				t.Errorf("%s: got %v", c.reason, err)
			}
		})
	}
}
