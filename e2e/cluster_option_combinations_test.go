//go:build linux && e2e && soak

package e2e

import (
	"fmt"
	"net/netip"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/e2e/build"
	"github.com/hactl/hactl/e2e/internal/laptop"
	"github.com/hactl/hactl/e2e/internal/options"
	"github.com/hactl/hactl/e2e/nodes"
)

// TestOptions creates each cluster of the table with the README's commands. HACTL_PART=1/3 takes the
// first third, and a subtest has the number of its row.
func TestOptions(t *testing.T) {
	rows, err := options.Rows()
	fatalIf(t, err)
	part, parts := 1, 1
	_, _ = fmt.Sscanf(os.Getenv("HACTL_PART"), "%d/%d", &part, &parts) // without it, all rows run
	var results []string
	for i, row := range rows {
		if i*parts/len(rows) != part-1 {
			continue
		}
		t.Run(fmt.Sprint(i+1), func(t *testing.T) {
			began := time.Now()
			t.Cleanup(func() {
				results = append(results, fmt.Sprintf("%2d  %-85s passed: %-5t %s", i+1, row, !t.Failed(), time.Since(began).Round(time.Second)))
			})
			c := startRow(t, row)
			c.create(t)
			c.loseHolder(t)
			c.rebootAll(t)
		})
	}
	t.Log("\n" + strings.Join(results, "\n"))
}

// rowLab is the cluster of one row.
type rowLab struct {
	*fleetLab
	row               options.Row
	planes, balancers []*nodes.Node
	endpoint          netip.AddrPort
}

// startRow boots the hosts, and writes their file.
func startRow(t *testing.T, row options.Row) *rowLab {
	o := nodes.Options{
		Name: "options", Bare: true, System: build.System(row[options.System]), ControlPlanes: 2, Workers: 1,
		Network: nodes.Network{Wide: row[options.Width] == "wider", IPv6: row[options.Family] != "ipv4"},
	}
	onPlanes := row[options.Balancer] == "control-planes"
	if row[options.Store] == "stacked" { // status fails for two members
		o.ControlPlanes = 3
	}
	if !onPlanes {
		o.LoadBalancers = 2
	}
	if row[options.Store] == "etcd-hosts" {
		o.EtcdHosts = 3
	}
	c := &rowLab{fleetLab: startFleet(t, o, "single"), row: row}
	c.flags = "--accept-new-host-keys"
	c.planes, c.balancers = c.withRole(nodes.ControlPlane), c.withRole(nodes.LoadBalancer)
	c.endpoint = netip.MustParseAddrPort(virtualEndpoint())
	if row[options.Family] == "ipv6" {
		c.endpoint = netip.MustParseAddrPort(withBalancerPort("fd77::5"))
	}
	if onPlanes {
		c.balancers = c.planes
	}
	onEach(t, c.allButLaptop(), "systemctl start network-online.target")
	c.chooseFirewall(t)
	c.writeFile(t)
	return c
}

func (c *rowLab) withRole(role nodes.Role) []*nodes.Node {
	return slices.DeleteFunc(c.allButLaptop(), func(n *nodes.Node) bool { return n.Role() != role })
}

func (c *rowLab) address(n *nodes.Node) netip.Addr {
	if c.endpoint.Addr().Is6() {
		return n.Address6()
	}
	return n.Address()
}

// chooseFirewall leaves only SSH open. The other systems come with their firewall on.
func (c *rowLab) chooseFirewall(t *testing.T) {
	switch system, firewall := build.System(c.row[options.System]), c.row[options.Firewall]; {
	case system == build.Debian && firewall == "ufw":
		onEach(t, c.allButLaptop(), "ufw allow 22/tcp; ufw --force enable", "ufw")
	case system == build.Debian && firewall == "firewalld":
		onEach(t, c.allButLaptop(), "until firewall-cmd --state; do sleep 1; done", "firewalld")
	case system == build.UbuntuLike && firewall == "none":
		onEach(t, c.allButLaptop(), "ufw disable")
	case system == build.RHELLike && firewall == "none":
		onEach(t, c.allButLaptop(), "systemctl disable --now firewalld")
	}
}

