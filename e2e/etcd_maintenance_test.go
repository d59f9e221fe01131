//go:build linux && e2e

package e2e

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/e2e/nodes"
)

// careQuota is the quota of the members, in MiB: small enough to be reached.
const careQuota = 32

// TestEtcdCare maintains the etcd of three control planes. The subtests run in order.
func TestEtcdCare(t *testing.T) {
	lab, _ := balanced(t, "etcdcare", 0, fmt.Sprintf("etcd: {local: {extraArgs: [{name: quota-backend-bytes, value: %q}]}}\n", fmt.Sprint(careQuota<<20)))
	c := &cared{lab: lab, cp: lab.Node("cp-1"), page: openPage(t, lab, "etcd.md")}
	for _, sub := range []struct {
		name string
		test func(*testing.T)
	}{
		{"UnderLoad", c.underLoad},
		{"Docs", c.docs},
		{"NoSpace", c.noSpace},
		{"OneDead", c.oneDead},
		{"Disks", c.disks},
		{"Replace", c.replace},
	} {
		if !t.Run(sub.name, sub.test) {
			return
		}
	}
}

type cared struct {
	lab  *nodes.Lab
	cp   *nodes.Node
	page *page
}

// member is what etcdctl says of a member.
type member struct {
	Endpoint string
	Status   struct {
		Header struct {
			Member uint64 `json:"member_id"`
		}
		Size   int64 `json:"dbSize"`
		Leader uint64
	}
}

// members asks all members, independently of hactl.
func (c *cared) members(t *testing.T) (list []member) {
	t.Helper()
	text := etcdctl(t, c.cp, "endpoint", "status", "--cluster", "-w", "json")
	if err := json.Unmarshal([]byte(text), &list); err != nil || len(list) != 3 {
		t.Fatalf("%d members, %v in %s", len(list), err, text)
	}
	return list
}

// checkSizes checks that the databases of all members have at least or at most so many MB.
func (c *cared) checkSizes(t *testing.T, least, most int64) {
	t.Helper()
	for _, m := range c.members(t) {
		if size := m.Status.Size / 1e6; size < least || size > most {
			t.Errorf("the database of %s has %d MB, want %d to %d", m.Endpoint, size, least, most)
		}
	}
}

// fill overwrites one key with a megabyte, so many times or until etcd is full.
func (c *cared) fill(t *testing.T, times int) outcome {
	t.Helper()
	put := strings.Join(etcdctlCommand("put", "/filler", "--command-timeout=30s"), " ")
	return run(t, c.cp, "sh", "-c", fmt.Sprintf("for i in $(seq %d); do head -c 1000000 /dev/zero | tr '\\0' x | %s || exit; done", times, put))
}

// underLoad defragments all members while clients use the cluster. The leadership moves once.
func (c *cared) underLoad(t *testing.T) {
	if o := c.fill(t, 15); o.code != 0 {
		t.Fatal(o.stderr)
	}
	c.checkSizes(t, 15, careQuota)
	underLoad(t, c.lab, "etcd defrag", 1, func() {
		o := mustHactl(t, c.cp, "etcd", "defrag")
		t.Logf("etcd defrag took %.1f s\n%s%s", o.took.Seconds(), o.stderr, o.stdout)
	})
	c.checkSizes(t, 0, 12)
	healthyStatus(t, c.cp)
}

// docs runs the commands of the page, the last of which makes cp-2 the leader.
func (c *cared) docs(t *testing.T) {
	c.page.section(t, "Keep etcd small")
	want := fmt.Sprintf("https://%s:2379", c.lab.Node("cp-2").Address())
	for _, m := range c.members(t) {
		if leads := m.Status.Leader == m.Status.Header.Member; leads != (m.Endpoint == want) {
			t.Errorf("%s leads: %t, want %s to lead", m.Endpoint, leads, want)
		}
	}
}

// noSpace fills etcd up to its quota, and repairs it with the command that status names.
func (c *cared) noSpace(t *testing.T) {
	if o := c.fill(t, 2*careQuota); o.code == 0 || !strings.Contains(o.stderr, "database space exceeded") {
		t.Fatalf("etcd is not full: exit code %d\n%s", o.code, o.stderr)
	}
	create := func(name string) outcome {
		return run(t, c.cp, "env", admin, "kubectl", "create", "namespace", name, "--request-timeout=10s")
	}
	if o := create("refused"); o.code == 0 {
		t.Error("a full etcd accepted a write")
	}
	const command = "hactl etcd alarm disarm"
	if _, o := statusOf(t, c.cp); o.code != 1 || !strings.Contains(o.stdout, command) {
		t.Errorf("status of a full etcd: exit code %d\n%s", o.code, o.stdout)
	}
	o := mustHactl(t, c.lab.Node("cp-3"), strings.Fields(command)[1:]...)
	t.Logf("%s took %.1f s\n%s%s", command, o.took.Seconds(), o.stderr, o.stdout)
	if o := create("accepted"); o.code != 0 {
		t.Errorf("etcd accepts no write: %s", o.stderr)
	}
	c.checkSizes(t, 0, 12)
	eventually(t, time.Minute, "the nodes to report again", func() (bool, string) {
		_, o := statusOf(t, c.cp)
		return o.code == 0, o.stdout
	})
}

