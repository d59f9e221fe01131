//go:build linux && e2e && soak

package e2e

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/hactl/hactl/e2e/build"
	"github.com/hactl/hactl/e2e/load"
	"github.com/hactl/hactl/e2e/nodes"
)

// attended is the cluster of stacked.yaml on prepared nodes, with clients on its virtual address.
type attended struct {
	*fleetLab
	balancers
	profile load.Profile
	clients *load.Load // nil outside of watch
}

func startAttended(t *testing.T, name string) *attended {
	t.Helper()
	return startAttendedWith(t, nodes.Options{Name: name, From: build.PatchBefore})
}

func startAttendedWith(t *testing.T, o nodes.Options) *attended {
	t.Helper()
	o.ControlPlanes, o.Workers = 3, 1
	f := startFleet(t, o, "stacked")
	installCrictl(t, f.Lab)
	f.edit(t, "podNetwork: flannel\n", "")
	f.edit(t, "kind: Hosts\n", localMirror)
	f.edit(t, regexp.MustCompile(`v1\.\d+\.\d+`).FindString(f.file), f.Versions().Kubernetes+"\nnetworking: {podSubnet: "+podCIDR+"}")
	if err := f.PodNetwork(t.Context(), podCIDR); err != nil {
		t.Fatal(err)
	}
	s := &attended{fleetLab: f, profile: load.Full(), balancers: balancers{
		hosts: []*nodes.Node{f.Node("cp-1"), f.Node("cp-2"), f.Node("cp-3")},
		vip:   nodes.SpareAddress.String(), endpoint: virtualEndpoint(),
	}}
	s.profile.Timeout, s.profile.WatchDelay = 10*time.Second, 2*time.Second
	return s
}

// operate runs hactl cluster, logs its events with their times, and tells them to the clients.
func (s *attended) operate(t *testing.T, args string) (warnings []string) {
	t.Helper()
	if args == "apply" {
		args += " --skip-check --no-snapshot --adopt-kubelets"
	}
	c, err := s.laptop.Command(t.Context(), "sh", "-c", s.commandLine(t, args+" --yes -o json"))
	if err != nil {
		t.Fatal(err)
	}
	c.Stderr = t.Output()
	out, err := c.StdoutPipe()
	if began := time.Now(); err == nil {
		err = c.Start()
		defer func() { t.Logf("hactl cluster %s took %.1f s", args, time.Since(began).Seconds()) }()
	}
	if err != nil {
		t.Fatal(err)
	}
	lines, last := bufio.NewScanner(out), ""
	for lines.Buffer(nil, 1<<24); lines.Scan(); {
		var e struct{ Type, Kind, Host, Step, Phase, Reason string }
		if last = lines.Text(); json.Unmarshal(lines.Bytes(), &e) != nil || !slices.Contains([]string{"started", "progress", "warning"}, e.Kind) {
			continue
		}
		text := strings.Join(strings.Fields(e.Host+" "+e.Step+" "+e.Phase+" "+e.Reason), " ")
		fmt.Fprintln(t.Output(), time.Now().Format("15:04:05.000"), text)
		if e.Kind == "warning" {
			warnings = append(warnings, text)
		}
		if s.clients != nil {
			s.clients.Note(text)
		}
	}
	if err := c.Wait(); err != nil {
		t.Fatalf("hactl cluster %s: %v: %.2000s", args, err, last)
	}
	return warnings
}

// watch runs do beside clients that never retry, and returns what they have noticed.
func (s *attended) watch(t *testing.T, do func()) (r load.Report) {
	t.Helper()
	admin := must(t, s.hosts[0], "cat", "/etc/kubernetes/admin.conf")
	l, err := s.profile.Start(t.Context(), []byte(admin), s.endpoint, s.Dial)
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	members := etcdClient(t, s.Lab, s.hosts[0])
	members.SetEndpoints("https://"+s.hosts[0].Address().String()+":2379", "https://"+s.hosts[1].Address().String()+":2379", "https://"+s.hosts[2].Address().String()+":2379")
	go followTerm(ctx, members, l.LeaderMoved)
	s.clients = l
	defer func() {
		r, s.clients = l.Stop(), nil
		t.Logf("clients: %s", r)
	}()
	do()
	return r
}

// followTerm calls moved whenever etcd has held an election, and closes the client when ctx ends.
func followTerm(ctx context.Context, members *clientv3.Client, moved func()) {
	defer members.Close()
	for term := uint64(0); ctx.Err() == nil; time.Sleep(200 * time.Millisecond) {
		limited, cancel := context.WithTimeout(ctx, 300*time.Millisecond)
		answer, err := members.Get(limited, "term", clientv3.WithSerializable())
		cancel()
		if err == nil && answer.Header.RaftTerm > term {
			if term > 0 {
				moved()
			}
			term = answer.Header.RaftTerm
		}
	}
}

