package preflight

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"
	"syscall"

	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/machine/listeners"
)

// The ports of a control-plane node (kubeadm v1.37
// cmd/kubeadm/app/constants/constants.go).
const (
	schedulerPort  = 10259
	managerPort    = 10257
	kubeletPort    = 10250
	etcdClientPort = 2379
	etcdPeerPort   = 2380
)

// port is a port that a component will listen on.
type port struct {
	number    int
	component string // the name of its program
	on        []string
	fix       string // another way out, may be empty
}

// ports are those of a control-plane node.
func (t *Task) ports() []port {
	list := []port{
		{number: t.BindPort, component: "kube-apiserver", fix: "or let kube-apiserver use another port: --apiserver-bind-port"},
		{number: schedulerPort, component: "kube-scheduler"},
		{number: managerPort, component: "kube-controller-manager"},
		{number: kubeletPort, component: "kubelet"},
	}
	if t.ExternalEtcd {
		return list
	}
	return append(list, t.etcdPorts()...)
}

// etcdPorts are those that etcd serves: the first on two
// addresses, the second being the loopback's.
func (t *Task) etcdPorts() []port {
	on := []string{t.AdvertiseAddress.String(), "127.0.0.1"}
	if t.AdvertiseAddress.Is6() {
		on[1] = "::1"
	}
	return []port{{number: etcdClientPort, component: "etcd", on: on}, {number: etcdPeerPort, component: "etcd", on: on[:1]}}
}

// portChecks report ports that are in use.
func (i *inspection) portChecks(list ...port) []faults.Check {
	var checks []faults.Check
	for _, p := range list {
		if p.on == nil {
			p.on = []string{""} // all addresses
		}
		checks = append(checks, faults.Check{Name: fmt.Sprintf("Port-%d", p.number), Run: func(ctx context.Context) error { return i.free(ctx, p) }})
	}
	return checks
}

// free reports a port that is in use, unless by this node's own component.
func (i *inspection) free(ctx context.Context, p port) error {
	for _, address := range p.on {
		err := i.Listen(net.JoinHostPort(address, strconv.Itoa(p.number)))
		switch {
		case err == nil, errors.Is(err, syscall.EADDRNOTAVAIL):
			// Another check reports that the machine lacks the address.
		case errors.Is(err, syscall.EADDRINUSE):
			holders := listeners.Find(ctx, i.Host, p.number)
			if i.resumed && ownedBy(p.component, holders) {
				return nil
			}
			return taken(p, holders)
		default:
			return listeners.Unusable(p.number, err)
		}
	}
	return nil
}

// ownedBy says whether only the component is known to listen.
func ownedBy(component string, holders []listeners.Listener) bool {
	for _, h := range holders {
		if h.Name == "" || !strings.HasPrefix(component, h.Name) {
			return false
		}
	}
	return true
}

func taken(p port, holders []listeners.Listener) error {
	what := fmt.Sprintf("port %d is taken", p.number)
	fix := faults.Say(listeners.HowToFind(p.number))
	var why error
	if len(holders) > 0 {
		h := holders[0]
		why = fmt.Errorf("%s (pid %s) listens on it", h.Name, h.PID)
		fix = faults.Here.Run("stop "+h.Name+"; to see the service that it belongs to", "systemctl status "+h.PID)
		if ownedBy(p.component, holders) {
			fix = faults.Here.Run("if this machine is a node already and should not be", "hactl reset")
		}
	}
	f := faults.CodePreflight.Fault(what, why).With(fix)
	if p.fix != "" {
		f.With(faults.Say(p.fix))
	}
	return f
}
