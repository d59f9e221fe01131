// Package upgrade is the phase family that takes a node to another version of
// Kubernetes: it judges whether the versions in the cluster allow that, and replaces the
// static pods of a control plane.
package upgrade

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/version"
	apiversion "k8s.io/apimachinery/pkg/version"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/release"
	"github.com/hactl/hactl/internal/controlplane/roster"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/port/wait"
	"github.com/hactl/hactl/internal/report"
	"github.com/hactl/hactl/templates/staticpod"
)

const (
	// olderKubelet is how many minor versions a kubelet may be behind the API servers
	// (https://kubernetes.io/releases/version-skew-policy/).
	olderKubelet = 3
)

// Program is a program on a node. Version is "v1.37.1", or "" if it is not known. Emulated
// is the minor version that an API server emulates ("1.36"), "" if it does not say.
type Program struct{ Node, Version, Emulated string }

// Versions are those that run in a cluster, by node.
type Versions struct{ Servers, Kubelets []Program }

// Survey finds out the versions in a cluster. Through returns the API through one server.
type Survey struct {
	API     kube.API
	Through func(url string) kube.API
}

// All returns the versions of all API servers and kubelets.
func (s Survey) All(ctx context.Context) (v Versions, err error) {
	if v.Kubelets, err = s.Kubelets(ctx); err == nil {
		v.Servers, err = s.Servers(ctx)
	}
	return v, err
}

// Kubelets returns the versions that the kubelets report, by node.
func (s Survey) Kubelets(ctx context.Context) ([]Program, error) {
	nodes := &corev1.NodeList{}
	if err := s.API.List(ctx, nodes, "", ""); err != nil {
		return nil, err
	}
	var list []Program
	for _, n := range nodes.Items {
		list = append(list, Program{Node: n.Name, Version: canonical(n.Status.NodeInfo.KubeletVersion)})
	}
	return byNode(list), nil
}

// Servers asks the API servers of all control planes for their versions.
func (s Survey) Servers(ctx context.Context) ([]Program, error) {
	pods, err := roster.Pods(ctx, s.API, roster.APIServer)
	if err != nil {
		return nil, err
	}
	list := make([]Program, len(pods))
	var asking sync.WaitGroup
	for i := range pods {
		asking.Go(func() {
			p := server(ctx, pods[i].Spec.NodeName, s.Through(roster.ServerURL(&pods[i])))
			if release.Nearest(p.Version).Emulation == release.SilentEmulation {
				flag, _ := staticpod.Flag(&pods[i], config.EmulatedVersion)
				p.Emulated = config.Minor("v" + strings.TrimPrefix(flag, "kube=") + ".0")
			}
			list[i] = p
		})
	}
	asking.Wait()
	return byNode(list), nil
}

func byNode(list []Program) []Program {
	slices.SortFunc(list, func(a, b Program) int { return cmp.Compare(a.Node, b.Node) })
	return list
}

// server asks an API server for its versions. They are empty if it does not answer.
func server(ctx context.Context, node string, api kube.API) Program {
	ctx, cancel := context.WithTimeout(ctx, wait.Busy)
	defer cancel()
	data, err := api.Raw(ctx, "/version")
	var answer apiversion.Info
	if err != nil || json.Unmarshal(data, &answer) != nil {
		return Program{Node: node}
	}
	return Program{node, canonical(answer.GitVersion), config.Minor("v" + answer.EmulationMajor + "." + answer.EmulationMinor + ".0")}
}

// canonical returns a version from outside as "v1.37.1", "" if it is not one.
func canonical(s string) string {
	v, err := version.ParseSemantic(s)
	if err != nil {
		return ""
	}
	return "v" + v.String()
}

// Behind returns the nodes whose API servers have another version, or emulate another minor
// version than emulated; "" means their own.
func (v Versions) Behind(target, emulated string) []string {
	var list []string
	for _, p := range v.Servers {
		if p.Version != canonical(target) || p.Emulated != "" && p.Emulated != cmp.Or(emulated, config.Minor(target)) {
			list = append(list, p.Node)
		}
	}
	return list
}

