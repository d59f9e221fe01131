//go:build linux && e2e

package e2e

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/hactl/hactl/e2e/internal/budget"
	"github.com/hactl/hactl/e2e/nodes"
)

const (
	// limitUnanswered is how long a client of the local balancer may be without an answer when
	// a control plane loses power.
	limitUnanswered = 5 * time.Second
	localBalancer   = "127.0.0.1:6443"
)

// TestAgent lets the kubelet of a worker use the local balancer. Each control plane loses power
// in turn, first the one through which all nodes have joined; while that is off, the worker
// loses power as well. The subtests run in order.
func TestAgent(t *testing.T) {
	t.Parallel()
	lab := start(t, nodes.Options{Name: "agent", ControlPlanes: 3, Workers: 1})
	a := &agentTest{lab: lab, worker: lab.Node("worker-1"), page: openPage(t, lab, "load-balancer.md")}
	a.init = initialized(t, lab)
	joinAtOnce(t, lab, a.init, "cp-2", "cp-3", "worker-1")
	network(t, lab)
	for _, sub := range []struct {
		name string
		test func(*testing.T)
	}{
		{"Install", a.install},
		{"KubeProxy", a.kubeProxy},
		{"PowerOff", a.powerOff},
		{"Reboot", a.reboot},
		{"Remove", a.remove},
	} {
		if !t.Run(sub.name, sub.test) {
			return
		}
	}
}

type agentTest struct {
	lab    *nodes.Lab
	worker *nodes.Node
	page   *page
	init   initResult
}

const agentHeading = "The local balancer"

func (a *agentTest) install(t *testing.T) {
	a.page.section(t, agentHeading)
	checkSandbox(t, a.worker, "hactl-lb-agent.service")
	a.knows(t, "cp-1", "cp-2", "cp-3")
}

// kubeProxy lets kube-proxy use the local balancers, and the API servers on control planes.
func (a *agentTest) kubeProxy(t *testing.T) {
	a.page.section(t, "Use it for kube-proxy too")
	conf := a.kubectl(t, "cp-2", "get", "-n", "kube-system", "configmap", "kube-proxy", "-o", "yaml").stdout
	if !strings.Contains(conf, "server: https://"+localBalancer) {
		t.Errorf("kube-proxy's configuration:\n%s", conf)
	}
	for _, n := range a.lab.Nodes() {
		a.serviceAnswers(t, n)
	}
}

// serviceAnswers waits until kube-proxy forwards to a Service on a node.
func (a *agentTest) serviceAnswers(t *testing.T, n *nodes.Node) {
	t.Helper()
	eventually(t, time.Minute, "Services to work on "+n.Name(), func() (bool, string) {
		o := run(t, n, "curl", "-sk", "--max-time", "2", "https://10.96.0.1/version")
		return o.code == 0 && strings.Contains(o.stdout, "gitVersion"), o.stdout + o.stderr
	})
}

// knows waits until the agent has exactly these control planes in its list.
func (a *agentTest) knows(t *testing.T, names ...string) {
	t.Helper()
	var want []string
	for _, name := range names {
		want = append(want, fmt.Sprintf(`{"address":"%s:6443"}`, a.lab.Node(name).Address()))
	}
	eventually(t, 30*time.Second, "the list to have "+strings.Join(names, ", "), func() (bool, string) {
		got := must(t, a.worker, "cat", "/var/lib/hactl/lb-agent/servers.json")
		return got == `{"servers":[`+strings.Join(want, ",")+`]}`, got
	})
}

// powerOff cuts the power of each control plane, and then the cable of one, which no packet announces,
// for as long as the kubelet needs to report without it.
func (a *agentTest) powerOff(t *testing.T) {
	ready := a.readySince(t, "cp-2")
	type loss struct {
		name, what, other string
		off, on           func(*nodes.Node, context.Context) error
	}
	losses := []loss{
		{"cp-1", "power", "cp-2", (*nodes.Node).PowerOff, (*nodes.Node).Boot},
		{"cp-2", "power", "cp-3", (*nodes.Node).PowerOff, (*nodes.Node).Boot},
		{"cp-3", "power", "cp-2", (*nodes.Node).PowerOff, (*nodes.Node).Boot},
		{"cp-1", "cable", "cp-2", (*nodes.Node).CutOff, (*nodes.Node).Reconnect},
	}
	if !soak() {
		losses = []loss{losses[0], losses[3]}
	}
	for _, c := range losses {
		n, what := a.lab.Node(c.name), c.name+" without "+c.what
		p := a.clients(t, n, a.lab.Node(c.other))
		began := time.Now()
		if err := c.off(n, t.Context()); err != nil {
			t.Fatal(err)
		}
		a.reports(t, c.other, time.Now())
		t.Logf("%s: the kubelet reported to the cluster after %.1f s", what, time.Since(began).Seconds())
		p.stop(t, what)
		p = a.clients(t, nil, a.lab.Node(c.other))
		if err := c.on(n, t.Context()); err != nil {
			t.Fatal(err)
		}
		a.serves(t, n)
		p.stop(t, c.name+" back")
	}
	if now := a.readySince(t, "cp-2"); now != ready {
		t.Errorf("the node was not ready: Ready changed from %s to %s", ready, now)
	}
	a.knows(t, "cp-1", "cp-2", "cp-3")
}

