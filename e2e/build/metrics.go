//go:build linux

package build

import "context"

// MetricsServer is Storage for metrics-server, an aggregated API server.
func MetricsServer(ctx context.Context, o Options) (string, error) {
	const module = "sigs.k8s.io/metrics-server"
	return extra(ctx, o, "metrics", module, module+"/cmd/metrics-server")
}
