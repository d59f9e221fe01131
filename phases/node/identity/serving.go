package identity

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	certificatesv1 "k8s.io/api/certificates/v1"

	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/workflow"
)

const (
	// maxHosts is the most names and addresses of a request that the approver decides about.
	maxHosts = 64
	// servingDelay is how long a request may wait before status reports it.
	servingDelay = 30 * time.Second
)

// servingRequest is a kubelet's request for a serving certificate of its own node.
type servingRequest struct {
	*certificatesv1.CertificateSigningRequest
	node             string
	names, addresses []string
}

func (r servingRequest) hosts() []string { return slices.Concat(r.names, r.addresses) }

func (r servingRequest) is(states ...certificatesv1.RequestConditionType) bool {
	return condition(r.CertificateSigningRequest, states...) != nil
}

func (r servingRequest) pending() bool {
	return !r.is(certificatesv1.CertificateApproved, certificatesv1.CertificateDenied)
}

// parseServing returns false for any other request. The API server sets the user and the groups,
// so only these prove who asks.
func parseServing(csr *certificatesv1.CertificateSigningRequest) (r servingRequest, ok bool) {
	node, isNode := strings.CutPrefix(csr.Spec.Username, nodeUser)
	if csr.Spec.SignerName != certificatesv1.KubeletServingSignerName || !isNode || !slices.Contains(csr.Spec.Groups, nodeGroup) {
		return r, false
	}
	for _, u := range csr.Spec.Usages {
		if u != certificatesv1.UsageDigitalSignature && u != certificatesv1.UsageKeyEncipherment && u != certificatesv1.UsageServerAuth {
			return r, false
		}
	}
	x, err := certs.ParseRequest(csr.Spec.Request)
	if err != nil || x.Subject.CommonName != csr.Spec.Username || !slices.Equal(x.Subject.Organization, []string{nodeGroup}) {
		return r, false
	}
	r = servingRequest{CertificateSigningRequest: csr, node: node}
	for _, name := range x.DNSNames {
		r.names = append(r.names, canonical(name))
	}
	for _, ip := range x.IPAddresses {
		r.addresses = append(r.addresses, canonical(ip.String()))
	}
	return r, len(x.EmailAddresses)+len(x.URIs) == 0
}

// servingRequests returns the latest request of each node, the only one that its kubelet waits for.
// Several count if they were made in the same second.
func servingRequests(ctx context.Context, api kube.API) ([]servingRequest, error) {
	list := &certificatesv1.CertificateSigningRequestList{}
	if err := api.List(ctx, list, "", ""); err != nil {
		return nil, fmt.Errorf("list signing requests: %w", err)
	}
	var all []servingRequest
	latest := map[string]int64{}
	for i := range list.Items {
		if r, ok := parseServing(&list.Items[i]); ok {
			all = append(all, r)
			latest[r.node] = max(latest[r.node], r.CreationTimestamp.Unix())
		}
	}
	return slices.DeleteFunc(all, func(r servingRequest) bool { return r.CreationTimestamp.Unix() < latest[r.node] }), nil
}

// lookServing approves the serving certificates that name only their own node. It leaves the others
// to an administrator, and records what that one approves, so that the kubelet can renew it.
func (a *Approver) lookServing(ctx context.Context) error {
	if a.Hardened == nil {
		return nil
	}
	requests, err := servingRequests(ctx, a.API)
	if err != nil {
		return err
	}
	maps.DeleteFunc(a.seen, func(name string, _ verdict) bool {
		return !slices.ContainsFunc(requests, func(r servingRequest) bool { return r.Name == name })
	})
	if requests = slices.DeleteFunc(requests, a.settled); len(requests) == 0 {
		return nil
	}
	cluster, err := a.Hardened(ctx)
	if err != nil || cluster == nil {
		return err
	}
	owners, err := readOwners(ctx, a.API, cluster)
	if err != nil {
		return err
	}
	var failed []error
	for _, r := range requests {
		if err := a.decideServing(ctx, r, owners); err != nil {
			failed = append(failed, fmt.Errorf("decide about signing request %s: %w", r.Name, err))
		}
	}
	return errors.Join(failed...)
}

// verdict is what the approver last made of a serving request.
type verdict struct {
	objection string // "" if it is approved and recorded
	retry     time.Time
}

// settled reports whether a request needs no decision now. A decision reads all Nodes.
func (a *Approver) settled(r servingRequest) bool {
	v, seen := a.seen[r.Name]
	if r.pending() {
		return a.Now().Before(v.retry)
	}
	return r.is(certificatesv1.CertificateDenied) || seen && v.objection == ""
}

func (a *Approver) decideServing(ctx context.Context, r servingRequest, o *owners) error {
	if a.seen == nil {
		a.seen = map[string]verdict{}
	}
	if why := o.objection(r); why != "" && r.pending() {
		v := verdict{objection: why}
		if a.seen[r.Name].objection != why {
			a.Report(workflow.Warning, r.Name+" of node "+r.node+" waits for an administrator: "+why)
		} else {
			v.retry = a.Now().Add(min(a.Now().Sub(r.CreationTimestamp.Time), time.Minute))
		}
		a.seen[r.Name] = v
		return nil
	}
	if err := o.record(ctx, r); err != nil {
		return err
	}
	if r.pending() {
		const approved = certificatesv1.CertificateApproved
		if err := a.answer(ctx, r.CertificateSigningRequest, approved, "the names and addresses belong to node "+r.node); err != nil {
			return err
		}
	}
	a.seen[r.Name] = verdict{}
	return nil
}

// WaitingKubelets returns a finding for each node of a hardened cluster whose kubelet waits for a
// serving certificate. It returns none if the cluster cannot be read.
func WaitingKubelets(ctx context.Context, api kube.API, cluster *config.Cluster, now time.Time) (list []faults.Finding) {
	requests, err := servingRequests(ctx, api)
	requests = slices.DeleteFunc(requests, func(r servingRequest) bool {
		return len(r.Status.Certificate) > 0 || r.is(certificatesv1.CertificateDenied) || now.Sub(r.CreationTimestamp.Time) < servingDelay
	})
	if err != nil || len(requests) == 0 {
		return nil
	}
	o, err := readOwners(ctx, api, cluster)
	if err != nil {
		return nil
	}
	for _, r := range requests {
		f := faults.Finding{What: "the kubelet of " + r.node + " waits for a serving certificate", Why: o.objection(r)}
		f.Code, f.Node = faults.ServingCertPending, r.node
		// The kubelet chooses the name, which must not become a part of a command.
		request := "REQUEST"
		if isDNSName(r.Name) {
			request = r.Name
		}
		switch {
		case o.nodes[r.node] == nil:
			continue
		case !r.pending():
			f.Why, f.Fix = "its request is approved, but not signed", faults.Words("see the log of kube-controller-manager")
		case f.Why == "":
			f.Why = "no approver has answered"
			f = f.With(faults.EachControlPlane.Run("on the control planes", "journalctl -u "+Unit))
		default:
			f = f.With(
				faults.AnyControlPlane.Run("see what it asks for", "kubectl describe csr "+request),
				faults.AnyControlPlane.Run("if all of that belongs to the node", "kubectl certificate approve "+request),
				faults.AnyControlPlane.Run("otherwise", "kubectl certificate deny "+request))
		}
		list = append(list, f)
	}
	return list
}