// serves waits until nothing in the cluster needs attention, as seen from a control plane, and its
// API server accepts administrators: at first, it knows no roles and forbids everything.
func (a *agentTest) serves(t *testing.T, n *nodes.Node) {
	t.Helper()
	eventually(t, 2*time.Minute, n.Name()+" to serve again", func() (bool, string) {
		o := a.kubectl(t, n.Name(), "get", "--raw", "/readyz")
		if o.code == 0 {
			o = hactl(t, n, "status")
		}
		return o.code == 0, o.stdout + o.stderr
	})
}

// reboot cuts the power of the worker while the address through which it has joined is dead.
func (a *agentTest) reboot(t *testing.T) {
	first := a.lab.Node("cp-1")
	if err := errors.Join(first.PowerOff(t.Context()), a.worker.PowerOff(t.Context())); err != nil {
		t.Fatal(err)
	}
	began := time.Now()
	if err := a.worker.Boot(t.Context()); err != nil {
		t.Fatal(err)
	}
	a.reports(t, "cp-2", began)
	t.Logf("the kubelet reported to the cluster %.1f s after power came back", time.Since(began).Seconds())
	eventually(t, time.Minute, "the node to be ready", func() (bool, string) {
		state := a.readySince(t, "cp-2")
		return strings.HasPrefix(state, "True"), state
	})
	a.serviceAnswers(t, a.worker)
	if err := first.Boot(t.Context()); err != nil {
		t.Fatal(err)
	}
	a.serves(t, first)
}

// remove removes the local balancer, first with its own command, then with a reset.
func (a *agentTest) remove(t *testing.T) {
	left := func() {
		t.Helper()
		if o := run(t, a.worker, "sh", "-c", "ls -d /etc/systemd/system/hactl-lb-agent.service /var/lib/hactl/lb-agent; ss -ltn | grep :6443"); strings.TrimSpace(o.stdout) != "" {
			t.Errorf("left on the worker:\n%s", o.stdout)
		}
	}
	if o := hactl(t, a.worker, "lb", "agent", "remove"); o.code == 0 || !strings.Contains(o.stderr, "kube-proxy uses") {
		t.Errorf("remove while kube-proxy uses it: exit code %d\n%s", o.code, o.stderr)
	}
	mustHactl(t, a.worker, "reset", "--force")
	left()
	isClean(t, a.worker)
	// A worker that joins has the local balancer at once.
	joinAtOnce(t, a.lab, a.init, a.worker.Name())
	mustHactl(t, a.worker, "lb", "agent", "status")
	a.serviceAnswers(t, a.worker)
	must(t, a.lab.Node("cp-1"), "sh", "-c", "printf 'apiVersion: hactl.io/v1alpha1\nkind: HighAvailability\napiBalancer: endpoint\n' | hactl apply --config -")
	began := time.Now()
	mustHactl(t, a.worker, "lb", "agent", "remove")
	left()
	a.reports(t, "cp-1", began)
}

// kubectl runs kubectl on a control plane, through its own API server.
func (a *agentTest) kubectl(t *testing.T, name string, args ...string) outcome {
	t.Helper()
	n := a.lab.Node(name)
	return run(t, n, append([]string{"env", admin, "kubectl", "--request-timeout=5s", "--server=https://" + n.Address().String() + ":6443"}, args...)...)
}

// readySince returns the condition Ready of the worker and when it last changed.
func (a *agentTest) readySince(t *testing.T, from string) string {
	t.Helper()
	const condition = `{range .status.conditions[?(@.type=="Ready")]}{.status} {.lastTransitionTime}{end}`
	return a.kubectl(t, from, "get", "node", a.worker.Name(), "-o", "jsonpath="+condition).stdout
}

// reports waits until the kubelet has renewed its Lease after a time.
func (a *agentTest) reports(t *testing.T, from string, since time.Time) {
	t.Helper()
	eventually(t, time.Minute, "the kubelet to report to the cluster", func() (bool, string) {
		o := a.kubectl(t, from, "get", "lease", "-n", "kube-node-lease", a.worker.Name(), "-o", "jsonpath={.spec.renewTime}")
		renewed, err := time.Parse(time.RFC3339, o.stdout)
		return err == nil && renewed.After(since), o.stdout + o.stderr
	})
}

