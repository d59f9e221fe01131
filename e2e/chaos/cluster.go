//go:build linux

package main

import (
	"context"
	"encoding/json"
	"errors"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/hactl/hactl/e2e/nodes"
)

const (
	podCIDR    = "10.244.0.0/16"
	kubeconfig = "KUBECONFIG=/etc/kubernetes/admin.conf"
	// keyFile is where each control plane finds the certificate key.
	keyFile = "/root/certificate-key"
)

// kubeletFile makes the kubelets restart a component within two seconds.
// Otherwise the tests would measure the crash-loop back-off, which grows to
// five minutes.
const (
	kubeletFile = "/etc/hactl-lab/kubelet.conf.d/30-chaos.conf"
	kubeletText = `apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
featureGates: {KubeletCrashLoopBackOffMax: true}
crashLoopBackOff: {maxContainerRestartPeriod: 2s}
`
)

// balancerFile makes systemd restart HAProxy soon after all of its processes
// were killed. On cgroup v1, systemd does not notice that they are gone and
// waits for them for a minute and a half.
const (
	balancerFile = "/etc/systemd/system/haproxy.service.d/chaos.conf"
	balancerText = "[Service]\nTimeoutStopSec=1s\n"
)

// wholeJoin is shorter than any join that has work to do.
const wholeJoin = 3 * time.Second

var (
	planes  = []string{"cp-1", "cp-2", "cp-3"}
	workers = []string{"worker-1"}
	members = append(planes[:len(planes):len(planes)], workers...) // all nodes that run init or join
)

const balancer = "lb-1"

// cluster is the cluster that the faults are injected into.
type cluster struct {
	lab    *nodes.Lab
	log    *journal
	hactl  string // the program to test
	clock  string // the same program with an adjustable clock, see buildClock
	used   bool   // the nodes must be wiped
	client *client
	load   *load // nil while the cluster is being created
	joins  joinCommands
	usual  map[string]time.Duration // how long each command took last

	id        uint64    // the cluster ID of etcd
	space     string    // the UID of namespace kube-system
	version   string    // of Kubernetes
	encrypted bool      // at rest
	faultEnd  time.Time // when the last fault ended
}

// joinCommands are part of the result of init.
type joinCommands struct {
	CertificateKey string
	Join           struct{ ControlPlaneCommand, WorkerCommand string }
}

func newCluster(lab *nodes.Lab, log *journal, hactl string) *cluster {
	return &cluster{lab: lab, log: log, hactl: hactl, usual: map[string]time.Duration{
		"init": 6 * time.Second, "join": 8 * time.Second, "reset": 3 * time.Second, "certs": 12 * time.Second,
		"etcd": 8 * time.Second, "apply": 15 * time.Second, "upgrade": 20 * time.Second,
		"encryption": 10 * time.Second, "node": 12 * time.Second, "cluster": 12 * time.Second,
	}}
}

func (c *cluster) node(name string) *nodes.Node { return c.lab.Node(name) }

// faultEnded records that the fault is over. The time until the cluster is
// healthy counts from here.
func (c *cluster) faultEnded() { c.faultEnd = time.Now() }

// prepareNodes wipes the nodes if they were used and installs hactl.
func (c *cluster) prepareNodes(ctx context.Context) error {
	if c.used {
		var wiping errgroup.Group
		for _, n := range c.lab.Nodes() {
			wiping.Go(func() error { return n.Wipe(ctx) })
		}
		if err := wiping.Wait(); err != nil {
			return err
		}
	}
	c.used = true
	c.client, c.load, c.id, c.space, c.encrypted = nil, nil, 0, "", false
	c.version = c.lab.Versions().Kubernetes
	lb := c.node(balancer)
	if err := lb.WriteFile(ctx, balancerFile, []byte(balancerText), 0o644); err != nil {
		return err
	}
	if _, err := lb.Run(ctx, "systemctl", "daemon-reload"); err != nil {
		return err
	}
	return c.equip(ctx)
}

// equip installs hactl and what it needs on all nodes.
func (c *cluster) equip(ctx context.Context) error {
	if err := c.lab.InstallHactl(ctx, c.hactl); err != nil {
		return err
	}
	for _, name := range members {
		if err := c.node(name).WriteFile(ctx, kubeletFile, []byte(kubeletText), 0o644); err != nil {
			return err
		}
	}
	if err := c.installSoftware(ctx); err != nil {
		return err
	}
	return c.lab.PodNetwork(ctx, podCIDR)
}

