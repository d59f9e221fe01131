package spec

import (
	"strings"
	"testing"
)

func TestBadRoutesAreRefused(t *testing.T) {
	for settings, want := range map[string]string{
		"podNetwork: flannel\nrouteToPodsFrom: [10.0.9.1/24]": "routeToPodsFrom[0]: 10.0.9.1/24 could mean the range 10.0.9.0/24",
		"routeToPodsFrom: []": "routeToPodsFrom: is only for the flannel that hactl installs",
	} {
		_, err := load(strings.Replace(example(t, "stacked"), "podNetwork: flannel", settings, 1))
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}