// Checks returns the preflight checks VersionSkew, of the API servers, and
// KubeletVersions. They are two because any node can report any version of its kubelet:
// to ignore what a worker reports must not also ignore the API servers.
func Checks(target string, s Survey) []faults.Check {
	return []faults.Check{
		{Name: "VersionSkew", Run: func(ctx context.Context) error {
			list, err := s.Servers(ctx)
			return cmp.Or(err, Versions{Servers: list}.Judge(target))
		}},
		{Name: "KubeletVersions", Run: func(ctx context.Context) error {
			list, err := s.Kubelets(ctx)
			return cmp.Or(err, Versions{Kubelets: list}.Judge(target))
		}},
	}
}

// Judge returns the reasons why the cluster must not go to a version, and warnings
// (faults.WarningError). Errors other than warnings are *faults.Fault.
func (v Versions) Judge(target string) error {
	to, err := version.ParseSemantic(target)
	if err != nil {
		return faults.CodeUsage.Fault(fmt.Sprintf("%.40q is not a version", target), nil, "write it as v1.37.1")
	}
	return errors.Join(v.judgeServers(to), v.judgeKubelets(to))
}

func (v Versions) judgeServers(to *version.Version) error {
	var errs []error
	for _, p := range v.Servers {
		now, err := version.ParseSemantic(p.Version)
		switch {
		case err != nil:
			errs = append(errs, faults.CodePreflight.Fault("the API server of "+p.Node+" does not answer", nil).With(
				faults.RunOn(p.Node, "see what is wrong there", "hactl status"),
				faults.RemoveLost("if that node is gone for good", p.Node)))
		case minors(now, to) > 1:
			errs = append(errs, faults.CodePreflight.Fault(fmt.Sprintf("from v%s on %s to v%s is more than one minor version", now, p.Node, to),
				errors.New("an upgrade goes one minor version forward at a time"),
				v.nextStep(p, now), "to see all steps: hactl upgrade plan v"+to.String()))
		case minors(now, to) < 0 && p.Emulated != config.Minor(to.String()):
			errs = append(errs, faults.CodePreflight.Fault(fmt.Sprintf("v%s is an earlier minor version than that of %s: v%s", to, p.Node, now),
				errors.New("an earlier API server may not read what this one has stored, unless that was upgraded with --emulate"),
				fmt.Sprintf("choose v%d.%d or later", now.Major(), now.Minor())))
		}
	}
	return errors.Join(errs...)
}

// nextStep returns what takes a control plane to the minor version after now.
func (v Versions) nextStep(p Program, now *version.Version) string {
	minor := fmt.Sprintf("v%d.%d", now.Major(), now.Minor()+1)
	next, known := release.Of(minor)
	switch {
	case !known:
		return "upgrade to " + minor + " first, with its kubeadm"
	case config.Minor(v.Newest()) == next.Minor():
		return "complete the upgrade to " + minor + " first; on " + p.Node + ": " + nodeCommand
	}
	return "upgrade to " + minor + " first: hactl upgrade apply " + next.Version
}

// judgeKubelets names the nodes: their versions are what their kubelets say.
func (v Versions) judgeKubelets(to *version.Version) error {
	var newer, older, last []string
	for _, p := range v.Kubelets {
		now, err := version.ParseSemantic(p.Version)
		if err != nil {
			continue
		}
		name := p.Node + " (" + p.Version + ")"
		switch behind := minors(now, to); {
		case behind < 0:
			newer = append(newer, name)
		case behind > olderKubelet:
			older = append(older, name)
		case behind == olderKubelet:
			last = append(last, name)
		}
	}
	var errs []error
	if len(newer) > 0 {
		errs = append(errs, faults.CodePreflight.Fault("kubelets would be newer than the API servers: "+report.Names(newer, report.Most), nil,
			"install an earlier kubelet there, or choose a later version"))
	}
	if len(older) > 0 {
		errs = append(errs, faults.CodePreflight.Fault(fmt.Sprintf("kubelets are too old for v%s: %s", to, report.Names(older, report.Most)),
			fmt.Errorf("a kubelet may be %d minor versions behind", olderKubelet),
			fmt.Sprintf("install the kubelet of v%d.%d or later there first", to.Major(), to.Minor()-olderKubelet)))
	}
	if len(last) > 0 {
		errs = append(errs, faults.Warningf("these kubelets must be upgraded before the next minor version: %s", report.Names(last, report.Most)))
	}
	return errors.Join(errs...)
}

// minors returns the number of minor versions between two versions.
func minors(from, to *version.Version) int {
	return int(to.Minor()) - int(from.Minor()) + 100*(int(to.Major())-int(from.Major()))
}