// pulse is two clients of the local balancer that send 20 requests each second together: one opens
// a connection for each, one keeps its connection. A third one asks an API server that stays on
// directly, which shows how busy the machine is. None tries anything twice.
type pulse struct {
	end     context.CancelFunc
	running sync.WaitGroup
	mu      sync.Mutex
	clients [3]struct {
		sent, failed int
		last         time.Time
		gap          time.Duration
		why          string
	}
}

// clients starts the clients. Their requests need no etcd, which may be without a leader. The one that
// keeps its connection has it to first, unless that is nil.
func (a *agentTest) clients(t *testing.T, first, other *nodes.Node) *pulse {
	t.Helper()
	data, err := other.ReadFile(t.Context(), "/etc/kubernetes/admin.conf")
	if err != nil {
		t.Fatal(err)
	}
	config, err := clientcmd.RESTConfigFromKubeConfig(data)
	if err != nil {
		t.Fatal(err)
	}
	config.ServerName = "kubernetes.default.svc"
	ctx, end := context.WithCancel(t.Context())
	p := &pulse{end: end}
	for i := range p.clients {
		settings, err := rest.TLSConfigFor(config)
		if err != nil {
			t.Fatal(err)
		}
		client := &http.Client{Timeout: 5 * time.Second, Transport: &http.Transport{
			TLSClientConfig: settings, DisableKeepAlives: i == 0, ForceAttemptHTTP2: i > 0,
			DialContext: func(ctx context.Context, network, address string) (conn net.Conn, err error) {
				inside := a.worker.InNetwork(func() { conn, err = (&net.Dialer{}).DialContext(ctx, network, address) })
				return conn, errors.Join(inside, err)
			},
		}}
		url := "https://" + localBalancer + "/version"
		if i == 2 {
			url = "https://" + other.Address().String() + ":6443/version"
		}
		eventually(t, 30*time.Second, "a connection", func() (bool, string) {
			client.CloseIdleConnections()
			server, err := get(client, url)
			return err == nil && (i != 1 || first == nil || server.VerifyHostname(first.Name()) == nil), fmt.Sprint(err)
		})
		p.clients[i].last = time.Now()
		p.running.Go(func() { p.send(ctx, i, client, url) })
	}
	return p
}

// get sends a request, and returns the certificate of the API server that has answered.
func get(client *http.Client, url string) (*x509.Certificate, error) {
	answer, err := client.Get(url)
	if err != nil {
		return nil, err
	}
	defer answer.Body.Close()
	_, err = io.Copy(io.Discard, answer.Body)
	if err == nil && answer.StatusCode != http.StatusOK {
		err = errors.New(answer.Status)
	}
	return answer.TLS.PeerCertificates[0], err
}

func (p *pulse) send(ctx context.Context, i int, client *http.Client, url string) {
	tick := time.NewTicker(100 * time.Millisecond)
	defer tick.Stop()
	for ctx.Err() == nil {
		p.running.Go(func() {
			_, err := get(client, url)
			p.mu.Lock()
			defer p.mu.Unlock()
			c, now := &p.clients[i], time.Now()
			if c.sent++; err != nil {
				c.failed, c.why = c.failed+1, err.Error()
				return
			}
			c.gap, c.last = max(c.gap, now.Sub(c.last)), now
		})
		select {
		case <-ctx.Done():
		case <-tick.C:
		}
	}
}

// stop ends the clients once each has sent some requests. None may have been without an answer
// for too long.
func (p *pulse) stop(t *testing.T, what string) {
	t.Helper()
	now := time.Now()
	eventually(t, 30*time.Second, "20 requests of each client, and new answers", func() (bool, string) {
		p.mu.Lock()
		defer p.mu.Unlock()
		sent := []int{p.clients[0].sent, p.clients[1].sent, p.clients[2].sent}
		answered := p.clients[0].last.After(now) && p.clients[1].last.After(now)
		return slices.Min(sent) >= 20 && answered, fmt.Sprint(sent)
	})
	p.end()
	p.running.Wait()
	for i, name := range []string{"new connections", "one connection", "directly"} {
		c := p.clients[i]
		c.gap = max(c.gap, time.Since(c.last))
		t.Logf("%s, %s: %d requests, %d failed, %d ms without an answer %s", what, name, c.sent, c.failed, c.gap.Milliseconds(), c.why)
		if i < 2 && c.gap > budget.Time(limitUnanswered) {
			t.Errorf("the limit is %s", budget.Time(limitUnanswered))
		}
	}
}
