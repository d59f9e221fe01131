package restart

import (
	"context"
	"net"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/controlplane/roster"
	"github.com/hactl/hactl/internal/lb/holders"
	"github.com/hactl/hactl/internal/lb/kubevip"
	"github.com/hactl/hactl/internal/node/staticpods"
	"github.com/hactl/hactl/internal/port/cri"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/port/wait"
	"github.com/hactl/hactl/internal/workflow"
)

// kube-vip does not balance: all clients use the API server of the host that holds its Lease. It talks only
// to that server, so it can release the Lease only while the server runs, and it keeps the address while the
// next one starts and answers 403. So its pod ends first, and another host takes the Lease.
//
// Nothing is switched off for that. The kubelet starts the next pod at once, and that one waits for a Lease
// which another host renews. Only until then does a rule that expires keep it from its API server.
const (
	// kubeVIPGrace is how long kube-vip may take to drop the address and release the Lease.
	kubeVIPGrace = 10 * time.Second
	// takesOver is how long the next holder may take to answer, after its turn to try has come.
	takesOver = 10 * time.Second
)

// MoveAddress makes another host take the address that this node holds with kube-vip, and waits until that
// host answers there. It does nothing if this node holds none. If no other host can take the address, it
// warns. If one should but does not, the error is a fault with faults.CodeUnsafe, unless AllowOutage is set.
func (r *Restarter) MoveAddress(ctx context.Context) error {
	if !r.mayRunKubeVIP(ctx) {
		return nil
	}
	cl := r.survey(ctx)
	if cl.api == nil || cl.own == nil { // there is no other host, or kube-vip loses the Lease anyway
		return nil
	}
	m, err := r.planMove(ctx, cl.api)
	if err == nil && m != nil {
		err = m.run(ctx)
	}
	if err == nil || ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return r.outage(ctx, "the address of "+kubevip.Name+" has not moved to another host, so clients lose the API while this API server stops",
		err, "see the state of "+kubevip.Name+" on each host: hactl status")
}

// mayRunKubeVIP spares other clusters the requests. A DaemonSet's pod has no manifest here.
func (r *Restarter) mayRunKubeVIP(ctx context.Context) bool {
	pods, _ := r.Runtime.Sandboxes(ctx) // without the runtime, nothing can be stopped
	isNamed := func(s cri.Sandbox) bool { return s.Ready && strings.Contains(s.Pod, kubevip.Name) }
	return slices.ContainsFunc(pods, isNamed) || holders.Static(ctx, r.Host, r.Name) != nil
}

// move takes the address away from this node.
type move struct {
	*Restarter
	api kube.API // another node's
	own holders.KubeVIP
	// port is that of the API server, and probe the URL that has answered at the address; "" if none has.
	port, probe string
}

// planMove returns nil if there is nothing to move, or no host to move it to.
func (r *Restarter) planMove(ctx context.Context, api kube.API) (*move, error) {
	ctx, cancel := context.WithTimeout(ctx, wait.Outage)
	defer cancel()
	m := &move{Restarter: r, api: kube.Patient(api, wait.Busy)}
	all, err := holders.List(ctx, m.api, r.now())
	if err != nil {
		return nil, err
	}
	if static := holders.Static(ctx, r.Host, r.Name); static != nil { // a deleted Node has no mirror pods
		m.own = *static
	} else if i := slices.IndexFunc(all, func(k holders.KubeVIP) bool { return k.Node == r.Name }); i >= 0 {
		m.own = all[i]
	}
	if m.own.Lease.Name == "" {
		return nil, nil
	}
	holder, err := m.holder(ctx)
	if err != nil || !m.isThisHost(holder) {
		return nil, err
	}
	if !m.awaitSuccessor(ctx) {
		workflow.Warn(ctx, "no other host can take the address of "+kubevip.Name+", so its clients lose the API while this API server stops")
		return nil, nil
	}
	m.findProbe(ctx)
	return m, nil
}

func (m *move) holder(ctx context.Context) (string, error) {
	holder, err := holders.Holder(ctx, m.api, m.own.Lease)
	if apierrors.IsNotFound(err) {
		return "", nil
	}
	return holder, err
}

func (m *move) isThisHost(holder string) bool {
	return holders.Names(holder, m.Name) || holders.Names(holder, m.Hostname)
}

