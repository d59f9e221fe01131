//go:build linux

package nodes

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"slices"
	"sync"
	"time"

	"github.com/hactl/hactl/e2e/build"
)

// ErrNoLab means that no lab of that name is running.
var ErrNoLab = errors.New("no such lab is running")

// Options describe a lab.
type Options struct {
	Name          string // "" is "lab"
	ControlPlanes int
	Workers       int
	LoadBalancers int
	EtcdHosts     int
	From          build.Release // that the nodes run
	To            build.Release // up to which they can be upgraded, see build.Options
	Bare          bool          // the nodes have no Kubernetes software; the lab serves it
	MoreSoftware  bool          // with Bare, it serves the files of build.Software
	Images        string        // with Bare, the storage that its registry serves instead of the usual one
	Debian        int           // the release of bare nodes, 12 or 13; 0 is that of all other nodes
	Keep          bool          // the lab outlives this process, until Down
	Progress      io.Writer     // nil prints nothing
	// System is what bare nodes are like; "" is Debian. Nodes that are added later are always Debian.
	System build.System
	// Network is how the nodes are configured, now and after each boot.
	Network Network
	// Artifacts are what the nodes are made of; nil means those that the other options describe.
	Artifacts *build.Artifacts
	// PatientBalancer makes the lab's HAProxy keep API servers that are slow because this machine
	// is. It notices failed ones later.
	PatientBalancer bool
}

// Lab is a running lab.
type Lab struct {
	name   string
	groups hierarchies
	// owner is the pipe that the keeper of a lab without Keep watches. It is
	// closed when this process exits for any reason.
	owner *os.File

	mu     sync.Mutex
	record record
	nodes  []*Node
}

// Open returns a running lab, which any process may have started. It returns ErrNoLab
// if there is none.
func Open(name string) (*Lab, error) {
	if err := build.CheckHost(); err != nil {
		return nil, err
	}
	if err := checkName(name); err != nil {
		return nil, err
	}
	r, err := readRecord(name)
	if errors.Is(err, fs.ErrNotExist) || (err == nil && !r.Keeper.alive()) {
		return nil, fmt.Errorf("%s: %w", name, ErrNoLab)
	}
	if err != nil {
		return nil, err
	}
	groups, err := findHierarchies()
	if err != nil {
		return nil, err
	}
	l := &Lab{name: name, groups: groups, record: r}
	for _, node := range r.Nodes {
		n, err := l.newNode(node)
		if err != nil {
			return nil, err
		}
		l.nodes = append(l.nodes, n)
	}
	return l, nil
}

// List returns the names of the running labs.
func List() ([]string, error) {
	if err := build.CheckHost(); err != nil {
		return nil, err
	}
	all, err := labs()
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(all, func(name string) bool {
		r, err := readRecord(name)
		return err != nil || !r.Keeper.alive()
	}), nil
}

// Name returns the lab's name.
func (l *Lab) Name() string { return l.name }

// Versions returns the releases that the lab's nodes run.
func (l *Lab) Versions() build.Versions { return l.record.Artifacts.Versions }

// Next returns the releases that the nodes can be upgraded to. They are set with
// Options.From.
func (l *Lab) Next() build.Versions { return l.record.Artifacts.Next }

// Upgrades returns each release on the way to Next, in order.
func (l *Lab) Upgrades() []build.Versions { return l.record.Upgrades }

// Nodes returns the nodes: control planes, workers, etcd hosts, load balancers, and
// then the added nodes.
func (l *Lab) Nodes() []*Node {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.nodes)
}

// Node returns the node of that name, or nil.
func (l *Lab) Node(name string) *Node {
	for _, n := range l.Nodes() {
		if n.name == name {
			return n
		}
	}
	return nil
}

// withRole returns the nodes of one role.
func (l *Lab) withRole(role Role) []*Node {
	return slices.DeleteFunc(l.Nodes(), func(n *Node) bool { return n.role != role })
}

// Endpoint returns the address and port of the API at the first load balancer, or at
// the first control plane if the lab has no load balancer.
func (l *Lab) Endpoint() string {
	for _, role := range []Role{LoadBalancer, ControlPlane} {
		if nodes := l.withRole(role); len(nodes) > 0 {
			return nodes[0].address.String() + ":6443"
		}
	}
	return ""
}

// IgnoredChecks returns the preflight checks that fail on every node because of this
// machine, for --ignore-preflight-errors. It is empty on machines with cgroup v2.
func (l *Lab) IgnoredChecks() string {
	if l.groups.unified {
		return ""
	}
	// Kubernetes requires this on cgroup v1, see KEP-5573.
	return "SystemVerification"
}

// AddNode creates and boots another node, and adds it to all /etc/hosts files.
func (l *Lab) AddNode(ctx context.Context, name string) (*Node, error) {
	unlock, err := lockLab(ctx, l.name)
	if err != nil {
		return nil, err
	}
	defer unlock()
	if l.Node(name) != nil {
		return nil, fmt.Errorf("lab %s already has a node %s", l.name, name)
	}
	n, err := l.newNode(name)
	if err != nil {
		return nil, err
	}
	if err := l.change(func() { l.nodes = append(l.nodes, n) }); err != nil {
		return nil, err
	}
	if err := errors.Join(n.format(ctx), n.Boot(ctx)); err != nil {
		return nil, err
	}
	return n, l.introduce(ctx)
}

