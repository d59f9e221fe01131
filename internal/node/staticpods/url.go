package staticpods

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/templates/staticpod"
)

// ServerURL returns the URL of this node's API server, "" if it has none.
func ServerURL(ctx context.Context, files host.Files) string {
	pod, err := staticpod.Read(ctx, files, nodefiles.ComponentsDir(ctx, files), "kube-apiserver")
	if err != nil {
		return ""
	}
	address, ok := staticpod.Flag(pod, "advertise-address")
	port, also := staticpod.Flag(pod, "secure-port")
	if !ok || !also {
		return ""
	}
	return "https://" + net.JoinHostPort(address, port)
}

// HealthURL returns the URL of a component's startup probe, "" if its pod has none.
func HealthURL(pod *corev1.Pod) string {
	c := staticpod.Main(pod)
	return probeURL(c, c.StartupProbe)
}

// LiveURL returns the URL of a component's liveness probe, "" if its pod has none.
func LiveURL(pod *corev1.Pod) string {
	c := staticpod.Main(pod)
	return probeURL(c, c.LivenessProbe)
}

func probeURL(c *corev1.Container, probe *corev1.Probe) string {
	if probe == nil || probe.HTTPGet == nil {
		return ""
	}
	get := probe.HTTPGet
	address := net.JoinHostPort(cmp.Or(get.Host, "127.0.0.1"), strconv.Itoa(staticpod.ProbePort(c, get)))
	scheme := strings.ToLower(string(cmp.Or(get.Scheme, corev1.URISchemeHTTP)))
	return fmt.Sprintf("%s://%s/%s", scheme, address, strings.TrimPrefix(get.Path, "/"))
}
