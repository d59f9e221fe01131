package observe

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"golang.org/x/sync/errgroup"
	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/app/cluster/failure"
	"github.com/hactl/hactl/app/cluster/fleet"
	"github.com/hactl/hactl/app/cluster/plan"
	"github.com/hactl/hactl/app/cluster/plan/view"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/kubeadm"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/phases/health"
)

// Status returns the status from the first of the control planes that reaches the API. If none
// does, it returns an error, and also a partial status if there is one.
func Status(ctx context.Context, planes []*fleet.Host) (*health.Status, *fleet.Host, error) {
	return firstStatus(ctx, planes, "status", "--skip-diff")
}

// PatientStatus is Status, but does not begin with a short attempt. It takes long if a host of the cluster is dead.
func PatientStatus(ctx context.Context, planes []*fleet.Host) (*health.Status, *fleet.Host, error) {
	return firstStatus(ctx, planes, withPatience([]string{"status", "--skip-diff"})...)
}

func withPatience(args []string) []string {
	if slices.Contains(args, "--timeout") {
		return args
	}
	return slices.Concat(args, []string{"--timeout", patientStatus})
}

const (
	// patientStatus is how long a further attempt at a status may take.
	patientStatus = "15s"
	// patientAttempts is how many of those a busy host gets.
	patientAttempts = 4
)

// askPatiently returns a status that has had more time, or the given one. A host that runs out of time takes slow
// members and services for dead, so its findings are asked for again.
func askPatiently(ctx context.Context, h *fleet.Host, s *health.Status, args []string) *health.Status {
	for range patientAttempts {
		again, err := fleet.Ask[health.Status](ctx, h, withPatience(args)...)
		if err != nil {
			break
		}
		s = again
		isInDoubt := s.Report != nil && s.Incomplete && len(s.Findings) > 0 && s.Nodes.Error == ""
		if !isInDoubt {
			break
		}
	}
	return s
}

// onlySlow reports whether more time could complete a status, or get an answer from the etcd member
// of a control plane that answers itself.
func onlySlow(s *health.Status, planes []*fleet.Host) bool {
	if s.Report == nil || s.Etcd.MayFail < 0 {
		return false
	}
	return s.Incomplete || slices.ContainsFunc(s.Etcd.Members, func(m health.Member) bool {
		return m.Error != "" && slices.ContainsFunc(planes, func(h *fleet.Host) bool { return h.Name == m.Name })
	})
}

func firstStatus(ctx context.Context, planes []*fleet.Host, args ...string) (status *health.Status, _ *fleet.Host, _ error) {
	var problems failure.List
	waited := false
	for _, h := range planes {
		s, err := fleet.Ask[health.Status](ctx, h, args...)
		if err == nil && !waited && onlySlow(s, planes) {
			waited = true
			s = askPatiently(ctx, h, s, args)
		}
		if err == nil && s.Report != nil {
			h.Origin().Findings(s.Findings)
			for i, d := range s.Down {
				s.Down[i].Fix = h.Origin().Fixes(d.Fix)
			}
			s.Advice = h.Origin().Quoted(s.Advice)
		}
		switch {
		case err != nil:
		case s.Report == nil:
			err = errors.New("its status is empty")
		case s.Nodes.Error != "":
			status, err = s, errors.New(textfile.Foreign(s.Nodes.Error))
		default:
			return s, h, nil
		}
		problems.Add(h.Name, err)
	}
	return status, nil, cmp.Or(problems.Err(), errors.New("no host that answers is a control plane"))
}

// Config returns the configuration that a cluster has recorded.
func Config(ctx context.Context, h *fleet.Host) (*config.Cluster, error) {
	printed, err := fleet.Ask[struct{ Config string }](ctx, h, "config", "print", "cluster")
	if err != nil {
		return nil, err
	}
	docs, err := kubeadm.DecodeStored("the cluster's configuration", []byte(printed.Config))
	if err != nil || docs.Init == nil {
		return nil, cmp.Or(err, errors.New("the cluster's configuration has no ClusterConfiguration"))
	}
	docs.Init.Cluster.Default()
	return &docs.Init.Cluster, nil
}

func (o *observer) etcd(ctx context.Context) {
	for _, h := range o.fleet.Hosts {
		if f := o.state.Hosts[h.Name]; f == nil || h.Role != spec.Etcd || f.Role != nodeinfo.EtcdHost {
			continue
		}
		etcd, err := fleet.Ask[health.Etcd](ctx, h, plan.EtcdArgs(h.Host, "status")...)
		if err == nil && etcd.Voters > 0 && etcd.MayFail >= 0 {
			o.state.Etcd = etcd
			return
		}
	}
}

