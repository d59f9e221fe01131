package podnetwork

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/addons/daemonset"
	"github.com/hactl/hactl/internal/addons/netpolicy"
	"github.com/hactl/hactl/internal/addons/podparts"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/port/wait"
	"github.com/hactl/hactl/internal/workflow"
)

// Clean is the value of Switch.To that changes no choice. It removes the rules of a controller that is gone.
const Clean netpolicy.State = "clean"

// Switch is the input of SwitchPhase.
type Switch struct {
	API kube.API
	// Host is this control plane.
	Host    host.Files
	Cluster *config.Cluster
	// To is On, Off, Unset or Clean.
	To netpolicy.State
	// Version is that of kube-router, "" for the default.
	Version string
	// Before finds out what is broken without the controller, and Prove fails if more is broken with it. Both may be nil.
	Before, Prove func(context.Context) error

	// State is the cluster's choice afterwards.
	State netpolicy.State
	// Unreached are the nodes that were not Ready. They follow when they are back.
	Unreached []string
}

// SwitchPhase gives a running cluster the policy controller, or takes it away with its rules.
func SwitchPhase(to netpolicy.State) workflow.Phase[Switch] {
	title := "remove the policy controller and its rules"
	switch to {
	case netpolicy.On:
		title = "try the policy controller on all nodes, and enforce NetworkPolicies"
	case Clean:
		title = "remove the rules of a policy controller that is gone"
	}
	return workflow.Phase[Switch]{
		Name: "network-policies", Title: title,
		Apply: func(ctx context.Context, s *Switch) error { return s.apply(ctx) },
	}
}

func (s *Switch) apply(ctx context.Context) error {
	have, err := netpolicy.Read(ctx, s.patient())
	if err != nil {
		return err
	}
	s.State = s.To
	switch {
	case s.To == netpolicy.On:
		return s.enable(ctx, have)
	case s.To != Clean:
	case have.State == netpolicy.On || have.Mode == netpolicy.Enforce:
		s.State = netpolicy.On
		return nil
	default:
		s.State = have.Fallback()
	}
	return s.remove(ctx, s.State)
}

func (s *Switch) patient() kube.API { return kube.Patient(s.API, time.Minute) }

func (s *Switch) enable(ctx context.Context, have netpolicy.Controller) error {
	if _, err := (&Update{API: s.patient()}).read(ctx); err != nil {
		return err
	}
	image := controllerImage(s.Cluster, s.Version, have)
	if have.State == netpolicy.On {
		if running := VersionOf(have.Image); have.Mode == netpolicy.Enforce && running != VersionOf(image) {
			return faults.CodeUnsafe.Fault("the cluster enforces NetworkPolicies already, with kube-router "+textfile.Foreign(running), nil).
				With(faults.Here.Run("try the other version on one node first", "hactl node update kube-router="+s.Version))
		}
		return s.run(ctx, netpolicy.On, cmp.Or(have.Image, image), netpolicy.Enforce)
	}
	other, err := netpolicy.OtherEnforcer(ctx, s.patient())
	if err != nil {
		return err
	}
	if other != "" {
		return faults.CodeUnsafe.Fault("DaemonSet "+other+" enforces NetworkPolicies already", nil,
			"keep it, and do without hactl's controller; or remove it first")
	}
	failed := s.try(ctx, image, have)
	if failed == nil {
		return kube.PutAll(ctx, s.API, time.Minute, policyRecord(netpolicy.On))
	}
	if ctx.Err() != nil {
		return failed // the same command continues
	}
	if err := s.remove(ctx, have.Fallback()); err != nil {
		return faults.CodeFailed.Fault("the policy controller does not work, and its removal has stopped", errors.Join(failed, err)).
			With(faults.AnyControlPlane.Run("remove it", "hactl node network-policies "+string(have.Fallback())))
	}
	return faults.CodeFailed.Fault("NetworkPolicies are not enforced: the controller has been removed again", errors.New(failed.Error()),
		"correct that node, or the policy that closes this path, and try again", "if the path is meant to be closed: --skip-check")
}

// try writes no rule until each node has shown that it can. A run that finds them there cannot tell what was broken
// before, so it lets everything count against the controller.
func (s *Switch) try(ctx context.Context, image string, have netpolicy.Controller) error {
	if have.Mode != netpolicy.Enforce {
		if err := s.run(ctx, netpolicy.Trial, image, netpolicy.Prepare); err != nil {
			return err
		}
		if s.Before != nil {
			if err := s.Before(ctx); err != nil {
				return err
			}
		}
	}
	if err := s.run(ctx, netpolicy.Trial, image, netpolicy.Enforce); err != nil || s.Prove == nil {
		return err
	}
	return s.Prove(ctx)
}

