// Package podcheck runs the parts of hactl check on the hosts, so that traffic comes from every node. It has them
// record a state that passes, and asks what has changed since.
package podcheck

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hactl/hactl/app/cluster/advice"
	"github.com/hactl/hactl/app/cluster/failure"
	"github.com/hactl/hactl/app/cluster/fleet"
	"github.com/hactl/hactl/app/cluster/remote"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/health/check"
)

// Options select what is checked; see check.Task.
type Options struct {
	// Nodes are the only ones to check; none means all of the cluster, listed or not.
	Nodes            []string
	Namespace, Image string
	Limit            time.Duration
	SkipKubelets     bool
}

// Run checks the cluster of a control plane. A host that fails leaves its own paths unproven.
func Run(ctx context.Context, f *fleet.Fleet, lead *fleet.Host, o Options) (*check.Result, error) {
	r, _, err := Examine(ctx, f, lead, o)
	return r, err
}

// Examine is Run, and also returns what has changed on the hosts if a path is broken.
func Examine(ctx context.Context, f *fleet.Fleet, lead *fleet.Host, o Options) (r *check.Result, reports Reports, err error) {
	r, err = tryPaths(ctx, f, lead, o)
	isBroken := func(p check.Problem) bool { return p.State == check.Broken && p.Code != check.CodeAllTainted }
	if err == nil && !r.NoPodNetwork && slices.ContainsFunc(r.Problems, isBroken) {
		r.Changes, reports = Changes(ctx, f, troubleOf(r))
	}
	return r, reports, err
}

func tryPaths(ctx context.Context, f *fleet.Fleet, lead *fleet.Host, o Options) (*check.Result, error) {
	hosts := slices.DeleteFunc(slices.Clone(f.Hosts), func(h *fleet.Host) bool {
		return h != lead && (!h.Role.IsNode() || len(o.Nodes) > 0 && !slices.Contains(o.Nodes, h.Name))
	})
	var place []string
	if o.Namespace != "" {
		place = []string{"--namespace", o.Namespace}
	}
	idle := notForwarding(ctx, hosts, lead)
	setup, err := run[check.Setup](ctx, f, lead, nil, slices.Concat(o.startArguments(hosts), place)...)
	if err != nil {
		return nil, err
	}
	setup.NotForwarding = append(setup.NotForwarding, idle...)
	defer func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Minute)
		defer cancel()
		// Whatever stays expires.
		_, _ = lead.Run(ctx, fleet.Call{Argv: slices.Concat([]string{"hactl", "check", "finish"}, place, []string{"--", setup.ID})})
	}()
	var mu sync.Mutex
	seen := map[string]check.Observation{}
	hosts = slices.DeleteFunc(hosts, func(h *fleet.Host) bool {
		return setup.NoPodNetwork || !slices.Contains(setup.Nodes, h.Name) && !setup.Runs(h.Name)
	})
	fleet.Each(hosts, func(h *fleet.Host) {
		observed, failed := probe(ctx, f, h, setup.For(h.Name, lead.Name), o.Limit)
		mu.Lock()
		defer mu.Unlock()
		seen[h.Name] = observed
		if fleet.IsUnconfirmed(failed) { // which says nothing of this host, so the caller may try again
			err = failed
		}
	})
	if err != nil {
		return nil, err
	}
	origin := advice.Origin{Speaker: lead.Name, Listed: lead.Origin().Listed}
	return Readdressed(check.Judge(*setup, seen), origin), context.Cause(ctx)
}

// Readdressed makes the fixes of a result usable on the operator's machine, and returns it.
func Readdressed(r *check.Result, origin advice.Origin) *check.Result {
	for i, p := range r.Problems {
		r.Problems[i].Fix = origin.Fixes(p.Fix)
	}
	return r
}