// oneDead powers a control plane off: the next member that pauses would cost the quorum.
func (c *cared) oneDead(t *testing.T) {
	if o := c.fill(t, 10); o.code != 0 { // below the size that status warns of
		t.Fatal(o.stderr)
	}
	if err := c.lab.Node("cp-3").PowerOff(t.Context()); err != nil {
		t.Fatal(err)
	}
	o := hactl(t, c.cp, "etcd", "defrag")
	if o.code != 5 || !strings.Contains(o.stderr, "--allow-outage") || !strings.Contains(o.stderr, "bring back cp-3") {
		t.Errorf("with a dead member: exit code %d\n%s", o.code, o.stderr)
	}
	if err := c.lab.Node("cp-3").Boot(t.Context()); err != nil {
		t.Fatal(err)
	}
	eventually(t, 2*time.Minute, "cp-3 to be back", func() (bool, string) {
		_, o := statusOf(t, c.cp)
		return o.code == 0, o.stdout
	})
	c.checkSizes(t, 10, careQuota)
	mustHactl(t, c.cp, "etcd", "defrag")
	c.checkSizes(t, 0, 12)
}

// disks: status shows how fast each member's disk is, and names the device of this node's if
// it is too slow.
func (c *cared) disks(t *testing.T) {
	var s struct {
		Etcd struct {
			Members []struct {
				Name, Device    string
				FsyncP99Seconds float64
			}
		}
		Advice []string
	}
	result(t, hactl(t, c.cp, "status", "-o", "json").stdout, &s)
	t.Logf("%+v", s)
	if len(s.Etcd.Members) != 3 {
		t.Error("want three members")
	}
	for _, m := range s.Etcd.Members {
		advice := strings.Join(s.Advice, "\n")
		if m.FsyncP99Seconds <= 0 || (m.Device != "") != (m.Name == "cp-1") {
			t.Errorf("%s: %+v", m.Name, m)
		}
		if slow := m.FsyncP99Seconds > 0.01; slow != strings.Contains(advice, "the disk of etcd member "+m.Name) || slow && !strings.Contains(advice, m.Device) {
			t.Errorf("%+v, and the advice is:\n%s", m, advice)
		}
	}
}

// damage overwrites the beginning of the database, and ends etcd.
func damage(t *testing.T, n *nodes.Node) {
	t.Helper()
	must(t, n, "sh", "-c", "dd if=/dev/urandom of=/var/lib/etcd/member/snap/db bs=4096 count=64 conv=notrunc; pkill -9 -x etcd; true") // it may have ended by itself
}

// exchangeDisk takes the data away from the first member of a cluster. It then begins another
// cluster, which has the same ID, so that the others may give it their data at any moment: only
// --force replaces it in every case.
func exchangeDisk(t *testing.T, n *nodes.Node) {
	t.Helper()
	must(t, n, "sh", "-c", "mkdir /root/disk && mv /var/lib/etcd/member /root/disk; pkill -9 -x etcd; true")
	eventually(t, time.Minute, "etcd to begin with nothing", func() (bool, string) {
		return run(t, n, "test", "-e", "/var/lib/etcd/member/snap/db").code == 0, ""
	})
}

// replaced checks that the member of a node has what was put into etcd, and that the old data
// is kept.
func replaced(t *testing.T, n *nodes.Node, members ...string) {
	t.Helper()
	if got := etcdctl(t, n, "get", "/kept", "--consistency=s", "--print-value-only"); got != "value" {
		t.Errorf("%s has %q", n.Name(), got)
	}
	must(t, n, "sh", "-c", "ls /var/lib/etcd/backup-*/member/snap/db")
	healthyMembers(t, n, members...)
}

// replace gives two control planes new data from the others.
func (c *cared) replace(t *testing.T) {
	all := []string{"cp-1", "cp-2", "cp-3"}
	c.replaceDamaged(t)
	exchangeDisk(t, c.cp)
	o := mustHactl(t, c.cp, "etcd", "member", "replace", "cp-1", "--force")
	t.Logf("it took %.1f s\n%s%s", o.took.Seconds(), o.stderr, o.stdout)
	replaced(t, c.cp, all...)
	eventually(t, time.Minute, "a healthy cluster", func() (bool, string) {
		_, o := statusOf(t, c.cp)
		return o.code == 0, o.stdout
	})
}

// replaceDamaged refuses to replace a member that works, and replaces a damaged one.
func (c *cared) replaceDamaged(t *testing.T) {
	if o := hactl(t, c.lab.Node("cp-3"), "etcd", "member", "replace", "cp-3"); o.code != 5 || !strings.Contains(o.stderr, "etcd member cp-3 works") {
		t.Errorf("a member that works: exit code %d\n%s", o.code, o.stderr)
	}
	etcdctl(t, c.cp, "put", "/kept", "value")
	damage(t, c.lab.Node("cp-2"))
	c.page.section(t, "Replace a damaged etcd member")
	replaced(t, c.lab.Node("cp-2"), "cp-1", "cp-2", "cp-3")
}