// RemoveNode powers the node off and deletes its disk.
func (l *Lab) RemoveNode(ctx context.Context, name string) error {
	unlock, err := lockLab(ctx, l.name)
	if err != nil {
		return err
	}
	defer unlock()
	n := l.Node(name)
	if n == nil {
		return fmt.Errorf("lab %s has no node %s", l.name, name)
	}
	if err := errors.Join(n.PowerOff(ctx), n.erase(ctx)); err != nil {
		return err
	}
	if err := l.change(func() { l.nodes = slices.DeleteFunc(l.nodes, func(m *Node) bool { return m == n }) }); err != nil {
		return err
	}
	return l.introduce(ctx)
}

// change updates the list of nodes, here and in the lab's state.
func (l *Lab) change(alter func()) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	alter()
	l.record.Nodes = nil
	for _, n := range l.nodes {
		l.record.Nodes = append(l.record.Nodes, n.name)
	}
	return l.record.write()
}

// introduce updates /etc/hosts on every running node.
func (l *Lab) introduce(ctx context.Context) error {
	return each(l.Nodes(), func(n *Node) error {
		if !n.Running() || n.System() == build.UbuntuLike { // there, cloud-init writes the file
			return nil
		}
		if err := n.WriteFile(ctx, "/etc/hosts", l.hosts(n), 0o644); err != nil || n.role != LoadBalancer || l.bare() {
			return err
		}
		if err := n.WriteFile(ctx, haproxyFile, l.balancerConfig(), 0o644); err != nil {
			return err
		}
		_, err := n.Run(ctx, "systemctl", "reload", "haproxy.service")
		return err
	})
}

// Down ends every process of the lab and removes all its files. It may be called
// again, also after a failure.
func (l *Lab) Down(ctx context.Context) error {
	unlock, err := lockLab(ctx, l.name)
	if err != nil {
		return err
	}
	defer unlock()
	r, err := readRecord(l.name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	// Another process may have taken this lab down and started a new one.
	if l.owner != nil {
		defer l.owner.Close()
		if r.Keeper != l.record.Keeper {
			return nil
		}
	}
	return removeLab(ctx, r, l.groups)
}

// Down removes the lab of that name, whether it is running or was left by a crash of
// the machine. It returns ErrNoLab if there is nothing to remove.
func Down(ctx context.Context, name string) error {
	if err := errors.Join(build.CheckHost(), checkName(name)); err != nil {
		return err
	}
	if _, err := os.Stat(stateDir(name)); errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%s: %w", name, ErrNoLab)
	}
	unlock, err := lockLab(ctx, name)
	if err != nil {
		return err
	}
	defer unlock()
	groups, err := findHierarchies()
	if err != nil {
		return err
	}
	r, err := readRecord(name)
	if errors.Is(err, fs.ErrNotExist) {
		r, err = record{Name: name}, nil
	}
	if err != nil {
		return err
	}
	return removeLab(ctx, r, groups)
}

// removeLab ends the keeper, and with it all processes, mounts and links.
func removeLab(ctx context.Context, r record, groups hierarchies) error {
	for _, name := range r.Nodes {
		// On cgroup v1, SIGKILL does not end a frozen process.
		if err := groups.thaw(r.Name, name); err != nil {
			return err
		}
	}
	if err := r.Keeper.kill(killSignal); err != nil {
		return err
	}
	if err := r.Keeper.gone(ctx, 30*time.Second); err != nil {
		return err
	}
	if err := groups.remove(ctx, r.Name, ""); err != nil {
		return err
	}
	if err := os.RemoveAll(stateDir(r.Name)); err != nil {
		return err
	}
	return groups.revertSettings(ctx)
}

// inLab returns a command that runs in the lab's namespaces, outside of any node.
func (l *Lab) inLab(ctx context.Context, argv ...string) *exec.Cmd {
	enter := []string{"-t", fmt.Sprint(l.record.Keeper.PID), "-m", "-n", "-p", "-i", "--"}
	return exec.CommandContext(ctx, "nsenter", append(enter, argv...)...)
}

// onNetwork runs one of the nodes' programs in the lab's network namespace, such as
// ip, bridge, tc or nft: the machine may not have them.
func (l *Lab) onNetwork(ctx context.Context, argv ...string) error {
	command := l.inLab(ctx, append([]string{"chroot", l.record.Artifacts.Root}, argv...)...)
	command.Env = nodeEnv
	return quietly(command)
}

// each calls do for all nodes concurrently and joins the errors.
func each(nodes []*Node, do func(*Node) error) error {
	errs := make([]error, len(nodes))
	var wg sync.WaitGroup
	for i, n := range nodes {
		wg.Go(func() {
			if err := do(n); err != nil {
				errs[i] = fmt.Errorf("%s: %w", n.name, err)
			}
		})
	}
	wg.Wait()
	return errors.Join(errs...)
}
