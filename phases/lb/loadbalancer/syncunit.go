package loadbalancer

import (
	"bytes"
	"context"
	"strings"
	"time"

	discoveryv1 "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/cmdline"
	"github.com/hactl/hactl/internal/machine/units"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/templates"
)

// The unit that follows the control planes.
const (
	SyncUnit = "hactl-lb-sync.service"
	SyncFile = "/etc/systemd/system/" + SyncUnit
)

// Unit is what SyncPhase works from.
type Unit struct {
	Host host.Host
	// Command is what runs: hactl's own path, then its arguments. None of
	// them is secret.
	Command []string
	// After is the unit of the program.
	After string
	// OfNode says that the unit is part of a control plane.
	OfNode bool
	// API grants the unit its right, for up to Limit; nil where users do that.
	API   func() kube.API
	Limit time.Duration
	// Writes lists the directories of the programs' files.
	Writes []string
	// Hide lists what the unit has no business to read.
	Hide []string
}

// SyncKubeconfig returns the kubeconfig that the unit on this machine uses, "" if there
// is none.
func SyncKubeconfig(ctx context.Context, files host.Files) string {
	unit, _ := nodefiles.ReadIfExists(ctx, files, SyncFile)
	for _, word := range cmdline.OfUnit(unit) {
		if file, ok := strings.CutPrefix(word, "--kubeconfig="); ok {
			return file
		}
	}
	return ""
}

// FollowerRights returns the objects that let the unit of a control plane read the list of API servers.
func FollowerRights() []kube.Object {
	role, binding := templates.Reader{
		Name: "hactl:load-balancer", Namespace: metav1.NamespaceDefault,
		Group: discoveryv1.GroupName, Resource: "endpointslices", Object: apiService, Watch: true,
	}.Grant(templates.Group(config.BalancersGroup))
	return []kube.Object{role, binding}
}

// SyncPhase installs the unit and starts it.
func SyncPhase() workflow.Phase[Unit] {
	return workflow.Phase[Unit]{
		Name:   "sync",
		Title:  "follow the control planes that join and leave",
		Writes: []string{SyncFile, "Role and RoleBinding default/hactl:load-balancer (on control planes)"},
		Skip: func(u *Unit) string {
			if len(u.Command) == 0 {
				return "without --sync"
			}
			return ""
		},
		Observe: observeUnit,
		Apply:   applyUnit,
	}
}

func observeUnit(ctx context.Context, u *Unit) (workflow.State, error) {
	want, err := u.render()
	if err != nil {
		return workflow.Missing, err
	}
	if u.API != nil {
		if same, err := kube.MatchAll(ctx, u.API(), u.Limit, FollowerRights()...); err != nil || !same {
			return workflow.Missing, err
		}
	}
	have, err := nodefiles.ReadIfExists(ctx, u.Host, SyncFile)
	if err != nil || !bytes.Equal(have, want) {
		return workflow.Missing, err
	}
	state, err := running(ctx, u.Host, SyncUnit, have)
	if err != nil || state == workflow.Done {
		return state, err
	}
	// A reboot removes the note of what the unit has loaded.
	return workflow.DoneIf(units.Runs(ctx, u.Host, SyncUnit, host.Content{Path: SyncFile, Data: want}))
}

func applyUnit(ctx context.Context, u *Unit) error {
	data, err := u.render()
	if err != nil {
		return err
	}
	if u.API != nil {
		if err := kube.PutAll(ctx, u.API(), u.Limit, FollowerRights()...); err != nil {
			return err
		}
	}
	if err := u.Host.Mkdir(ctx, stateDir, 0o755); err != nil {
		return err
	}
	if err := units.Start(ctx, u.Host, SyncFile, data); err != nil {
		return err
	}
	return loaded(ctx, u.Host, SyncUnit, data)
}

func (u *Unit) render() ([]byte, error) {
	head := "# Written by hactl lb install --sync."
	if u.OfNode {
		head = unitOfNode
	}
	return units.Service{
		Comment: head, Description: "Keep the load balancer's list of control planes right",
		Documentation: "https://github.com/hactl/hactl/blob/main/docs/load-balancer.md",
		After:         []string{u.After}, Command: u.Command, RestartSec: "5s",
		Sandbox: units.Sandbox{Strict: true, Write: append([]string{stateDir, "/run"}, u.Writes...), Hide: u.Hide},
	}.Render()
}

// unitOfNode is the first line of a unit that init or join made.
const unitOfNode = "# Written by hactl: part of this control plane, hactl reset takes it away."
