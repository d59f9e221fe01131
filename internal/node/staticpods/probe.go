package staticpods

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/templates/staticpod"
)

// ProbesFix is the advice for a component that refuses its probes.
const ProbesFix = "allow anonymous requests for the probes' paths, or give the probes valid credentials with a patch"

// StatusError is an answer of a health URL other than 200.
type StatusError int

func (e StatusError) Error() string {
	return fmt.Sprintf("answers %d %s", int(e), http.StatusText(int(e)))
}

// Refuses reports whether the answer is about the request, and not about the health of the component.
func (e StatusError) Refuses() bool {
	return e == http.StatusUnauthorized || e == http.StatusForbidden || e == http.StatusNotFound
}

// IsRefusal reports whether an error is an answer that Refuses.
func IsRefusal(err error) bool {
	status, _ := errors.AsType[StatusError](err)
	return status.Refuses()
}

// Refused says what follows if some components refuse their probes.
func Refused(components ...string) string {
	return "the kubelet will end " + strings.Join(components, " and ") +
		" every few minutes, or never see it ready, because its probes are refused"
}

// Getter gets a health URL with the Headers of its context. It returns nil for status 200.
type Getter func(ctx context.Context, url string) error

type headersKey struct{}

// Headers returns those of the probe for which a Getter is called. They may have credentials.
func Headers(ctx context.Context) http.Header {
	headers, _ := ctx.Value(headersKey{}).(http.Header)
	return headers
}

// Probe asks a component as the kubelet does, which ends one that fails, but only after minutes. A probe without
// a URL counts as passed. So does the readiness probe unless it is refused, because a busy component fails it too.
func Probe(ctx context.Context, pod *corev1.Pod, get Getter) error {
	c := staticpod.Main(pod)
	for _, probe := range probesOf(c) {
		url := probeURL(c, probe)
		err := get(withHeaders(ctx, probe), url)
		if err != nil && (probe != c.ReadinessProbe || IsRefusal(err)) {
			return fmt.Errorf("%s: %w", url, err)
		}
	}
	return nil
}

// Ask gets a URL of a component with the headers of the probe that has this URL, or else of its first one.
func Ask(ctx context.Context, pod *corev1.Pod, url string, get Getter) error {
	c := staticpod.Main(pod)
	if probes := probesOf(c); len(probes) > 0 {
		at := slices.IndexFunc(probes, func(p *corev1.Probe) bool { return probeURL(c, p) == url })
		ctx = withHeaders(ctx, probes[max(0, at)])
	}
	return get(ctx, url)
}

// probesOf returns those that have a URL.
func probesOf(c *corev1.Container) []*corev1.Probe {
	all := []*corev1.Probe{c.StartupProbe, c.LivenessProbe, c.ReadinessProbe}
	return slices.DeleteFunc(all, func(p *corev1.Probe) bool { return probeURL(c, p) == "" })
}

func withHeaders(ctx context.Context, probe *corev1.Probe) context.Context {
	headers := http.Header{}
	for _, h := range probe.HTTPGet.HTTPHeaders {
		headers.Add(h.Name, h.Value)
	}
	return context.WithValue(ctx, headersKey{}, headers)
}