// unnoticed fails the test if do costs clients more than the writes that etcd drops with its leader.
func (s *attended) unnoticed(t *testing.T, do func()) {
	t.Helper()
	before := s.holder(t)
	r := s.watch(t, do)
	if len(r.Failures) > r.Classes()[load.LeaderMove] || len(r.Broken)+len(r.Behind) > 0 {
		t.Error("clients have noticed it")
	}
	if after := s.holder(t); after != before {
		t.Errorf("the address has moved from %s to %s", nodeName(before), nodeName(after))
	}
}

// bystander returns a control plane that does not hold the address, other than cp-1.
func (s *attended) bystander(t *testing.T) *nodes.Node {
	if s.holder(t) == s.hosts[1] {
		return s.hosts[2]
	}
	return s.hosts[1]
}

func (s *attended) stalls(t *testing.T) {
	for _, d := range []time.Duration{3 * time.Second, 8 * time.Second} {
		for _, n := range s.hosts {
			s.clients.Note(fmt.Sprintf("%s stalls for %s", n.Name(), d))
			must(t, n, "sh", "-c", fmt.Sprintf("p=$(pgrep -x kube-apiserver); kill -STOP $p; sleep %.0f; kill -CONT $p; sleep 4", d.Seconds()))
		}
	}
}

func (s *attended) upgrade(t *testing.T) []string {
	s.edit(t, s.Versions().Kubernetes, s.Next().Kubernetes)
	return s.operate(t, "apply")
}

// maintain does all that no client should notice.
func (s *attended) maintain(t *testing.T) {
	step := func(name string, do func(*testing.T)) {
		t.Run(name, func(t *testing.T) { s.unnoticed(t, func() { do(t) }) })
	}
	step("Stalls", s.stalls)
	step("Upgrade", func(t *testing.T) { s.upgrade(t) })
	step("Renew", func(t *testing.T) { s.operate(t, "renew all") })
	step("Apply", func(t *testing.T) {
		s.edit(t, "networking:", "apiServer: {extraArgs: [{name: event-ttl, value: 2h}]}\nnetworking:")
		s.operate(t, "apply")
	})
	step("Replace", func(t *testing.T) {
		name := s.bystander(t).Name()
		s.edit(t, "name: "+name+",", "absent: true, name: "+name+",")
		s.operate(t, "apply")
		s.edit(t, "absent: true, ", "")
		s.operate(t, "apply")
	})
}

// TestUnnoticed stalls and maintains a cluster under the full load.
func TestUnnoticed(t *testing.T) {
	s := startAttended(t, "unnoticed")
	s.operate(t, "apply")
	s.maintain(t)
}

// TestUnnoticedCrowded does the same beside a process that takes one of two processors. The other
// one just carries four nodes with the full load, and never catches up after a stall. So the load is a fifth.
func TestUnnoticedCrowded(t *testing.T) {
	s := startAttended(t, "crowded")
	s.makeFrugal(t)
	s.operate(t, "apply")
	isFrugal(t, s.hosts[0])
	takeProcessor(t)
	s.profile.Pace *= 5
	s.maintain(t)
}

func (s *attended) makeFrugal(t *testing.T) {
	for _, n := range s.allButLaptop() {
		makeFrugal(t, n)
		const imports = `1a imports = ['/etc/containerd/conf.d/*.toml']` // as on the hosts that hactl prepares
		must(t, n, "sed", "-i", imports, "/etc/containerd/config.toml")
		must(t, n, "systemctl", "restart", "containerd")
	}
}

// takeProcessor keeps one processor from the lab until the test ends.
func takeProcessor(t testing.TB) {
	// The lab has four times the usual weight, so an ordinary process would get little. With -7, its
	// weight is just above the lab's. A much higher one would nearly stop each new thread of the lab
	// that the kernel puts on the same processor. Where the kernel groups processes by session, only
	// the session's priority counts.
	const script = `[ ! -e /proc/$$/autogroup ] || echo -7 >/proc/$$/autogroup; while [ -e /proc/$PPID ]; do :; done`
	busy, began := exec.CommandContext(t.Context(), "nice", "-n", "-7", "sh", "-c", script), time.Now()
	busy.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	if err := busy.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = busy.Wait() // it has been killed
		share := (busy.ProcessState.UserTime() + busy.ProcessState.SystemTime()).Seconds() / time.Since(began).Seconds()
		if t.Logf("the competing process had %.2f processors", share); share < 0.8 {
			t.Error("the test needs nearly a whole one")
		}
	})
}
