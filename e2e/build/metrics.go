//go:build linux

package build

import "context"

const metricsModule = "sigs.k8s.io/metrics-server"

// MetricsServer is Storage for metrics-server, an aggregated API server.
func MetricsServer(ctx context.Context, o Options) (string, error) {
	return extra(ctx, o, "metrics", metricsModule, metricsModule+"/cmd/metrics-server")
}