// probesOverTCP is a patch with which an API server may refuse anonymous requests.
const probesOverTCP = `spec:
  containers:
  - name: kube-apiserver
    startupProbe: {httpGet: null, tcpSocket: {host: 127.0.0.1, port: 6443}}
    livenessProbe: {httpGet: null, tcpSocket: {host: 127.0.0.1, port: 6443}}
    readinessProbe: {httpGet: null, tcpSocket: {host: 127.0.0.1, port: 6443}}
`

// writeFile begins with hactl cluster new, and edits its output as the manual says.
func (c *rowLab) writeFile(t *testing.T) {
	login, virtual := c.planes[0].System().User()+"@", c.endpoint.Addr().String()+"/24"
	if c.endpoint.Addr().Is6() {
		virtual = c.endpoint.Addr().String() + "/64"
	}
	args := []string{"cluster", "new", "--control-planes", fmt.Sprint(len(c.planes))}
	for _, n := range append(slices.Clone(c.planes), c.Node("worker-1")) {
		args = append(args, login+c.address(n).String())
	}
	onPlanes := c.row[options.Balancer] == "control-planes"
	if onPlanes {
		args = append(args, "--virtual-ip", virtual)
	} else {
		args = append(args, "--control-plane-endpoint", c.endpoint.String())
	}
	c.file = mustHactl(t, c.laptop, args...).stdout
	set := func(kind, line string) { c.edit(t, "kind: "+kind+"\n", "kind: "+kind+"\n"+line+"\n") }
	for role, hosts := range map[string][]*nodes.Node{"etcd": c.withRole(nodes.EtcdHost), "load-balancer": c.withRole(nodes.LoadBalancer)} {
		for _, n := range hosts {
			c.edit(t, "\n\n# The control planes save", fmt.Sprintf("\n- {name: %s, address: %q, role: %s, ssh: \"%s%[2]s\"}\n\n# The control planes save", n.Name(), c.address(n), role, login))
		}
	}
	if !onPlanes {
		set("Hosts", fmt.Sprintf("keepalived: {virtualIP: %q}", virtual))
	}
	var files []string
	switch tcp := c.row[options.Check] == "tcp"; {
	case tcp && onPlanes:
		c.edit(t, "loadBalancer: {", "loadBalancer: {check: tcp, ")
	case tcp: // load balancer hosts have no setting of their own
		set("ClusterConfiguration", `apiServer: {extraArgs: [{name: anonymous-auth, value: "false"}]}`)
		c.put(t, "probes.yaml", probesOverTCP)
		files = append(files, "{from: probes.yaml, to: /etc/hactl-patches/kube-apiserver.yaml, role: control-plane}")
		c.file += "---\n{apiVersion: kubeadm.k8s.io/v1beta4, kind: InitConfiguration, patches: {directory: /etc/hactl-patches}}\n"
	}
	if c.row[options.Family] == "dual" {
		c.edit(t, "{podSubnet: 10.244.0.0/16, serviceSubnet: 10.96.0.0/12}", `{podSubnet: "10.244.0.0/16,fd00:244::/56", serviceSubnet: "10.96.0.0/12,fd00:96::/112"}`)
		for _, n := range append(slices.Clone(c.planes), c.Node("worker-1")) {
			name := fmt.Sprintf("{name: %q, ", n.Name())
			c.edit(t, name, fmt.Sprintf(`%snodeRegistration: {kubeletExtraArgs: [{name: node-ip, value: "%s,%s"}]}, `, name, n.Address(), n.Address6()))
		}
	}
	if c.row[options.Store] == "postgres" {
		c.startPostgres(t)
		set("HighAvailability", strings.ReplaceAll(
			"datastore: {type: postgres, endpoint: db.example.com/kubernetes, user: hactl, passwordFile: DIR/password, caFile: DIR/ca.crt}", "DIR", databaseDir))
		for _, name := range []string{"password", "ca.crt"} {
			files = append(files, fmt.Sprintf("{from: %s, to: %s/%[1]s, role: control-plane}", name, databaseDir))
		}
	}
	if len(files) > 0 {
		set("Hosts", "files: ["+strings.Join(files, ", ")+"]")
	}
	set("HighAvailability", "profile: "+c.row[options.Profile])
	c.file = strings.Replace(c.file, "failover: fast\n", "", 1)
	set("HighAvailability", "failover: "+c.row[options.Failover])
	c.file += "---\n{apiVersion: kubeproxy.config.k8s.io/v1alpha1, kind: KubeProxyConfiguration, mode: " + c.row[options.Proxy] + "}\n"
	t.Log(laptop.Localize(c.Lab, c.file))
}