// renewJoinCommands replaces those of init, after their token or certificate key was revoked.
func (c *cluster) renewJoinCommands(ctx context.Context) error {
	var worker, plane struct{ JoinCommand, CertificateKey string }
	n := c.node(planes[0])
	first, err := c.must(ctx, n, "token", "create", "--print-join-command")
	if err != nil {
		return err
	}
	second, err := c.must(ctx, n, "token", "create", "--print-join-command", "--control-plane")
	if err := errors.Join(err, json.Unmarshal(first.result, &worker), json.Unmarshal(second.result, &plane)); err != nil {
		return err
	}
	c.joins.CertificateKey = plane.CertificateKey
	c.joins.Join.WorkerCommand, c.joins.Join.ControlPlaneCommand = worker.JoinCommand, plane.JoinCommand
	return c.giveKey(ctx)
}

// useClient gives the checks and the load other credentials.
func (c *cluster) useClient(next *client) {
	defer c.load.pause()()
	c.client, c.load.client = next, next
}

// giveKey writes the certificate key where each control plane finds it.
func (c *cluster) giveKey(ctx context.Context) error {
	for _, name := range planes {
		if err := c.node(name).WriteFile(ctx, keyFile, []byte(c.joins.CertificateKey+"\n"), 0o600); err != nil {
			return err
		}
	}
	return nil
}

// initArgs returns the arguments that create the first control plane.
func (c *cluster) initArgs() []string {
	return []string{"init", "--control-plane-endpoint", c.lab.Endpoint(), "--upload-certs", "--pod-network-cidr", podCIDR, "--kubernetes-version", c.version}
}

// afterInit stores the result of init and starts the load.
func (c *cluster) afterInit(ctx context.Context, o outcome) (err error) {
	if err := json.Unmarshal(o.result, &c.joins); err != nil {
		return err
	}
	c.usual["init"] = o.took
	if err := c.giveKey(ctx); err != nil {
		return err
	}
	if c.client, err = newClient(ctx, c.lab, c.node(planes[0])); err != nil {
		return err
	}
	c.load, err = startLoad(ctx, c.client, c.lab.Endpoint())
	return err
}

// joinOthers joins all other nodes at the same time.
func (c *cluster) joinOthers(ctx context.Context) error {
	var joining errgroup.Group
	for _, name := range members[1:] {
		joining.Go(func() error {
			_, err := c.must(ctx, c.node(name), c.joinArgs(name)...)
			return err
		})
	}
	return joining.Wait()
}

// create creates a cluster without a fault.
func (c *cluster) create(ctx context.Context) error {
	if err := c.prepareNodes(ctx); err != nil {
		return err
	}
	o, err := c.must(ctx, c.node(planes[0]), c.initArgs()...)
	if err != nil {
		return err
	}
	if err := errors.Join(c.afterInit(ctx, o), c.joinOthers(ctx)); err != nil {
		return err
	}
	c.faultEnded()
	return c.waitHealthy(ctx, planes[0])
}

// joinArgs returns the arguments that init printed for a node of this role.
func (c *cluster) joinArgs(name string) []string {
	command := c.joins.Join.WorkerCommand
	if c.node(name).Role() == nodes.ControlPlane {
		command = c.joins.Join.ControlPlaneCommand
	}
	return strings.Fields(command)[1:]
}

// rejoin runs the join, which may be a repeated one. It must succeed.
func (c *cluster) rejoin(ctx context.Context, name string) error {
	o, err := c.must(ctx, c.node(name), c.joinArgs(name)...)
	if err != nil {
		return err
	}
	if o.took > wholeJoin {
		c.usual["join"] = o.took
	}
	return o.checkLeftovers(ctx, c.node(name))
}

// leave resets a node, so that it can join again.
func (c *cluster) leave(ctx context.Context, name string) error {
	o, err := c.must(ctx, c.node(name), "reset", "--force")
	if err != nil {
		return err
	}
	c.usual["reset"] = o.took
	return c.lab.PodNetwork(ctx, podCIDR)
}

// checkLeftovers returns an error if a successful run left half-written files.
func (o outcome) checkLeftovers(ctx context.Context, n *nodes.Node) error {
	if o.code != 0 {
		return nil
	}
	err := n.CheckLeftovers(ctx, "/etc", "/var/lib/kubelet", "/var/lib/hactl", "/opt")
	var exit *nodes.ExitError
	if errors.As(err, &exit) {
		return nil // one of the directories does not exist
	}
	return err
}

// nextPlane returns the control plane that follows name, in a ring.
func nextPlane(name string) string {
	for i, p := range planes {
		if p == name {
			return planes[(i+1)%len(planes)]
		}
	}
	return planes[0]
}
