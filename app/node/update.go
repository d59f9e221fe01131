package node

import (
	"cmp"
	"context"
	"io"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/internal/addons/podparts"
	"github.com/hactl/hactl/internal/addons/vxlanguard"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/drain"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/port/download"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/report"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/addons/podnetwork"
	"github.com/hactl/hactl/phases/bootstrap/publish"
	"github.com/hactl/hactl/phases/machine/prepare"
)

// UpdateInput is what Update needs from its caller.
type UpdateInput struct {
	// Versions have the form NAME=VERSION. With Rollback, they name the update to take back.
	Versions []string
	// Mirror and Checksums are as for node prepare.
	Mirror, Checksums   string
	Rollback, SkipDrain bool
	DrainLimit          time.Duration
	Consent             drain.Consent
	// MaxUnavailable is how many nodes get a new part of the pod network at once.
	MaxUnavailable int
	// IfUnavailable changes flannel only if this node cannot get the image that the cluster has.
	IfUnavailable bool
	// Routes says who may route to pods from now on; see vxlanguard.Routes.
	Routes string
}

// UpdateResult is the result of Update.
type UpdateResult struct {
	Updated []prepare.Updated `json:"updated"`
	// RolledBack says that the binaries from before an update have come back.
	RolledBack bool `json:"rolledBack,omitempty"`
}

// Text writes the result for people.
func (r *UpdateResult) Text(w io.Writer) error {
	p := report.To(w)
	for _, u := range r.Updated {
		if _, isPart := podparts.Named(u.Name); isPart && u.From == u.To {
			p.Line("%s %s has restarted on all ready nodes.", u.Name, u.To)
			continue
		}
		p.Line("%s went from %s to %s.", u.Name, cmp.Or(u.From, "an unknown version"), u.To)
	}
	if len(r.Updated) == 0 && r.RolledBack {
		p.Line("The previous binaries are back.")
	} else if len(r.Updated) == 0 {
		p.Line("Nothing to do.")
	}
	return p.Err
}

// hasAny reports whether a program has its version, or no version is named.
func hasAny(installed map[string]nodeinfo.Program, versions nodeinfo.Versions) bool {
	for name, version := range versions {
		if installed[name].Version == version {
			return true
		}
	}
	return len(versions) == 0
}

// Update replaces the software of this machine, and then the cluster's pod network. What does not work
// is rolled back.
func Update(ctx context.Context, a *app.App, in UpdateInput, notify func(workflow.Event)) (*UpdateResult, error) {
	versions, err := nodeinfo.ParseVersions(in.Versions)
	if err != nil || !in.Rollback && len(versions) == 0 || in.MaxUnavailable < 1 {
		return nil, faults.CodeUsage.Fault("node update takes versions or --rollback, and a positive --max-unavailable", err,
			"for example: hactl node update containerd=v2.3.9")
	}
	updatesFlannel := versions[nodeinfo.Flannel] != "" && !in.Rollback && !in.IfUnavailable
	routes, err := vxlanguard.ParseRoutes(in.Routes)
	if err != nil || routes != "" && !updatesFlannel {
		return nil, faults.CodeUsage.Fault("--route-to-pods-from takes ranges or none, and needs flannel=VERSION", err,
			"with flannel's present version, for example: hactl node update flannel=VERSION --route-to-pods-from 10.0.0.0/24")
	}
	m, err := a.Begin(ctx, false, "hactl node update")
	if err != nil {
		return nil, err
	}
	defer m.Close()
	s, err := inspectFully(ctx, m)
	if err != nil {
		return nil, err
	}
	if in.Rollback {
		if !hasAny(s.preparation(ctx).Survey(ctx), versions) {
			return &UpdateResult{Updated: []prepare.Updated{}}, nil
		}
		versions = nil
	}
	api := s.task(ctx).API
	network := podnetwork.Update{API: api, MaxUnavailable: in.MaxUnavailable}
	if len(versions.OfHosts()) < len(versions) && s.Role != nodeinfo.ControlPlane {
		return nil, faults.CodeUsage.Fault("only a control plane can update flannel or kube-router", nil, "run this on one of them")
	}
	if in.IfUnavailable && versions[nodeinfo.Flannel] == "" {
		return nil, faults.CodeUsage.Fault("--if-unavailable is only for flannel", nil, "add flannel=VERSION, or leave the flag out")
	}
	if in.IfUnavailable {
		image, err := network.Image(ctx)
		if err != nil {
			return nil, err
		}
		m.OpenRuntime(s.preparation(ctx).Socket)
		if image == "" || m.ObtainImage(ctx, image, corev1.PullIfNotPresent, notify) {
			delete(versions, nodeinfo.Flannel)
		}
	}
	if routes != "" {
		cluster, err := publish.FetchCluster(ctx, kube.Patient(api, time.Minute))
		if err != nil {
			return nil, err
		}
		network.Routes = routes
		network.Services = cluster.Networking.ServiceSubnets
	}
	r, o := &UpdateResult{Updated: []prepare.Updated{}}, workflow.Options{Notify: notify, Now: m.Now}
	if own := versions.OfHosts(); len(own) > 0 || in.Rollback {
		u := &prepare.Update{Task: s.preparation(ctx), Rollback: in.Rollback, SkipDrain: in.SkipDrain}
		if u.Source, err = download.New(in.Mirror, m.Host, m.Downloads); err != nil {
			return nil, err
		}
		m.OpenRuntime(u.Socket)
		u.Runtime, u.Versions, u.Checksums = m.Runtime, own, in.Checksums
		if s.joined() {
			u.Node = &drain.Node{API: api, Name: s.NodeName, Limit: in.DrainLimit, Consent: in.Consent}
		}
		if err := workflow.Run(ctx, prepare.UpdatePhases(), u, o); err != nil {
			return nil, err
		}
		r.Updated, r.RolledBack = append(r.Updated, u.Updated...), u.RolledBack
	}
	for _, part := range podparts.All() {
		u := network
		u.Part = part
		u.Version = versions[part.Name()]
		if u.Version == "" {
			continue
		}
		err := workflow.Run(ctx, []workflow.Phase[podnetwork.Update]{podnetwork.UpdatePhase(part)}, &u, o)
		if u.From != "" {
			r.Updated = append(r.Updated, prepare.Updated{Name: part.Name(), From: u.From, To: u.Version})
		}
		if err != nil {
			return r, err
		}
	}
	return r, nil
}
