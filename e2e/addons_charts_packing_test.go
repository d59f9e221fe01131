//go:build linux && e2e

package e2e

import (
	"os"
	"testing"

	"github.com/hactl/hactl/e2e/build"
)

// helmOnNodes is where hactl keeps the helm that it downloads.
const helmOnNodes = "/usr/local/lib/hactl-tools/helm-v4.3.3/helm"

// packCharts returns a directory with the lab's operator and the archives of the charts network and demo.
func packCharts(t *testing.T) (dir, helm string) {
	t.Helper()
	helm, err := build.Helm(t.Context(), build.Options{Progress: os.Stderr})
	fatalIf(t, err)
	dir = t.TempDir()
	hostShell(t, ".", `CGO_ENABLED=0 go build -o "$OUT/operator" ./internal/operator
		"$HELM" package -d "$OUT" testdata/charts/network testdata/charts/demo
		"$HELM" package -d "$OUT" --version 2.0.0 testdata/charts/demo`, "OUT="+dir, "HELM="+helm)
	return dir, helm
}
