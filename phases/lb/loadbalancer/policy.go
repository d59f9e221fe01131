package loadbalancer

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/machine/firewall"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/port/wait"
)

// selinuxDir is where the kernel shows the state of SELinux.
const selinuxDir = "/sys/fs/selinux/"

// policyWarnings returns a faults.WarningError for each security policy of the host that
// may block the program. They are not failures, because local rules may allow it.
func (t *Task) policyWarnings(ctx context.Context) error {
	what := string(t.Program)
	var openings []firewall.Opening
	for _, port := range t.ports() {
		openings = append(openings, firewall.TCP(int(port)))
	}
	if t.Program == Keepalived {
		what = "keepalived, or every host takes the virtual address"
		openings = []firewall.Opening{firewall.VRRPFor(t.Address)}
	}
	return errors.Join(firewall.Check(ctx, t.Host, what, openings...), t.selinux(ctx), t.needrestart(ctx))
}

const needrestartDir = "/etc/needrestart"

// needrestart warns if that tool, which Ubuntu runs after its unattended updates, may restart the program.
// One warning covers Keepalived too.
func (t *Task) needrestart(ctx context.Context) error {
	files := []string{needrestartDir + "/needrestart.conf"}
	if !t.Program.Balances() || !nodefiles.Any(ctx, t.Host, files...) {
		return nil
	}
	snippets, _ := t.Host.Stat(ctx, needrestartDir+"/conf.d") // without it, there are none
	for _, name := range snippets.Names {
		files = append(files, needrestartDir+"/conf.d/"+name)
	}
	exempts := regexp.MustCompile(`^[^#]*(` + string(t.Program) + `|\$nrconf\{restart\} *= *['"]l)`)
	for _, file := range files {
		if data, _ := nodefiles.ReadIfExists(ctx, t.Host, file); slices.ContainsFunc(bytes.Split(data, []byte("\n")), exempts.Match) {
			return nil
		}
	}
	return faults.Warningf("needrestart may restart %s after an update of its libraries, which cuts the API's connections: "+
		"echo '$nrconf{override_rc}{qr(^(%[1]s|keepalived))} = 0;' >%s/conf.d/hactl.conf", t.Program, needrestartDir)
}

// selinux warns if the policy is enforced and the program's boolean is off. The policy
// of RHEL has no port type for 6443.
func (t *Task) selinux(ctx context.Context) error {
	is := func(file, value string) bool {
		data, _ := nodefiles.ReadIfExists(ctx, t.Host, selinuxDir+file)
		return strings.HasPrefix(string(data), value)
	}
	boolean, label := string(t.Program)+"_connect_any", ""
	if t.Program == Nginx {
		boolean = "httpd_can_network_connect"
		label = fmt.Sprintf(" && semanage port -a -t http_port_t -p tcp %d", t.Port)
	}
	// The policy lets Keepalived's check reach the ports of HTTP servers.
	if t.Program == Keepalived && slices.Contains([]uint16{80, 443, 8443}, t.Port) {
		return nil
	}
	if !is("enforce", "1") {
		return nil
	}
	var warnings []error
	if is("booleans/"+boolean, "0") {
		warnings = append(warnings, faults.Warningf(
			"SELinux is enforcing and may keep %s from reaching the API servers: setsebool -P %s on%s", t.Program, boolean, label))
	}
	if t.Program == Nginx && is("booleans/httpd_setrlimit", "0") {
		warnings = append(warnings, faults.Warningf(
			"SELinux limits each worker of nginx to about 500 connections: setsebool -P httpd_setrlimit on"))
	}
	return errors.Join(warnings...)
}

// takeover is how long a new Keepalived that hears no other host may take to claim the
// address.
const takeover = 4 * time.Second

// soleHolder returns a *wait.TimeoutError if this host and another one keep holding the
// virtual address, as they do when a firewall or the network drops VRRP.
// A connection cannot show that, because each host reaches itself. It checks at the first start.
// For IPv4, it needs the arping of iputils.
func (t *Task) soleHolder(ctx context.Context) error {
	if !t.Address.IsValid() {
		return nil
	}
	if _, err := t.Host.Probe(ctx, "arping", "-V"); t.Address.Is4() && errors.Is(err, exec.ErrNotFound) {
		return nil
	}
	if p, err := t.pending(ctx); err != nil || p == nil || p.Active {
		return err
	}
	isHolder := func(context.Context) (bool, string, error) {
		list, err := t.Interfaces()
		return isHere(list, t.Address), "", err
	}
	if holds, _, _ := isHolder(ctx); !holds && !t.isOutranked(ctx) {
		// It never does if its Keepalived hears a higher priority.
		_ = wait.For(ctx, takeover, wait.Condition{What: "the hosts agree on who holds the address", Check: isHolder})
	}
	return wait.For(ctx, t.Limit, wait.Condition{
		What: fmt.Sprintf("only one host holds the address %s", t.Address),
		Check: func(ctx context.Context) (bool, string, error) {
			if holds, _, err := isHolder(ctx); err != nil || !holds {
				return true, "", err
			}
			status := "another host holds it too"
			if kind := firewall.Active(ctx, t.Host); kind != firewall.None {
				status += "; on each host: " + kind.Command(firewall.VRRPFor(t.Address))
			}
			return !t.heldElsewhere(ctx), status, ctx.Err()
		},
	})
}

// heldElsewhere reports whether another host answers for the virtual address, which this one holds.
func (t *Task) heldElsewhere(ctx context.Context) bool {
	if t.Address.Is6() {
		return neighborAnswers(t.Interface, t.Address)
	}
	out, _ := t.Host.Probe(ctx, "arping", "-D", "-c", "1", "-w", "1", "-I", t.Interface, t.Address.String())
	return bytes.Contains(out, []byte("reply from"))
}
