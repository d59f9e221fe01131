//go:build linux && e2e

package e2e

import (
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/e2e/nodes"
)

// slowServers pauses all API servers until HAProxy's quick check has taken them out. A request
// that arrives then must wait for them instead of failing.
func (h *highAvailability) slowServers(t *testing.T) {
	holder := h.holder(t)
	signal := func(name string) {
		each(t, h.hosts, func(n *nodes.Node) error {
			_, err := n.Run(t.Context(), "pkill", "-"+name, "-x", "kube-apiserver")
			return err
		})
	}
	log := func() string { return must(t, holder, "journalctl", "-u", "haproxy", "-o", "cat") }
	const allDown = "backend k8s-api-ready has no server available"
	eventually(t, time.Minute, "the API to answer at the virtual address", func() (bool, string) {
		o := hactl(t, holder, "lb", "check", h.endpoint)
		return o.code == 0, o.stdout + o.stderr
	})
	before := strings.Count(log(), allDown)
	signal("STOP")
	defer signal("CONT")
	eventually(t, 10*time.Second, "the quick check to fail everywhere", func() (bool, string) {
		text := log()
		return strings.Count(text, allDown) > before, text
	})
	resume := time.AfterFunc(time.Second, func() { signal("CONT") })
	defer resume.Stop()
	if o := run(t, holder, "curl", "-sSk", "--max-time", "60", "https://"+h.endpoint+"/version"); o.code != 0 {
		t.Errorf("HAProxy has not passed the request on: %s", o.stderr)
	}
}
