//go:build linux && e2e

package e2e

import (
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/e2e/nodes"
)

// withoutTimeMatch is iptables on a kernel that lacks the match "time", like those of
// RHEL 8 and 9. It kills its caller once the last rule of a drain is in place.
const withoutTimeMatch = `#!/bin/sh
case "$*" in *"-m time"*) exit 1;; esac
/usr/sbin/iptables "$@" || exit
case "$*" in *PSH*) /usr/sbin/iptables -w -S HACTL-RESTART >/root/rules; kill -KILL $PPID;; esac
`

// TestOtherHosts covers what hactl does differently on hosts unlike those of the lab.
func TestOtherHosts(t *testing.T) {
	t.Parallel()
	lab := start(t, nodes.Options{Name: "hosts", ControlPlanes: 2, LoadBalancers: 1})
	cp, lb := lab.Node("cp-1"), lab.Node("lb-1")
	write := func(n *nodes.Node, file, text string) {
		if err := n.WriteFile(t.Context(), file, []byte(text), 0o755); err != nil {
			t.Error(err)
		}
	}
	t.Run("BalancerFiles", func(t *testing.T) {
		must(t, lb, "mkdir", "/root/old")
		write(lb, "/root/old/haproxy", "#!/bin/sh\necho HA-Proxy version 1.8.27\n")
		must(t, lb, "sh", "-ec", `flags="--server $0:6443 --endpoint [fd00::100]:8443"; set -f; cd /root
			hactl lb render nginx $flags >file; grep -F '[::]:8443' file; nginx -t -c /root/file
			hactl lb render haproxy $flags >file; grep :::8443 file; grep strict-limits file; haproxy -c -f file
			PATH=/root/old:$PATH hactl lb render haproxy $flags >file; grep /dev/log file; haproxy -c -f file`,
			cp.Address().String())
	})
	t.Run("DrainWithoutTimeMatch", func(t *testing.T) {
		cluster := "apiVersion: kubeadm.k8s.io/v1beta4\nkind: ClusterConfiguration\n" +
			"controlPlaneEndpoint: " + cp.Address().String() + ":6443\nnetworking: {podSubnet: " + podCIDR + "}\n"
		write(cp, initFile, cluster)
		oldCAs(t, cp)
		must(t, cp, "sed", "-i", `1s/^/\xef\xbb\xbf/; s/$/\r/`, pkiDir+"/ca.crt", pkiDir+"/ca.key") // as saved on Windows
		var r initResult
		result(t, mustHactl(t, cp, "init", "--config", initFile, "--upload-certs", "-o", "json").stdout, &r)
		network(t, lab)
		mustJoin(t, lab.Node("cp-2"), r)

		must(t, cp, "mkdir", "/root/rhel")
		write(cp, "/root/rhel/iptables", withoutTimeMatch)
		write(cp, initFile, cluster+"apiServer: {extraArgs: [{name: v, value: '1'}]}\n")
		o := run(t, cp, "sh", "-c", "PATH=/root/rhel:$PATH hactl apply --ignore-preflight-errors=all --config $0; cat /root/rules", initFile)
		if !strings.Contains(o.stdout, "-j REJECT") || !strings.Contains(o.stdout, "-j DROP") {
			t.Fatalf("the rules were not in place:\n%s%s", o.stdout, o.stderr)
		}
		eventually(t, time.Minute, "the timer removes the rules of the killed run, and itself", func() (bool, string) {
			left := must(t, cp, "sh", "-c", "iptables -w -S HACTL-RESTART; systemctl list-units --all --no-legend 'hactl-restart-*'")
			return strings.TrimSpace(left) == "-N HACTL-RESTART", left
		})
		kubectl(t, cp, "get", "--raw", "/readyz")
	})
}
