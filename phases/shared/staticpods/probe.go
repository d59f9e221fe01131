package staticpods

import (
	"context"
	"fmt"
	"net/http"

	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/templates/staticpod"
)

// ProbesFix is the advice for a component that refuses its probes.
const ProbesFix = "the probes send no credentials: allow anonymous requests for their paths, or change them with a patch"

// StatusError is an answer of a health URL other than 200.
type StatusError int

func (e StatusError) Error() string {
	return fmt.Sprintf("answers %d %s", int(e), http.StatusText(int(e)))
}

// Refuses reports whether the answer is about the request, and not about the health of the component.
func (e StatusError) Refuses() bool {
	return e == http.StatusUnauthorized || e == http.StatusForbidden || e == http.StatusNotFound
}

// Probe asks a component as the kubelet does, without credentials. The kubelet ends one that fails, but
// only after minutes. Probes that get cannot repeat count as passed: those with headers, or without a URL.
func Probe(ctx context.Context, pod *corev1.Pod, get func(ctx context.Context, url string) error) error {
	if SendsHeaders(pod) {
		return nil
	}
	for _, url := range []string{HealthURL(pod), LiveURL(pod)} {
		if url == "" {
			continue
		}
		if err := get(ctx, url); err != nil {
			return fmt.Errorf("%s: %w", url, err)
		}
	}
	return nil
}

// SendsHeaders reports whether a component's probes have headers, such as credentials.
func SendsHeaders(pod *corev1.Pod) bool {
	c := staticpod.Main(pod)
	for _, p := range []*corev1.Probe{c.StartupProbe, c.LivenessProbe} {
		if p != nil && p.HTTPGet != nil && len(p.HTTPGet.HTTPHeaders) > 0 {
			return true
		}
	}
	return false
}
