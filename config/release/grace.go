package release

import "time"

// NodeGracePeriod returns the controller manager's default for node-monitor-grace-period, which v1.32
// has raised (kubernetes/kubernetes#121793). A label such as stable-1 counts as a later version.
func NodeGracePeriod(version string) time.Duration {
	if Older(version, "v1.32.0-0") {
		return 40 * time.Second
	}
	return 50 * time.Second
}