// planesOf returns the control planes, first those that stay.
func planesOf(f *fleet.Fleet) []*fleet.Host {
	var staying, leaving []*fleet.Host
	for _, h := range f.Hosts {
		switch {
		case h.Role != spec.ControlPlane:
		case h.Absent:
			leaving = append(leaving, h)
		default:
			staying = append(staying, h)
		}
	}
	return append(staying, leaving...)
}

// cluster asks one control plane, preferably one that stays. Workers are never asked.
func (o *observer) cluster(ctx context.Context) error {
	joined := slices.DeleteFunc(planesOf(o.fleet), func(h *fleet.Host) bool { return !o.state.Hosts[h.Name].Joined() })
	status, via, err := o.status(ctx, joined)
	if err == nil {
		staying := slices.DeleteFunc(slices.Clone(joined), func(h *fleet.Host) bool { return h.Absent })
		status, via = o.preferServing(ctx, staying, status, via)
	}
	if err != nil {
		o.state.Unavailable = err
		o.partial = status
		return nil
	}
	o.state.Cluster = &view.Cluster{Via: via.Name, Status: status}
	if err := o.checkPort(via, status); err != nil {
		return failure.On(via.Name, err)
	}
	var group errgroup.Group
	group.Go(func() error { return o.identity(ctx, via) })
	if o.asks.Pods {
		o.state.Cluster.Pods = o.pods(ctx, via)
	}
	if o.asks.Nodes {
		group.Go(func() error {
			if err := o.nodes(ctx, via); err != nil || !o.asks.Owners {
				return err
			}
			return o.managed(ctx, via)
		})
	}
	if o.asks.Addons {
		group.Go(func() error { return o.manifests(ctx, via) })
		group.Go(func() error { return o.recordedAddons(ctx, via) })
	}
	if o.asks.ProxyServer {
		group.Go(func() error { return o.proxyServer(ctx, via) })
	}
	return failure.On(via.Name, group.Wait())
}

// preferServing turns to another control plane if one has its status only by way of the endpoint:
// kubectl needs a host's own API server, at the file's address.
func (o *observer) preferServing(ctx context.Context, planes []*fleet.Host, status *health.Status, via *fleet.Host) (*health.Status, *fleet.Host) {
	isDown := func(h *fleet.Host) bool {
		return !slices.ContainsFunc(status.APIServers.Items, func(s health.APIServer) bool {
			return s.State == health.OK && s.URL == o.spec.APIServer(h.Host).URL()
		})
	}
	if !isDown(via) {
		return status, via
	}
	better, other, err := Status(ctx, slices.DeleteFunc(slices.Clone(planes), isDown))
	if err != nil {
		return status, via
	}
	return better, other
}

// checkPort refuses another port than the API servers have, to which kubectl would get no connection.
func (o *observer) checkPort(via *fleet.Host, status *health.Status) error {
	if !o.asks.RequirePort {
		return nil
	}
	for _, s := range status.APIServers.Items {
		if port := view.ServerOf(s.URL).Port; s.Name == via.Name && port != 0 && port != o.spec.APIServer(via.Host).Port {
			return faults.CodeUsage.Fault(fmt.Sprintf("its API server has the port %d, which cannot change", port), nil,
				fmt.Sprintf("in the InitConfiguration, set localAPIEndpoint: {bindPort: %d}", port))
		}
	}
	return nil
}

// nodes leaves out each Node's status, which is most of its size.
func (o *observer) nodes(ctx context.Context, via *fleet.Host) error {
	const parts = `jsonpath={range .items[*]}"{.metadata.name}" [{.metadata.annotations}] [{.metadata.labels}] {.spec}{end}`
	out, err := via.Query(ctx, fleet.Call{Argv: plan.Kubectl(o.spec, via.Host, "get", "nodes", "--output", parts)})
	if err != nil {
		return err
	}
	nodes := map[string]corev1.Node{}
	for values := json.NewDecoder(bytes.NewReader(out)); values.More(); {
		var n corev1.Node
		var annotations, labels [1]map[string]string
		if err := errors.Join(values.Decode(&n.Name), values.Decode(&annotations), values.Decode(&labels), values.Decode(&n.Spec)); err != nil {
			return fmt.Errorf("read the list of nodes: %w", err)
		}
		n.Annotations, n.Labels = annotations[0], labels[0]
		nodes[n.Name] = n
	}
	o.state.Cluster.Nodes = nodes
	o.nodeAges(ctx, via)
	return nil
}
