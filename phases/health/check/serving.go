package check

import (
	"context"
	"maps"
	"slices"
	"strings"

	certificatesv1 "k8s.io/api/certificates/v1"

	"github.com/hactl/hactl/internal/controlplane/roster"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/kube"
)

// failsInTLS reports whether an API server has connected to a kubelet, and one has refused the other's
// handshake. It passes on only the text of the error of crypto/tls or crypto/x509.
func failsInTLS(message string) bool {
	return strings.Contains(message, "tls: ") || strings.Contains(message, "x509: ")
}

// pendingRequests returns, by node, the name of its latest request for a serving certificate, if
// nobody has answered that. It returns none if they cannot be read.
func pendingRequests(ctx context.Context, api kube.API) map[string]string {
	var list certificatesv1.CertificateSigningRequestList
	_ = api.List(ctx, &list, "", "")
	slices.SortStableFunc(list.Items, func(a, b certificatesv1.CertificateSigningRequest) int {
		return a.CreationTimestamp.Compare(b.CreationTimestamp.Time)
	})
	pending := map[string]string{}
	for _, r := range list.Items {
		node, isNode := strings.CutPrefix(r.Spec.Username, "system:node:")
		switch {
		case !isNode || r.Spec.SignerName != certificatesv1.KubeletServingSignerName:
		case len(r.Status.Conditions) > 0:
			delete(pending, node)
		case roster.IsHost(r.Name):
			pending[node] = r.Name
		default: // the kubelet chooses the name, which must not become a part of a command
			pending[node] = "REQUEST"
		}
	}
	return pending
}

// certificateCause explains a failed handshake with a kubelet. Request is its pending one, or "".
func certificateCause(node, request string) Cause {
	c := Cause{Node: node, Breaks: []Kind{Kubelet}}
	if request == "" {
		c.What = "the port of its kubelet is open, but its serving certificate is missing or not accepted"
		return c.with(faults.Here.Look("see what the kubelet says", kubeletLog)).asSymptom()
	}
	c.What = "its kubelet waits for a serving certificate: the signing request " + request + " is pending"
	return c.with(
		faults.AnyControlPlane.Look("see what it asks for", "kubectl describe csr "+request),
		faults.AnyControlPlane.Run("if all of that belongs to the node", "kubectl certificate approve "+request))
}

// certificateCauses returns a cause for each kubelet whose path is broken in the handshake.
func certificateCauses(ctx context.Context, api kube.API, paths []Path) (causes []Cause) {
	refused := slices.DeleteFunc(inState(paths, Broken), func(p Path) bool { return p.Kind != Kubelet || !failsInTLS(p.Detail) })
	if len(refused) == 0 {
		return nil
	}
	pending := pendingRequests(ctx, api)
	for _, same := range groupBy(refused, func(p Path) string { return p.To }) {
		causes = append(causes, certificateCause(same[0].To, pending[same[0].To]))
	}
	return causes
}

// certificateFindings is the same for a status. Refused has the errors of the handshakes, by node.
func certificateFindings(ctx context.Context, api kube.API, refused map[string]string) (findings []faults.Finding) {
	if len(refused) == 0 {
		return nil
	}
	pending := pendingRequests(ctx, api)
	for _, nodes := range groupBy(slices.Sorted(maps.Keys(refused)), func(node string) string { return pending[node] }) {
		first := nodes[0]
		f, cause := unreached(refused[first], nodes...), certificateCause(first, pending[first])
		f.Why += "; " + cause.What
		if pending[first] != "" {
			f.Code = faults.ServingCertPending
		}
		for _, a := range cause.Fix {
			f = f.With(onNodes(a, nodes))
		}
		findings = append(findings, f)
	}
	return findings
}
