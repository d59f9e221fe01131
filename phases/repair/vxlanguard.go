package repair

import (
	"context"
	"net/netip"
	"strings"

	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/vxlanguard"
	"github.com/hactl/hactl/phases/port/host"
	"github.com/hactl/hactl/phases/port/wait"
	"github.com/hactl/hactl/phases/shared/report"
)

// examineGuard finds that flannel listens on a public address, although its start script meant to close the port there.
func (t *Task) examineGuard(ctx context.Context) *finding {
	if !t.exists(ctx, vxlanguard.RecordFile) {
		return nil
	}
	var exposed []string
	for _, family := range vxlanguard.Families() {
		public := t.publicAddresses(ctx, family)
		if len(public) == 0 {
			continue
		}
		rule, err := family.Read(ctx, host.AsMachine(t.Host))
		if err == nil && rule.Wanted && !rule.InForce() {
			exposed = append(exposed, public...)
		}
	}
	if len(exposed) == 0 {
		return nil
	}
	return t.found(nodeinfo.KindFirewall, "the rule that closes flannel's port on public addresses", nodeinfo.Missing,
		"unless a firewall drops 8472/udp, pods can be reached through "+report.Names(exposed, report.Most),
		"flannel adds the chain "+vxlanguard.Chain+" when it starts; a reload of the firewall can remove it").
		with(nodeinfo.Start, t.restoreGuard).
		orLook("see why flannel's start script has not added it", "crictl logs $(crictl ps -q --name flannel)")
}

// publicAddresses returns those on which flannel listens: none unless it has a device of that family.
func (t *Task) publicAddresses(ctx context.Context, family vxlanguard.Family) (public []string) {
	if !t.exists(ctx, "/sys/class/net/"+family.Device) {
		return nil
	}
	out, _ := t.Host.Probe(ctx, "ip", "-o", "address", "show") // without it, none is known
	for line := range strings.Lines(string(out)) {
		words := strings.Fields(line) // "2: eth0 inet 203.0.113.5/24 scope global eth0"
		if len(words) < 4 || words[1] == family.Device || words[1] == "cni0" {
			continue
		}
		text, _, _ := strings.Cut(words[3], "/")
		address, err := netip.ParseAddr(text)
		if err == nil && family.Has(address) && vxlanguard.IsPublic(address) {
			public = append(public, address.String())
		}
	}
	return public
}

// restoreGuard waits for the script's new record, without which the next examination could not tell.
func (t *Task) restoreGuard(ctx context.Context) error {
	if err := t.restartFlannel(ctx); err != nil {
		return err
	}
	return wait.For(ctx, kubeletLimit, wait.Condition{What: "flannel has set its rules", Check: func(ctx context.Context) (bool, string, error) {
		return t.text(ctx, vxlanguard.RecordFile) != "", "", nil
	}})
}
