package plan

import (
	"errors"
	"fmt"
	"slices"

	"github.com/hactl/hactl/app/cluster/advice"
	"github.com/hactl/hactl/app/cluster/plan/step"
	"github.com/hactl/hactl/app/cluster/plan/view"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/kubeadm"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/controlplane/flagcheck"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/phases/etcd/autosnapshot"
)

// chooseFounder picks the host for init. Any doubt that the cluster is new is a refusal.
func (a *applier) chooseFounder() {
	began := func(h spec.Host) bool { return a.Facts(h).Unfinished && a.Facts(h).Journal == "init" }
	interrupted := where(a.Present(spec.ControlPlane), began)
	a.setLead(slices.Concat(interrupted, a.Spec.Present(spec.ControlPlane))[0])
	isLostPlane := func(h spec.Host) bool { return h.Role == spec.ControlPlane && a.Lost(h) }
	if !a.Stacked() && slices.ContainsFunc(a.Spec.Hosts, isLostPlane) {
		a.fail(noControlPlane("no control plane is left that others could join"))
		return
	}
	for _, h := range a.Spec.Hosts {
		switch f := a.Facts(h); {
		case a.State.Faults[h.Name] != nil:
			a.refusals.Add(h.Name, a.State.Faults[h.Name])
		case a.Silent(h):
			a.refusals.Add(h.Name, faults.CodeUnsafe.Fault("a cluster is created only if every host answers",
				errors.New(a.State.Silent[h.Name]), append(a.comeBack(h), "or remove "+h.Name+" from the file")...))
		case f == nil:
			a.fail(faults.CodeUsage.Fault("a cluster is created only if every host is asked", nil, "leave out --limit"))
		case !h.Role.IsNode(), h.Name == a.lead.Name && began(h):
		case len(f.Problems) > 0:
			a.refuse(h, "it may belong to a cluster: "+textfile.Foreign(f.Problems[0]),
				"see there: "+advice.On(h.Name, "hactl node facts"))
		case !f.Bare() || f.CACertHash != "" && !a.getsCA(h):
			a.refuseOrphan(h)
		}
	}
}

// refuseOrphan refuses a node of a cluster that has no control plane in the file.
func (a *applier) refuseOrphan(h spec.Host) {
	const what = "it belongs to a cluster that has no control plane left"
	switch server := view.ServerOf(a.Facts(h).Kubelet.Server); {
	case !server.IsZero() && !a.isDirect(server) && server != a.EndpointOf(&a.Spec.Cluster):
		a.refuse(h, "it belongs to the cluster at "+server.String(), "remove "+h.Name+" from the file",
			"if that cluster is gone, first run there: "+advice.On(h.Name, "hactl reset --force"))
	case a.Stacked():
		a.refuse(h, what, "restore that cluster: hactl cluster recover --snapshot FILE", "or give it up: hactl cluster reset")
	default:
		a.refusals.Add(h.Name, noControlPlane(what))
	}
}

// getsCA reports whether the CA on a host is one that the user supplies with the file.
func (a *applier) getsCA(h spec.Host) bool {
	return slices.ContainsFunc(a.Spec.FilesOf(h), func(f spec.File) bool {
		return f.To == a.Spec.Cluster.CertificatesDir+"/ca.crt" && a.Facts(h).Files[f.To] == f.SHA256
	})
}

// probeProblems returns what the founder's preflight would refuse, but only after the installation.
func (a *applier) probeProblems() []config.Problem {
	if a.Facts(a.lead).Unfinished { // its manifest may have been corrected manually
		return nil
	}
	problems := flagcheck.NewServerProblems(a.Spec.Init(a.lead), a.copyOnLead)
	a.Spec.Documents.Locate(problems)
	return problems
}

// copyOnLead returns the content that the file's files give a path on the lead, or nil.
func (b *builder) copyOnLead(path string) []byte {
	for _, f := range b.Spec.FilesOf(b.lead) {
		if f.To == path {
			return f.Content
		}
	}
	return nil
}

func (a *applier) initialize() {
	founder := a.Spec.Init(a.lead)
	founder.SkipPhases = append(slices.Clip(founder.SkipPhases), autosnapshot.PhaseName) // the first snapshot is to have the whole cluster
	input := a.encoded(kubeadm.EncodeInit(founder))
	create := hactl(a.lead, "init", "--config", "-", "--skip-token-print").does(step.AddsNode, step.AffectsPods)
	c := &a.Spec.Cluster
	about := fmt.Sprintf("Kubernetes %s at %s", c.Version, a.joinEndpoint(c))
	create = create.Changing(step.Change{Kind: step.Adds, What: "cluster " + c.Name, To: about})
	steps := append(a.etcdClientCredentials(a.lead), create.Reading(input))
	a.add(step.Stage{Name: "create", Pace: step.Serial, OnFailure: step.SpareWorkers},
		task(a.lead, "there is no cluster yet", steps...))
	a.setJoined(a.lead)
}
