//go:build linux && e2e && soak

package e2e

import (
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/e2e/build"
	"github.com/hactl/hactl/e2e/internal/budget"
	"github.com/hactl/hactl/e2e/internal/options"
	"github.com/hactl/hactl/e2e/nodes"
)

// TestUbuntuLike meets what such a machine does by itself: it is installing when hactl arrives, it
// updates a library and restarts its users, and it configures its network again.
func TestUbuntuLike(t *testing.T) {
	c := startRow(t, options.Row{
		options.System: "ubuntu-like", options.Family: "ipv4", options.Width: "wider", options.Balancer: "control-planes", options.Check: "readyz",
		options.Firewall: "ufw", options.Store: "stacked", options.Proxy: "iptables", options.Profile: "default",
	})
	// The lock lasts until hactl has waited for it for 20 s. Its mark must still be there then.
	const holdLock = `import fcntl, os, time
lock = open("/var/lib/dpkg/lock-frontend", "w")
fcntl.lockf(lock, fcntl.LOCK_EX)
while not os.path.exists("/var/cache/hactl-packages.pending"): time.sleep(0.5)
time.sleep(20)
os.stat("/var/cache/hactl-packages.pending")
open("/root/was-awaited", "w")`
	for _, n := range c.planes {
		must(t, n, "systemd-run", "--quiet", "python3", "-c", holdLock)
	}
	c.create(t)
	onEach(t, c.planes, "test -e /root/was-awaited")

	survives := func(what, script string) {
		admin, err := c.planes[0].ReadFile(t.Context(), "/etc/kubernetes/admin.conf")
		fatalIf(t, err)
		clients, err := loadProfile().Start(t.Context(), admin, c.endpoint.String(), c.Dial)
		fatalIf(t, err)
		for _, n := range c.allButLaptop() {
			t.Log(must(t, n, "sh", "-ec", script))
		}
		c.holder(t, c.balancers)
		c.cluster(t, "check", 0)
		r := clients.Stop()
		t.Logf("%s: %s", what, r)
		// A restart of HAProxy cuts its connections, so single requests may fail.
		if r.Gap > budget.Time(10*time.Second) || len(r.Behind) > 0 || len(r.Failed)*10 > r.Requests {
			t.Errorf("%s: the API was lost", what)
		}
	}
	survives("an unattended update", `echo 'deb [trusted=yes] http://10.77.0.1/debian/updates ./' >>/etc/apt/sources.list
		before=$(systemctl show --value -p MainPID haproxy)
		apt-get -q update >/dev/null
		unattended-upgrade
		dpkg-query -W libssl3t64 | grep -F +lab1
		[ "$before" = 0 ] || [ "$(systemctl show --value -p MainPID haproxy)" != "$before" ]`)
	// netplan also asks udev to rename devices, and containers have no udev.
	onEach(t, c.allButLaptop(), "echo '#!/bin/sh' >/usr/local/bin/udevadm; chmod 755 /usr/local/bin/udevadm")
	survives("netplan apply", "netplan apply")
	c.cluster(t, "status", 0)
	c.cluster(t, "plan --exit-code", 0, "Nothing to do.")
}

// TestSingleMachineScript runs the script of the workflow's job for the real download sites, as the
// user of each system, and with the lab's mirror instead of those sites.
func TestSingleMachineScript(t *testing.T) {
	for _, system := range []build.System{build.UbuntuLike, build.RHELLike} {
		t.Run(string(system), func(t *testing.T) {
			lab := start(t, nodes.Options{Name: "single-machine", Bare: true, System: system, ControlPlanes: 1})
			n := lab.Node("cp-1")
			fatalIf(t, n.CopyTo(t.Context(), "../.ci/single-machine", "/usr/local/bin/single-machine", 0o755))
			must(t, n, "systemctl", "start", "network-online.target")
			settings := append(lab.MirrorEnv(), "HACTL_IGNORE_PREFLIGHT_ERRORS="+lab.IgnoredChecks())
			t.Log(must(t, n, "runuser", "-u", system.User(), "--", "sh", "-c",
				"cd; sudo env "+strings.Join(settings, " ")+" /usr/local/bin/single-machine /usr/local/bin/hactl 2>&1"))
		})
	}
}