// awaitSuccessor reports whether another host can take the address. It waits for a kube-vip that is starting.
func (m *move) awaitSuccessor(ctx context.Context) (found bool) {
	_ = wait.For(ctx, wait.Busy, wait.Condition{
		What: "another " + kubevip.Name + " runs",
		Check: func(ctx context.Context) (bool, string, error) {
			var starting bool
			found, starting = m.hasSuccessor(ctx)
			return found || !starting, "", nil
		},
	})
	return found
}

// hasSuccessor reports whether another host can take the address, or else may soon.
func (m *move) hasSuccessor(ctx context.Context) (found, starting bool) {
	all, listErr := holders.List(ctx, m.api, m.now())
	servers, serversErr := roster.Pods(ctx, m.api, roster.APIServer)
	starting = listErr != nil || serversErr != nil
	for _, k := range all {
		if k.Node == m.Name || k.Lease.Namespace != m.own.Lease.Namespace || k.Lease.Name != m.own.Lease.Name {
			continue
		}
		starting = starting || k.State == string(kubevip.Starting)
		for _, server := range servers {
			at := roster.ServerURL(&server)
			if k.Works && server.Spec.NodeName == k.Node && at != "" && kube.Confirm(ctx, m.API(at)).State == kube.Ready {
				return true, false
			}
		}
	}
	return false, starting
}

// findProbe leaves the probe empty where the API server answers nobody without credentials.
func (m *move) findProbe(ctx context.Context) {
	if server, err := url.Parse(staticpods.ServerURL(ctx, m.Host)); err == nil {
		m.port = server.Port()
	}
	if len(m.own.Addresses) == 0 {
		return
	}
	m.probe = "https://" + net.JoinHostPort(m.own.Addresses[0], m.port) + "/readyz"
	if m.Healthy(ctx, m.probe) != nil {
		m.probe = ""
	}
}

func (m *move) run(ctx context.Context) error {
	workflow.Report(ctx, "moving the address of "+kubevip.Name+" to another host")
	limit := m.own.Lease.Handover() + takesOver
	// Without the rule, or if it uses another address, the next pod may get the Lease; check ends that one too.
	f, err := m.open(ctx, "", limit)
	defer f.close(ctx)
	if err == nil {
		_ = f.refuseLoopback(ctx, m.port)
	}
	if err := m.endPod(ctx); err != nil {
		return err
	}
	m.dropConnections(ctx)
	return wait.For(ctx, limit, wait.Condition{What: "another host answers at the address", Check: m.check})
}

func (m *move) endPod(ctx context.Context) error {
	pods, err := m.Runtime.Sandboxes(ctx)
	if err != nil {
		return err
	}
	pods = slices.DeleteFunc(pods, func(s cri.Sandbox) bool { return s.Namespace != m.own.Pod.Namespace || s.Pod != m.own.Pod.Name })
	return m.End(ctx, kubeVIPGrace, pods...)
}

// dropConnections ends this host's own connections to the address. They come from that address, too, so they
// would hang until their clients give up; kube-proxy takes over half a minute. Not every kernel can do this.
func (m *move) dropConnections(ctx context.Context) {
	for _, text := range m.own.Addresses {
		if address, err := netip.ParseAddr(text); err == nil {
			_, _ = m.Host.Exec(ctx, "ss", "-HKt", "src", netip.PrefixFrom(address, address.BitLen()).String())
		}
	}
}

func (m *move) check(ctx context.Context) (bool, string, error) {
	holder, err := m.holder(ctx)
	switch {
	case err != nil:
		return false, err.Error(), nil
	case holder == "":
		return false, "no host has taken the Lease", nil
	case m.isThisHost(holder):
		if err := m.endPod(ctx); err != nil {
			return false, "", err
		}
		m.release(ctx)
		return false, "this host has the Lease", nil
	case m.probe == "":
		return true, "", nil
	}
	limited, cancel := context.WithTimeout(ctx, time.Second) // a packet to the last holder is repeated only later
	defer cancel()
	return m.Healthy(limited, m.probe) == nil, textfile.Foreign(holder) + " has the Lease, but does not answer", nil
}

// release empties a Lease that the ended pod has left behind. The next check shows whether it has worked.
func (m *move) release(ctx context.Context) {
	l := &coordinationv1.Lease{ObjectMeta: metav1.ObjectMeta{Namespace: m.own.Lease.Namespace, Name: m.own.Lease.Name}}
	if m.api.Get(ctx, l) == nil && m.isThisHost(holderOf(l)) {
		release(l, m.now())
		_ = m.api.Update(ctx, l)
	}
}
