package plan

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/hactl/hactl/app/cluster/advice"
	"github.com/hactl/hactl/app/cluster/plan/view"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/report"
	"github.com/hactl/hactl/phases/addons/chart"
)

const applyFirst = "first apply the file without --forget-old"

// checkForgottenPorts refuses --forget-old while a part of the cluster may use a previous port. An unfinished rollout
// alone does not count, because it may be an earlier run with that flag.
func (a *applier) checkForgottenPorts() {
	c := a.State.Cluster
	if c == nil || !a.options.ForgetOld {
		return
	}
	old := a.portsKeptFrom(c.Config)
	if old != "" && a.endpointMoves(c.Config) {
		a.fail(faults.CodeUnsafe.Fault(fmt.Sprint("nodes may still use port ", old), nil, applyFirst))
		return
	}
	for _, port := range old.Ports() {
		a.checkNodesHaveLeft(port)
		a.checkChartsHaveLeft(port)
	}
}

// checkNodesHaveLeft refuses a port that a node's kubeconfig has, and any port while a node is behind and cannot be asked.
func (a *applier) checkNodesHaveLeft(port uint16) {
	var behind, users []string
	if unfinished := a.State.Cluster.Status.Rollout; unfinished != nil {
		behind = unfinished.Remaining
	}
	fixes := []string{applyFirst, "if that does not reach them: hactl help configuration.md nodes-use-an-old-address"}
	for _, h := range a.joined(spec.ControlPlane, spec.Worker) {
		f := a.Facts(h)
		if f != nil && (a.isBalancedAt(f.Kubelet.Server, port) || a.isBalancedAt(f.Cluster.Server, port)) {
			users = append(users, h.Name)
		}
	}
	users = append(users, where(behind, func(name string) bool { return a.State.Hosts[name] == nil })...)
	if len(users) == 0 {
		return
	}
	if !slices.ContainsFunc(users, func(name string) bool { return slices.Contains(behind, name) }) { // an apply would pass them by
		fixes = []string{"on one after the other: " + advice.On(users[0], "hactl node refresh"),
			"if that keeps the port: hactl help configuration.md nodes-use-an-old-address"}
	}
	a.fail(faults.CodeUnsafe.Fault(fmt.Sprint("nodes may still use port ", port),
		errors.New("these have not followed: "+textfile.Foreign(report.Names(users, report.Most))), fixes...))
}

// isBalancedAt reports whether a URL may lead to a load balancer's port, under whatever name. A node's own balancer and
// the API servers may have the same port.
func (a *applier) isBalancedAt(url string, port uint16) bool {
	server := view.ServerOf(url)
	address, _ := netip.ParseAddr(server.Host) // it may be a name
	isAPIServer := slices.ContainsFunc(a.Spec.Hosts, func(h spec.Host) bool {
		return h.Role == spec.ControlPlane && a.Spec.APIServer(h).String() == server.String()
	})
	return server.Port == port && !address.IsLoopback() && !isAPIServer
}

// checkChartsHaveLeft refuses a port that the values of a chart have, in the file or perhaps still in its release.
func (a *applier) checkChartsHaveLeft(port uint16) {
	endpoint := a.EndpointOf(a.State.Cluster.Config)
	for _, c := range a.Spec.Charts {
		keys := keysWithPort(c.Values, config.HostPort{Host: endpoint.Host, Port: port})
		switch {
		case len(keys) > 0:
			a.fail(faults.CodeUnsafe.Fault(fmt.Sprintf("the chart %s has port %d in %s", c.Name, port, listKeys(keys)), nil,
				fmt.Sprintf("change that to %d, and %s", endpoint.Port, applyFirst)))
		case a.followsEndpoint(c):
			a.fail(faults.CodeUnsafe.Fault(fmt.Sprintf("the chart %s may still use port %d", c.Name, port),
				errors.New("its values have the endpoint, and its release differs from the file"), applyFirst))
		}
	}
}

// keysWithPort returns the values of a chart that have the port of an address, in one object with its host.
func keysWithPort(values []byte, address config.HostPort) []string {
	parent := func(key string) string { return key[:strings.LastIndex(key, ".")+1] }
	withHost := chart.KeysWithHost(values, address.Host)
	return where(chart.KeysWithHost(values, fmt.Sprint(address.Port)), func(key string) bool {
		return slices.ContainsFunc(withHost, func(other string) bool { return parent(other) == parent(key) })
	})
}
