//go:build linux && e2e && soak

package e2e

import (
	"fmt"
	"testing"

	"github.com/hactl/hactl/e2e/build"
	"github.com/hactl/hactl/e2e/nodes"
)

// The jump hosts are the lab's load balancers, for which a stacked cluster has no other use.
const outerJumpHost, innerJumpHost = "lb-1", "lb-2"

// useJumpHosts makes the laptop log in through two jump hosts. Its firewall leaves it nothing
// but port 22 of the first one.
func (f *fleetLab) useJumpHosts(t *testing.T) {
	t.Helper()
	outer, inner := f.Node(outerJumpHost).Address(), f.Node(innerJumpHost).Address()
	f.put(t, ".ssh/config", fmt.Sprintf("Host * !%s !%s\n  ProxyJump root@%[1]s,root@%[2]s\n", outer, inner))
	const firewall = `apt-get -q update; apt-get -q install -y --no-install-recommends iptables
		iptables -A OUTPUT -d $0 -p tcp --dport 22 -j ACCEPT; iptables -A OUTPUT -j REJECT`
	must(t, f.laptop, "sh", "-ec", firewall, outer.String())
	if o := run(t, f.laptop, "ssh", "-oConnectTimeout=2", inner.String(), "true"); o.code == 0 {
		t.Fatal("the laptop does not need the jump hosts")
	}
}

// dropConnections ends all sessions on a jump host.
func (f *fleetLab) dropConnections(t *testing.T) {
	t.Helper()
	must(t, f.Node(outerJumpHost), "sh", "-ec", "systemctl reset-failed ssh; systemctl kill ssh; systemctl restart ssh")
}

const sudoPassword = "it's a secret"

// requireSudo replaces root's login on the hosts with that of the user admin, whom sudo asks
// for a password.
func (f *fleetLab) requireSudo(t *testing.T, names ...string) {
	t.Helper()
	deb, err := build.Sudo(t.Context(), build.Options{})
	if err != nil {
		t.Fatal(err)
	}
	const script = `dpkg -i /run/sudo.deb; useradd -m -s /bin/bash -G sudo admin; echo "admin:$0" | chpasswd
		mv /root/.ssh /home/admin; chown -R admin /home/admin`
	var hosts []*nodes.Node
	for _, name := range names {
		hosts = append(hosts, f.Node(name))
	}
	each(t, hosts, func(n *nodes.Node) error {
		if err := n.CopyTo(t.Context(), deb, "/run/sudo.deb", 0o600); err != nil {
			return err
		}
		_, err := n.Run(t.Context(), "sh", "-ec", script, sudoPassword)
		return err
	})
	for _, n := range hosts {
		recordCommands(t, n, "/home/admin")
	}
}

// refusedLogins gives three hosts a different problem each, and expects them in one error.
func (f *fleetLab) refusedLogins(t *testing.T) {
	must(t, f.laptop, "sh", "-ec", `cd /root/.ssh; cp known_hosts right
		sed -i "/^$0 /d; /^$1 /d" known_hosts; echo "$1 $(cat id_ed25519.pub)" >>known_hosts`,
		f.Node("cp-1").Address().String(), f.Node("cp-2").Address().String())
	defer must(t, f.laptop, "mv", "/root/.ssh/right", "/root/.ssh/known_hosts")
	const setPassword = `echo "admin:$0" | chpasswd`
	must(t, f.Node("cp-3"), "sh", "-c", setPassword, "another one")
	defer must(t, f.Node("cp-3"), "sh", "-c", setPassword, sudoPassword)
	f.leavesAlone(t, []string{"cp-1", "cp-2", "cp-3", "worker-1"}, func() {
		f.cluster(t, "apply --yes", 5,
			"cp-1: the SSH host key is not known", "--accept-new-host-keys",
			"cp-2: the SSH host key has changed", "ssh-keygen -R",
			"cp-3: cannot become root", "check the password")
	})
}
