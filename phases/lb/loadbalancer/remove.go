package loadbalancer

import (
	"bytes"
	"context"
	"errors"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/templates/lbfiles"
)

// RemovePhase is phase load-balancer of reset: it takes away what init and
// join made of HAProxy, Keepalived and the unit that follows the control
// planes. Keepalived goes first, so that another control plane takes the
// virtual address over at once. What lb install made, or someone changed,
// stays.
func RemovePhase() workflow.Phase[Machine] {
	return workflow.Phase[Machine]{
		Name:  "load-balancer",
		Title: "give the virtual address to another control plane",
		Reads: []string{Keepalived.File(), HAProxy.File(), SyncFile},
		Writes: []string{
			Keepalived.File(), HAProxy.File(), SyncFile, config.FollowerConf + " (removed)",
			Keepalived.Unit(), HAProxy.Unit(), SyncUnit + " (stopped, disabled)",
		},
		Observe: observeRemoval,
		Apply:   applyRemoval,
	}
}

// Made says whether there is anything for RemovePhase to take away.
func Made(ctx context.Context, h host.Host) (bool, error) {
	parts, err := (&Machine{Host: h}).parts(ctx)
	return len(parts) > 0, err
}

// part is a file of the node's load balancer, with the unit that it is for.
type part struct {
	unit  string   // "" for none
	files []string // the one that tells goes last
}

// parts are those that are there, in the order in which they go.
func (m *Machine) parts(ctx context.Context) ([]part, error) {
	var list []part
	unit, err := nodefiles.ReadIfExists(ctx, m.Host, SyncFile)
	if err != nil {
		return nil, err
	}
	if bytes.HasPrefix(unit, []byte(unitOfNode+"\n")) {
		list = append(list, part{SyncUnit, []string{loadedFile(SyncUnit), config.FollowerConf, SyncFile}})
	} else if nodefiles.Any(ctx, m.Host, config.FollowerConf) {
		list = append(list, part{files: []string{config.FollowerConf}})
	}
	for _, p := range []Program{Keepalived, HAProxy} {
		file, err := nodefiles.ReadIfExists(ctx, m.Host, p.File())
		if err != nil {
			return nil, err
		}
		if !lbfiles.OfNode(file) {
			continue
		}
		if lbfiles.OriginOf(file) != lbfiles.Own {
			workflow.Warn(ctx, p.File()+" was changed by hand since hactl wrote it, so it stays, and so does "+p.Unit())
			continue
		}
		t := &Task{Machine: *m, Program: p}
		list = append(list, part{p.Unit(), []string{
			loadedFile(p.Unit()), t.pendingFile(), p.File() + ".hactl-old", p.File() + ".hactl-new", p.File(),
		}})
	}
	return list, nil
}

// stop stops and disables a unit, "" for none.
func (m *Machine) stop(ctx context.Context, unit string) error {
	if unit == "" {
		return nil
	}
	var gone *host.UnitError
	if err := m.Host.Services().Stop(ctx, unit); err != nil && !errors.As(err, &gone) {
		return err
	}
	if _, err := m.Host.Exec(ctx, "systemctl", "disable", unit); err != nil {
		workflow.Warn(ctx, unit+" is still enabled: "+err.Error())
	}
	return nil
}

func observeRemoval(ctx context.Context, m *Machine) (workflow.State, error) {
	parts, err := m.parts(ctx)
	return workflow.DoneIf(len(parts) == 0, err)
}

func applyRemoval(ctx context.Context, m *Machine) error {
	parts, err := m.parts(ctx)
	if err != nil {
		return err
	}
	for _, p := range parts {
		if err := m.stop(ctx, p.unit); err != nil {
			return err
		}
		for _, f := range p.files {
			if err := m.Host.Remove(ctx, f); err != nil {
				return err
			}
		}
	}
	return m.Host.Services().Reload(ctx)
}
