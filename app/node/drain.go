package node

import (
	"cmp"
	"context"
	"encoding/json"
	"io"
	"slices"
	"time"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/controlplane/roster"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/drain"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/report"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/node/maintenance"
)

// DrainInput is what Drain and ForecastDrain need from their caller.
type DrainInput struct {
	// Names are the nodes; none means this one. Only a control plane can drain another, and only
	// ForecastDrain takes more than one.
	Names []string
	// Leaving are the nodes that are about to leave the cluster.
	Leaving []string
	Limit   time.Duration
	Consent drain.Consent
	// Remember makes later drains wait until this node's workloads are back.
	Remember bool
}

// Drain cordons a node and evicts its pods.
func Drain(ctx context.Context, a *app.App, in DrainInput, notify func(workflow.Event)) (*MaintenanceResult, error) {
	if len(in.Names) > 1 {
		return nil, faults.CodeUsage.Fault("only --dry-run takes more than one node", nil, "drain them one after the other")
	}
	m := app.NewMachine(a.Ports, false)
	defer m.Close()
	s := inspect(ctx, m)
	t, err := s.drainTask(ctx, in)
	if err != nil {
		return nil, err
	}
	return s.run(ctx, maintenance.DrainPhases(), t, "drained", notify)
}

// drainTask returns the task for the first node, if this machine may act on all that the input names.
func (s *survey) drainTask(ctx context.Context, in DrainInput) (*maintenance.Task, error) {
	for _, name := range slices.Concat(in.Names, in.Leaving) {
		if !roster.IsHost(name) {
			return nil, faults.CodeUsage.Fault(textfile.Foreign(name)+" is not the name of a node", nil).With(
				faults.Here.Run("to list them", "hactl status"))
		}
	}
	t := s.task(ctx)
	t.Name, t.Limit, t.Consent, t.Leaving = cmp.Or(append(slices.Clip(in.Names), t.Name)...), in.Limit, in.Consent, in.Leaving
	t.Remember = in.Remember
	other := slices.ContainsFunc(in.Names, func(name string) bool { return name != s.NodeName })
	if t.API == nil || (other || len(in.Leaving) > 0) && s.Role != nodeinfo.ControlPlane {
		return nil, faults.CodeUsage.Fault("this machine has no credentials to drain "+t.Name, s.unreadable(),
			"run this as root on that node, or with its name on a control plane")
	}
	return t, nil
}

// DrainForecast is the result of ForecastDrain.
type DrainForecast struct {
	nodeinfo.DrainForecast
	// Refusals say why a drain would not begin.
	Refusals []faults.Finding `json:"refusals,omitempty"`
}

// Code is that of a refusal if there would be one.
func (r *DrainForecast) Code() faults.Code {
	if len(r.Refusals) > 0 {
		return faults.CodeUnsafe
	}
	return 0
}

// Text writes the result for people.
func (r *DrainForecast) Text(w io.Writer) error {
	p := report.To(w)
	for _, d := range r.Nodes {
		lines := drain.Consequences(d)
		for _, v := range d.Volumes {
			lines = append(lines, textfile.Foreign("it has the only copy of the volume "+v.Name+" of the claim "+v.Claim))
		}
		if len(lines) == 0 && drain.Refusal(d, drain.Consent{}) == nil {
			lines = []string{"all of its workloads stay available"}
		}
		for _, line := range lines {
			p.Line("%s: %s", d.Node, line)
		}
	}
	for _, target := range r.Unmatched {
		p.Line("warning: %s", drain.Unmatched(target))
	}
	for _, f := range r.Refusals {
		p.Line("refused: %s", f.What)
		if f.Why != "" {
			p.Line("  why    %s", f.Why)
		}
		for _, fix := range f.Fix.Texts() {
			p.Line("  fix    %s", fix)
		}
	}
	return p.Err
}

// ForecastDrain says what Drain would do to the workloads of each node, and changes nothing.
func ForecastDrain(ctx context.Context, a *app.App, in DrainInput) (*DrainForecast, error) {
	m := app.NewMachine(a.Ports, false)
	defer m.Close()
	t, err := inspect(ctx, m).drainTask(ctx, in)
	if err != nil {
		return nil, err
	}
	if len(in.Names) == 0 {
		in.Names = []string{t.Name}
	}
	forecast, err := drain.Forecast(ctx, t.API, in.Names, in.Leaving, in.Consent)
	if err != nil {
		return nil, err
	}
	r := &DrainForecast{DrainForecast: *forecast}
	for _, d := range forecast.Nodes {
		fault := drain.Refusal(d, in.Consent)
		if fault == nil {
			continue
		}
		finding := faults.Finding{What: fault.What, Fix: fault.Fixes}
		if fault.Why != nil {
			finding.Why = fault.Why.Error()
		}
		r.Refusals = append(r.Refusals, finding)
	}
	return r, nil
}

// AwaitInput is what Await needs from its caller.
type AwaitInput struct {
	// Forecast is a result of ForecastDrain, in JSON. With Remembered, the remembered drains take its place.
	Forecast   []byte
	Remembered bool
	Limit      time.Duration
	Consent    drain.Consent
}

// Await waits until the workloads of drained nodes are as available as they were.
func Await(ctx context.Context, a *app.App, in AwaitInput, notify func(workflow.Event)) (*MaintenanceResult, error) {
	before, err := decodeForecast(in.Forecast)
	if err != nil && !in.Remembered {
		return nil, err
	}
	m := app.NewMachine(a.Ports, false)
	defer m.Close()
	s := inspect(ctx, m)
	if s.Role != nodeinfo.ControlPlane {
		return nil, faults.CodeUsage.Fault("only a control plane can see all workloads", s.unreadable(), "run this as root on one of them")
	}
	t := s.task(ctx)
	list := []workflow.Phase[maintenance.Task]{{
		Name: "wait", Title: "wait until the workloads are available again",
		Apply: func(ctx context.Context, t *maintenance.Task) error {
			if in.Remembered {
				t.Name = "the drained nodes"
				return drain.AwaitRemembered(ctx, t.API, in.Limit, in.Consent)
			}
			t.Name = textfile.Foreign(before.Nodes[0].Node)
			return drain.Await(ctx, t.API, in.Limit, before, in.Consent)
		},
	}}
	return s.run(ctx, list, t, "available", notify)
}

// decodeForecast takes the result, or the whole line of the output that has it.
func decodeForecast(data []byte) (nodeinfo.DrainForecast, error) {
	var line struct {
		nodeinfo.DrainForecast
		Result nodeinfo.DrainForecast `json:"result"`
	}
	err := json.Unmarshal(textfile.Decode(data), &line)
	nodes := append(line.Nodes, line.Result.Nodes...)
	if err != nil || len(nodes) == 0 {
		return nodeinfo.DrainForecast{}, faults.CodeUsage.Fault("the input is not the forecast of a drain", err).With(
			faults.Here.Run("save one before the drain", "hactl node drain --dry-run --output json NAME"))
	}
	return nodeinfo.DrainForecast{Nodes: nodes}, nil
}
