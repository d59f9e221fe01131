//go:build linux

package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/hactl/hactl/e2e/nodes"
)

// healthyLimit is how long the cluster may take to be healthy after a fault.
const healthyLimit = 2 * time.Minute

// waitHealthy waits until the cluster is healthy. Then it checks for lost
// writes, members with different data, stale members and a second cluster, and
// finally waits for a good hactl status on the given control plane.
func (c *cluster) waitHealthy(ctx context.Context, on string) error {
	if err := waitFor(ctx, healthyLimit, "all nodes and members are healthy", c.checkHealth); err != nil {
		return err
	}
	if err := c.load.waitWrite(ctx, healthyLimit); err != nil {
		return err
	}
	if err := c.verify(ctx); err != nil {
		return err
	}
	return waitFor(ctx, healthyLimit, "hactl status on "+on+" finds nothing that needs attention", func(ctx context.Context) error {
		return c.checkStatus(ctx, c.node(on))
	})
}

// waitOthersHealthy waits until all nodes are healthy, except the named one, if any.
func (c *cluster) waitOthersHealthy(ctx context.Context, name string) error {
	what := "all nodes are healthy"
	if name != "" {
		what = "all nodes except " + name + " are healthy"
	}
	return waitFor(ctx, healthyLimit, what, func(ctx context.Context) error {
		looking, ctx := errgroup.WithContext(ctx)
		c.checkServices(ctx, looking, name)
		for _, other := range planes {
			if other == name {
				continue
			}
			looking.Go(func() error {
				v, err := c.view(ctx, other)
				if err == nil && v.leader == 0 {
					err = errors.New("no leader")
				}
				return annotate("etcd on "+other, err)
			})
		}
		return looking.Wait()
	})
}

// checkServices checks the servers on all nodes except one.
func (c *cluster) checkServices(ctx context.Context, looking *errgroup.Group, but string) {
	for _, name := range members {
		if name == but {
			continue
		}
		looking.Go(func() error { return c.checkKubelet(ctx, c.node(name)) })
		if c.node(name).Role() == nodes.ControlPlane {
			looking.Go(func() error { return c.checkAPIServer(ctx, c.node(name)) })
		}
	}
	looking.Go(func() error {
		_, err := c.client.request(ctx, http.MethodGet, c.lab.Endpoint(), "/readyz", nil)
		return annotate("the load balancer", err)
	})
}

// checkHealth checks the cluster from outside of its nodes.
func (c *cluster) checkHealth(ctx context.Context) error {
	looking, ctx := errgroup.WithContext(ctx)
	c.checkServices(ctx, looking, "")
	looking.Go(func() error { return annotate("the nodes", c.checkNodes(ctx)) })
	looking.Go(func() error {
		_, err := c.memberViews(ctx)
		return err
	})
	return looking.Wait()
}

func annotate(what string, err error) error {
	if err != nil {
		return fmt.Errorf("%s: %w", what, err)
	}
	return nil
}

// checkAPIServer checks the API server on a control plane.
func (c *cluster) checkAPIServer(ctx context.Context, n *nodes.Node) error {
	_, err := c.client.request(ctx, http.MethodGet, n.Address().String()+":6443", "/readyz", nil)
	return annotate("kube-apiserver on "+n.Name(), err)
}

// checkKubelet connects to a kubelet, because its status in the API can be a

// minute old.
func (c *cluster) checkKubelet(ctx context.Context, n *nodes.Node) error {
	conn, err := c.lab.Dial(ctx, "tcp", n.Address().String()+":10250")
	if err != nil {
		return annotate("kubelet on "+n.Name(), err)
	}
	return conn.Close()
}

// nodeList has the needed fields of the API's nodes.
type nodeList struct {
	Items []struct {
		Metadata struct {
			Name   string
			Labels map[string]string
		}
		Status struct {
			Conditions []struct{ Type, Status string }
		}
	}
}

// checkNodes checks that the cluster has the right nodes, and all are Ready.
func (c *cluster) checkNodes(ctx context.Context) error {
	list, err := get[nodeList](ctx, c.client, c.lab.Endpoint(), "/api/v1/nodes")
	if err != nil {
		return err
	}
	var names []string
	for _, n := range list.Items {
		names = append(names, n.Metadata.Name)
		is := func(x struct{ Type, Status string }) bool { return x.Type == "Ready" && x.Status == "True" }
		if !slices.ContainsFunc(n.Status.Conditions, is) {
			return fmt.Errorf("%s is not Ready", n.Metadata.Name)
		}
		_, plane := n.Metadata.Labels["node-role.kubernetes.io/control-plane"]
		if plane != slices.Contains(planes, n.Metadata.Name) {
			return fmt.Errorf("%s has the wrong labels for its role", n.Metadata.Name)
		}
	}
	return sameNames("nodes", names, members)
}

// sameNames compares names in any order.
func sameNames(what string, got, want []string) error {
	got, want = slices.Sorted(slices.Values(got)), slices.Sorted(slices.Values(want))
	if !slices.Equal(got, want) {
		return fmt.Errorf("the %s are %s, want %s", what, strings.Join(got, " "), strings.Join(want, " "))
	}
	return nil
}

// checkStatus runs hactl status on a node.
func (c *cluster) checkStatus(ctx context.Context, n *nodes.Node) error {
	r, err := n.Run(ctx, "hactl", "status", "-o", "json")
	var exit *nodes.ExitError
	if err != nil && !errors.As(err, &exit) {
		return err
	}
	o := parseOutput(r.Stdout)
	var s struct {
		Healthy        bool
		NeedsAttention []struct{ What string }
	}
	if err := json.Unmarshal(o.result, &s); err != nil {
		return fmt.Errorf("exit code %d and no result: %s%s", r.Code, r.Stdout, r.Stderr)
	}
	if s.Healthy != (r.Code == 0) {
		return fmt.Errorf("exit code %d, healthy %t", r.Code, s.Healthy)
	}
	var what []string
	for _, f := range s.NeedsAttention {
		what = append(what, f.What)
	}
	if r.Code != 0 {
		return errors.New(strings.Join(what, "; "))
	}
	return nil
}
