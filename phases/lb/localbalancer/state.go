package localbalancer

import (
	"context"
	"sync"
	"time"

	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/port/wait"
	"github.com/hactl/hactl/internal/report"
	"github.com/hactl/hactl/internal/workflow"
)

// State is how the local balancer of this node is.
type State struct {
	// Installed reports whether this node has a local balancer; otherwise all other fields
	// are empty.
	Installed bool `json:"installed"`
	Running   bool `json:"running"`
	// Used reports whether the kubelet uses it.
	Used    bool   `json:"usedByKubelet"`
	Address string `json:"address,omitempty"`
	// Registration is the address through which this node has joined, the last resort.
	Registration string        `json:"registration,omitempty"`
	Servers      []ServerState `json:"servers"`
}

// ServerState is an API server as this node sees it now.
type ServerState struct {
	Server
	Ready bool `json:"ready"`
	// Error says why it is not ready.
	Error string `json:"error,omitempty"`
}

// Read asks all API servers in the list whether they are ready, with the kubelet's
// credentials.
func (t *Task) Read(ctx context.Context) (*State, error) {
	s := &State{Servers: []ServerState{}}
	unit, err := nodefiles.ReadIfExists(ctx, t.Host, unitFile)
	if err != nil || unit == nil {
		return s, err
	}
	port, registration := Settings(unit)
	s.Installed, s.Address, s.Registration = true, Address(port), registration
	status, err := t.Host.Services().Status(ctx, Unit)
	if err != nil {
		return nil, err
	}
	s.Running = status.Active
	used, err := t.uses(ctx, "https://"+s.Address)
	if err != nil {
		return nil, err
	}
	s.Used = used == workflow.Done
	servers, err := readList(ctx, t.Host)
	if err != nil {
		return nil, err
	}
	s.Servers = make([]ServerState, len(servers))
	var asked sync.WaitGroup
	for i, server := range servers {
		asked.Go(func() {
			err := kube.Probe(ctx, t.API(server.Address.String()), wait.Prompt).Err
			s.Servers[i] = ServerState{Server: server, Ready: err == nil}
			if err != nil {
				s.Servers[i].Error = err.Error()
			}
		})
	}
	asked.Wait()
	return s, nil
}

// Healthy reports whether the kubelet can reach the cluster through the balancer. It does not
// if there is none.
func (s *State) Healthy() bool {
	if !s.Installed {
		return true
	}
	for _, server := range s.Servers {
		if server.Ready && s.Running && s.Used {
			return true
		}
	}
	return false
}

// Print writes the state for people.
func (s *State) Print(p *report.Printer) {
	if !s.Installed {
		p.Line("this node has no local balancer; to install it: hactl lb agent install")
		return
	}
	runs, used := "runs", "the kubelet uses it"
	if !s.Running {
		runs = "does not run"
	}
	if !s.Used {
		used = "the kubelet does not use it: hactl lb agent install"
	}
	p.Line("The local balancer at %s %s, and %s.", s.Address, runs, used)
	p.Line("")
	p.Table("API SERVER\tSTATE", func(row func(...string)) {
		for _, server := range s.Servers {
			state := "ready"
			if !server.Ready {
				state = server.Error
			}
			if server.Left != nil {
				state += ", not listed by the cluster since " + server.Left.Local().Format(time.DateTime)
			}
			row(server.Address.String(), state)
		}
	})
	p.Line("Without them, it uses the address through which this node has joined, %s.", s.Registration)
}