// remove keeps the DaemonSet while a node is down. Its rules would otherwise hit the later pods with those addresses.
func (s *Switch) remove(ctx context.Context, state netpolicy.State) error {
	have, err := netpolicy.Read(ctx, s.patient())
	if err != nil {
		return err
	}
	// The rules outlast a DaemonSet that was deleted, or that an earlier snapshot lacks.
	if have.Mode != "" || have.State == netpolicy.On || s.To == Clean || HasPolicyRules(ctx, s.Host) {
		if err := s.removeRules(ctx, state, have); err != nil || len(s.Unreached) > 0 {
			return err
		}
	}
	objects, err := controllerObjects(s.Cluster, have.Image, netpolicy.Remove)
	if err != nil {
		return err
	}
	if state == netpolicy.Unset {
		objects = append(objects, policyRecord(state))
	} else if err := kube.PutAll(ctx, s.API, time.Minute, policyRecord(state)); err != nil {
		return err
	}
	for _, object := range objects {
		err := kube.Retry(ctx, s.API, time.Minute, kube.Title(object), func(ctx context.Context) error {
			if err := s.API.Delete(ctx, object); !apierrors.IsNotFound(err) {
				return err
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// removeRules takes the image that has worked last. It goes on without the nodes that cannot get it, because most of
// these have never had the controller.
func (s *Switch) removeRules(ctx context.Context, state netpolicy.State, have netpolicy.Controller) error {
	image, err := (&Update{API: s.API, Part: podparts.Policies}).Image(ctx)
	if err != nil {
		return err
	}
	image = cmp.Or(image, ImageOf(podparts.Policies, s.Cluster, s.Version))
	if err := s.run(ctx, state, image, netpolicy.Remove); err != nil || have.Mode == netpolicy.Prepare {
		return err
	}
	gaps, err := netpolicy.Gaps(ctx, s.patient(), netpolicy.Remove)
	if len(gaps) > 0 {
		nodes, why := netpolicy.Describe(gaps)
		workflow.Warn(ctx, "no rules are removed on "+nodes+" ("+why+"); reboot each of them that has the file "+netpolicy.RulesFile)
	}
	return err
}

// run records a state, and waits until the pods of all Ready nodes have done the work of a mode.
func (s *Switch) run(ctx context.Context, state netpolicy.State, image string, mode netpolicy.Mode) error {
	objects, err := controllerObjects(s.Cluster, image, mode)
	if err != nil {
		return err
	}
	for _, next := range [][]kube.Object{{policyRecord(state)}, objects[1:], objects[:1]} {
		if err := kube.PutAll(ctx, s.API, time.Minute, next...); err != nil {
			return err
		}
	}
	if err := s.await(ctx, mode); err != nil {
		return err
	}
	s.Unreached, err = daemonset.Unready(ctx, s.patient())
	return err
}

func (s *Switch) await(ctx context.Context, mode netpolicy.Mode) error {
	goal := map[netpolicy.Mode]string{
		netpolicy.Prepare: "the nodes have the image and the kernel's parts",
		netpolicy.Enforce: "the nodes enforce NetworkPolicies",
		netpolicy.Remove:  "the nodes have removed the rules",
	}
	var progress daemonset.Progress
	return wait.For(ctx, stallLimit, wait.Condition{
		What: goal[mode], Remote: true, Progress: progress.Text,
		Check: func(ctx context.Context) (bool, string, error) {
			gaps, err := netpolicy.Gaps(ctx, s.API, mode)
			if err != nil {
				return false, textfile.Foreign(err.Error()), nil
			}
			if mode == netpolicy.Remove {
				gaps = slices.DeleteFunc(gaps, func(g netpolicy.Gap) bool { return g.LacksImage })
			}
			if len(gaps) == 0 {
				return true, "", nil
			}
			progress.Set(fmt.Sprintf("%d to go", len(gaps)))
			_, why := netpolicy.Describe(gaps)
			hopeless := slices.DeleteFunc(gaps, func(g netpolicy.Gap) bool { return !g.LacksImage && !g.Crashes })
			if len(hopeless) == 0 {
				return false, why, nil
			}
			nodes, why := netpolicy.Describe(hopeless)
			return false, "", fmt.Errorf("the policy controller cannot run on %s; %s", nodes, why)
		},
	})
}
