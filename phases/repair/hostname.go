package repair

import (
	"context"
	"fmt"
	"strings"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/node/kubeletconf"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/port/host"
)

// examineHostname finds that the host has been renamed, as cloud-init and DHCP do. From its next start
// on, the kubelet would use a name that its certificate does not allow.
func (t *Task) examineHostname(ctx context.Context, causes findings) *finding {
	hostname := strings.ToLower(t.Hostname)
	if !t.IsNode() || hostname == "" || hostname == t.Name || causes.explain(config.KubeletUnit) {
		return nil
	}
	unit, err := kubeletconf.ReadUnit(ctx, t.Host)
	next := unit.Command(ctx, t.Host)
	if _, named := next.Flag("hostname-override"); named || err != nil || !next.IsKubelet() {
		return nil
	}
	evidence := fmt.Sprintf("it is %s, but a kubelet that starts without --hostname-override needs %s",
		textfile.Foreign(hostname), textfile.Foreign(t.Name))
	f := t.found(nodeinfo.KindKernel, "the host name", nodeinfo.Changed, evidence).
		orElse("restore the host name, or give the kubelet the flag --hostname-override=" + textfile.Foreign(t.Name))
	if !t.exists(ctx, kubeletconf.FlagsFile) {
		return f
	}
	return f.with(nodeinfo.Write, func(ctx context.Context) error {
		flags := File{Path: kubeletconf.FlagsFile, Mode: 0o600, Readers: []string{config.KubeletUnit}}
		named := kubeletconf.WithNodeName(t.text(ctx, flags.Path), t.Name)
		return t.replace(ctx, flags, host.Content{Path: flags.Path, Data: []byte(named)})
	})
}
