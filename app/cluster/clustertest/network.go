package clustertest

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/hactl/hactl/app/cluster/remote"
	"github.com/hactl/hactl/internal/addons/netpolicy"
	"github.com/hactl/hactl/internal/controlplane/profile"
	"github.com/hactl/hactl/internal/machine/firewall"
	"github.com/hactl/hactl/phases/health/check"
	"github.com/hactl/hactl/phases/machine/trynetwork"
)

// values returns those of a flag that takes lists, and can be repeated.
func (p *process) values(flag string) (list []string) {
	for i, word := range p.argv {
		if value, joined := strings.CutPrefix(word, flag+"="); joined {
			list = append(list, value)
		} else if word == flag {
			list = append(list, strings.Split(p.argv[i+1], ",")...)
		}
	}
	return list
}

func (p *process) startCheck() error {
	if !p.serves(p.m) {
		return refusal("the API does not answer")
	}
	s := check.Setup{ID: "hactl-check-" + p.newID(), Nodes: p.values("--node"), NoPodNetwork: len(p.objects) == 0}
	if len(s.Nodes) == 0 {
		s.Nodes = slices.Sorted(maps.Keys(p.Nodes))
	}
	p.Checked = append(p.Checked, strings.Join(s.Nodes, ","))
	for _, name := range slices.Compact(slices.Sorted(slices.Values(append([]string{p.m.Hostname}, s.Nodes...)))) {
		if p.Nodes[name] == nil {
			return refusal("the cluster has no node " + name)
		}
		path := check.Path{Kind: check.PodStart, From: name, State: check.Broken, Detail: "the node is off"}
		if p.Machines[name].runs() && !s.NoPodNetwork {
			path.State, s.Pods = check.Works, append(s.Pods, check.Target{Node: name})
		}
		s.Paths = append(s.Paths, path)
		if p.Policies.Mode == netpolicy.Enforce && p.Policies.CutsOff == name {
			s.Paths = append(s.Paths, check.Path{Kind: check.DNS, From: name, State: check.Broken, Detail: "a policy rejects it"})
		}
	}
	if !p.has("--skip-kubelets") {
		s.Paths = append(s.Paths, p.pathsToKubelets(s.Nodes)...)
	}
	p.result = encode(s)
	return nil
}

// pathsToKubelets returns the paths with an end among the checked nodes. An API server that verifies kubelets
// refuses one that has yet to get a serving certificate.
func (p *process) pathsToKubelets(checked []string) (paths []check.Path) {
	isStrict := func(name string) bool { return profile.VerifiesKubelets(p.Config) != p.Nodes[name].hasOtherTrust }
	all := slices.Sorted(maps.Keys(p.Nodes))
	for _, server := range all {
		if !p.Nodes[server].controlPlane {
			continue
		}
		for _, node := range all {
			path := check.Path{Kind: check.Kubelet, From: server, To: node, State: check.Works}
			if isStrict(server) && !isStrict(node) {
				path.State = check.Broken
				path.Detail = "tls: failed to verify certificate"
			}
			if slices.Contains(checked, server) || slices.Contains(checked, node) {
				paths = append(paths, path)
			}
		}
	}
	return paths
}

func (p *process) probe() error {
	var s check.Setup
	if err := json.Unmarshal(p.stdin, &s); err != nil {
		return err
	}
	var seen check.Observation
	add := func(kind check.Kind, to string, broken bool) {
		path := check.Path{Kind: kind, To: to, State: check.Works}
		if broken {
			path.State, path.Detail = check.Broken, "no answer"
		}
		seen.Paths = append(seen.Paths, path)
	}
	for _, kind := range []check.Kind{check.Endpoint, check.Service, check.PodToAPI, check.DNS} {
		add(kind, "", p.m.Breaks == kind)
	}
	for _, peer := range s.Pods {
		if peer.Node != p.m.Hostname {
			add(check.PodToPod, peer.Node, p.m.Breaks == check.PodToPod || p.Machines[peer.Node].Breaks == check.PodToPod)
		}
	}
	p.result = encode(seen)
	return nil
}

// openFirewall is node prepare phase firewall.
func (p *process) openFirewall() error {
	if p.has("--dry-run") && len(p.m.Closed) > 0 {
		p.result = `{"dryRun": {"machine": [{"action": "run"}]}}`
	} else {
		p.m.Closed = nil
	}
	return nil
}

// tryNetwork is hactl node try-network. It begins and ends with the world locked.
func (l *link) tryNetwork(c remote.Command) (int, error) {
	w, lines := l.operator.World, bufio.NewReader(c.Stdin)
	after := func(phase string) []byte {
		w.mu.Unlock()
		defer w.mu.Lock()
		fmt.Fprintf(c.Stdout, `{"type":"event","phase":%q,"kind":"finished"}`+"\n", phase)
		line, _ := lines.ReadBytes('\n')
		return line
	}
	var order trynetwork.Order
	if err := json.Unmarshal(after(""), &order); err != nil {
		return writeError(c.Stdout, err, ""), nil
	}
	m, r := l.machine, trynetwork.Report{Firewall: firewall.Kind(l.machine.Firewall)}
	m.listens, m.heard = order.Listen, nil
	after(trynetwork.Listen)
	for _, peer := range order.Peers {
		to := w.byAddress[peer.Address.String()]
		for _, port := range peer.TCP {
			if what := firewall.TCP(int(port)); slices.Contains(to.Closed, what) || !peer.Running && !slices.Contains(to.listens, port) {
				r.Failed = append(r.Failed, trynetwork.Traffic{Peer: peer.Address, What: what, Error: "no answer"})
			}
		}
		for _, what := range peer.Send {
			if !slices.Contains(to.Closed, what) {
				to.heard = append(to.heard, trynetwork.Traffic{Peer: order.Address, What: what})
			}
		}
	}
	if order.Free.IsValid() && w.byAddress[order.Free.String()] != nil {
		r.Taken = "a machine has it"
	}
	after(trynetwork.Send)
	r.Heard = slices.DeleteFunc(m.heard, func(t trynetwork.Traffic) bool { return !slices.Contains(order.Hear, t.What) })
	m.listens, m.heard = nil, nil
	_, err := io.WriteString(c.Stdout, `{"type":"result","result":`+encode(r)+"}\n")
	return 0, err
}
