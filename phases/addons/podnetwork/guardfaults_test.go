package podnetwork

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/hactl/hactl/internal/addons/vxlanguard"
)

// The port may carry SSH through the other tunnel, so a chain that stays locks the operator out.
func TestAFailedRemovalIsNamedAndRepeated(t *testing.T) {
	h := newNode(t)
	h.pass()
	h.addTunnel("site", "10.0.0.1")
	for range 2 {
		if !h.pass("KEEP="+string(vxlanguard.NodesChain)).Has(vxlanguard.NodesChain, vxlanguard.Stuck) {
			t.Errorf("status would not name the failure:\n%s", h.read("conflist.guard"))
		}
	}
	if h.pass().Has(vxlanguard.NodesChain, vxlanguard.Stuck) {
		t.Error("the record still has the failure")
	}
	h.wantDrops(false, tunneled("10.0.0.9", "10.0.0.1"))
}

func TestAChainGoesAfterTheTableCouldNotBeRead(t *testing.T) {
	h := newNode(t)
	h.pass()
	h.write("locked-once", "")
	h.pass(vxlanguard.SwitchVariable + "=false")
	h.pass(vxlanguard.SwitchVariable + "=false")
	h.wantDrops(false, tunneled("10.0.0.9", "10.0.0.1"))
}

func TestRulesComeBackAfterAReloadDuringAPass(t *testing.T) {
	h := newNode(t)
	h.pass("FLUSH_AFTER=" + string(vxlanguard.NodesChain))
	h.pass()
	h.wantDrops(true, tunneled("10.0.0.9", "10.0.0.1"))
}

// Each write resets the counters, by which a trial and the check go.
func TestRulesAtRestAreNotWritten(t *testing.T) {
	h := newNode(t)
	for range 3 {
		h.pass()
	}
	if h.pass("REFUSE="+string(vxlanguard.NodesChain)).Has(vxlanguard.NodesChain, vxlanguard.Failed) {
		t.Error("the script has written the chain again")
	}
}

// The second peer is behind NAT. A port that closed while it was missing would stay closed, also after a boot.
func TestATrialDoesNotEndWhileFlannelLacksPeers(t *testing.T) {
	const tried = vxlanguard.SendersVariable + "=" + vxlanguard.TriedNodes
	for name, damage := range map[string]func(h scriptHost){
		"DeviceDeleted": func(h scriptHost) {
			noError(t, os.RemoveAll(filepath.Join(h.dir, "net/flannel.1")))
			h.pass(tried)
		},
		"RoutesLost": func(h scriptHost) {
			h.write("route.flannel.1", "")
			h.pass(tried)
		},
		"HalfRestored": func(h scriptHost) { h.setPeers("flannel.1", "10.0.0.2") },
	} {
		t.Run(name, func(t *testing.T) {
			h := newNode(t)
			h.setPeers("flannel.1", "10.0.0.2", "10.0.1.3")
			h.write("arrived", "10.0.0.2\n")
			h.pass(tried)
			damage(h)
			h.pass(tried)
			h.addTunnel("flannel.1", "10.0.0.1")
			h.setPeers("flannel.1", "10.0.0.2", "10.0.1.3")
			if unheard := fmt.Sprint(h.pass(tried).Unheard); unheard != "[10.0.1.3]" {
				t.Errorf("the record waits for %s", unheard)
			}
			h.wantDrops(false, tunneled("10.0.0.254", "10.0.0.1"))
		})
	}
}

func TestAnOlderClusterOfOneNodeClosesThePort(t *testing.T) {
	const tried = vxlanguard.SendersVariable + "=" + vxlanguard.TriedNodes
	h := newNode(t)
	h.pass(tried)
	h.setPeers("flannel.1") // the silent node is removed
	h.pass(tried)
	h.pass(tried)
	h.wantDrops(true, tunneled("10.0.0.9", "10.0.0.1"))
}