// notForwarding reads the hosts' state before the test pods change it. The lead reads its own.
func notForwarding(ctx context.Context, hosts []*fleet.Host, lead *fleet.Host) (names []string) {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second) // a host that hangs shows in the check
	defer cancel()
	var mu sync.Mutex
	fleet.Each(hosts, func(h *fleet.Host) {
		if h == lead {
			return
		}
		value, _ := h.Query(ctx, fleet.Call{Argv: []string{"cat", check.ForwardingFile}})
		mu.Lock()
		defer mu.Unlock()
		if strings.TrimSpace(string(value)) == "0" {
			names = append(names, h.Name)
		}
	})
	return names
}

// mostArgument is the length up to which names go into one argument; Linux takes 128 KiB.
const mostArgument = 32 << 10

func (o Options) startArguments(probed []*fleet.Host) []string {
	args := []string{"start", "--timeout", o.Limit.String()}
	add := func(flag string, names []string) {
		for part := range slices.Chunk(names, mostArgument/256) {
			args = append(args, flag, strings.Join(part, ","))
		}
	}
	var names []string
	for _, h := range probed {
		names = append(names, h.Name)
	}
	add("--probed", names)
	add("--node", o.Nodes)
	if o.Image != "" {
		args = append(args, "--image", o.Image)
	}
	if o.SkipKubelets {
		args = append(args, "--skip-kubelets")
	}
	return args
}

func probe(ctx context.Context, f *fleet.Fleet, h *fleet.Host, setup check.Setup, limit time.Duration) (check.Observation, error) {
	// A host that hangs must not hold up the result of the others.
	ctx, cancel := context.WithTimeout(ctx, 5*time.Minute)
	defer cancel()
	args := []string{"probe", "--timeout", limit.String()}
	if h.Origin().Recovers { // after an outage of the API, kube-proxy pauses for up to a minute
		args = append(args, "--restart-proxy")
	}
	input, err := json.Marshal(setup)
	if err == nil {
		var seen *check.Observation
		if seen, err = run[check.Observation](ctx, f, h, input, args...); err == nil {
			return confined(reworded(*seen), h.Origin()), nil
		}
	}
	var seen check.Observation
	for _, kind := range []check.Kind{check.Endpoint, check.PodToPod, check.Service, check.PodToAPI, check.DNS} {
		seen.Paths = append(seen.Paths, check.Unprobed(kind, "", failure.AsFault(err).What))
	}
	return seen, err
}

// reworded keeps "this node" in a node's fixes from being taken for the lead. It names none, because the fixes of
// several nodes become one.
func reworded(seen check.Observation) check.Observation {
	var anyNode advice.Origin
	for _, c := range seen.Causes {
		for i, a := range c.Fix {
			c.Fix[i] = anyNode.Reword(a)
		}
	}
	return seen
}

// confined keeps the fixes of an untrusted node to itself. Readdressed takes all fixes for the lead's.
func confined(seen check.Observation, origin advice.Origin) check.Observation {
	if !origin.Untrusted {
		return seen
	}
	for _, c := range seen.Causes {
		for i, a := range c.Fix {
			c.Fix[i] = origin.Confine(a)
		}
	}
	return seen
}

// run runs a part of hactl check, and shows what it waits for.
func run[T check.Setup | check.Observation](ctx context.Context, f *fleet.Fleet, h *fleet.Host, input []byte, args ...string) (*T, error) {
	call := fleet.Call{Argv: append([]string{"hactl", "check"}, args...), Stdin: bytes.NewReader(input), Events: func(e fleet.Event) {
		if e.Kind == workflow.Progress || e.Kind == workflow.Warning {
			e.Host, e.Step = h.Name, "check"
			f.Notify(e)
		}
	}}
	data, err := h.Run(ctx, call)
	if errors.Is(err, remote.ErrDisconnected) {
		call.Stdin = bytes.NewReader(input)
		data, err = h.Run(ctx, call)
	}
	if err != nil {
		return nil, err
	}
	result := new(T)
	if err := json.Unmarshal(data, result); err != nil {
		return nil, fmt.Errorf("read the result of hactl check %s: %w", args[0], err)
	}
	return result, nil
}