// startPostgres runs the database on the laptop, which is Debian and outlasts the reboots.
func (c *rowLab) startPostgres(t *testing.T) {
	databases, err := build.Databases(t.Context(), build.Options{Progress: os.Stderr})
	fatalIf(t, err)
	fatalIf(t, c.laptop.CopyTo(t.Context(), databases, "/root/databases.tar", 0o600))
	must(t, c.laptop, "sh", "-c", databaseScript+"\nsystemctl stop mariadb", "sh", databasePassword)
	c.put(t, "password", databasePassword+"\n")
	c.addName(t, c.planes, c.laptop.Address().String()+" db.example.com")
}

// addName adds a line to /etc/hosts, and to the template from which cloud-init writes that.
func (c *rowLab) addName(t *testing.T, hosts []*nodes.Node, line string) {
	onEach(t, hosts, "for file in /etc/hosts /etc/cloud/templates/hosts.debian.tmpl; do [ ! -e $file ] || echo '"+line+"' >>$file; done")
}

func (c *rowLab) create(t *testing.T) {
	c.change(t, "apply", "pods reach pods on other nodes")
	holder := c.holder(t, c.balancers)
	if route := must(t, holder, "ip", "route", "get", c.address(c.Node("worker-1")).String()); !strings.Contains(route, " src "+c.address(holder).String()+" ") {
		t.Errorf("%s does not send from its own address: %s", holder.Name(), route)
	}
	for _, balancer := range c.balancers {
		for _, plane := range c.planes {
			must(t, balancer, "grep", "-qF", netip.AddrPortFrom(c.address(plane), 6443).String(), "/etc/haproxy/haproxy.cfg")
		}
	}
}

// holder waits until exactly one of the hosts has the virtual address.
func (c *rowLab) holder(t *testing.T, hosts []*nodes.Node) *nodes.Node {
	var holders []*nodes.Node
	eventually(t, 20*time.Second, "one holder of the virtual address", func() (bool, string) {
		holders = slices.DeleteFunc(slices.Clone(hosts), func(n *nodes.Node) bool {
			return !strings.Contains(must(t, n, "ip", "-o", "address"), " "+c.endpoint.Addr().String()+"/")
		})
		return len(holders) == 1, fmt.Sprint(len(holders), " hosts have it")
	})
	return holders[0]
}

// writes waits until the worker, which has no other way, can write through the endpoint.
func (c *rowLab) writes(t *testing.T, name string) {
	eventually(t, time.Minute, "a write through the endpoint", func() (bool, string) {
		o := run(t, c.Node("worker-1"), "kubectl", "--kubeconfig=/root/admin.conf", "--server=https://"+c.endpoint.String(), "--request-timeout=5s",
			"annotate", "--overwrite", "namespace", "default", "written="+name)
		return o.code == 0, o.stderr
	})
}

func (c *rowLab) loseHolder(t *testing.T) {
	copyFile(t, c.planes[0], "/etc/kubernetes/admin.conf", c.Node("worker-1"), "/root/admin.conf")
	lost := c.holder(t, c.balancers)
	fatalIf(t, lost.PowerOff(t.Context()))
	c.holder(t, slices.DeleteFunc(slices.Clone(c.balancers), func(n *nodes.Node) bool { return n == lost }))
	c.writes(t, "without-the-holder")
}

// rebootAll cuts the power of all hosts at once. What they do afterwards, they do by themselves.
func (c *rowLab) rebootAll(t *testing.T) {
	each(t, c.allButLaptop(), func(n *nodes.Node) error { return n.PowerOff(t.Context()) })
	each(t, c.allButLaptop(), func(n *nodes.Node) error { return n.Boot(t.Context()) })
	c.writes(t, "after-the-reboot")
	for _, command := range []string{"status", "check"} {
		eventually(t, 3*time.Minute, "hactl cluster "+command+" to succeed", func() (bool, string) {
			o := run(t, c.laptop, "sh", "-c", c.commandLine(t, command))
			if o.code != 0 {
				time.Sleep(5 * time.Second) // the hosts need the processors
			}
			return o.code == 0, o.stdout + o.stderr
		})
	}
	c.holder(t, c.balancers)
	c.cluster(t, "plan --exit-code", 0, "Nothing to do.")
}
