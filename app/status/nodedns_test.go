package status

import (
	"fmt"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/phases/health"
)

func TestACollisionNeedsAttentionOnlyWithThePods(t *testing.T) {
	collision := nodeinfo.DNSCollision{What: "the budget selects them", Effect: "drains hang", Command: "kubectl patch"}
	for _, dns := range []nodeinfo.NodeDNS{{Installed: true}, {LeftOut: collision.String()}} {
		dns.Collisions = []nodeinfo.DNSCollision{collision}
		s := &health.Status{}
		addNodeDNS(s, &dns)
		said := fmt.Sprint(s.Findings, s.Advice.Texts())
		if (len(s.Findings) > 0) != dns.Installed || strings.Count(said, collision.Effect) != 1 || !strings.Contains(said, collision.Command) {
			t.Errorf("installed: %t: %s", dns.Installed, said)
		}
	}
}
