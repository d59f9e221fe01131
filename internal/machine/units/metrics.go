package units

import (
	"context"
	"fmt"
	"path"

	"github.com/hactl/hactl/internal/port/host"
)

// Metrics is what a timer's service tells node-exporter's textfile collector. The zero value is empty.
type Metrics struct{ text []byte }

// Describe begins a gauge, whose samples follow.
func (m *Metrics) Describe(name, help string) {
	m.text = fmt.Appendf(m.text, "# HELP %s %s\n# TYPE %[1]s gauge\n", name, help)
}

// Sample adds a value. Series is the name of the gauge, with its labels.
func (m *Metrics) Sample(series string, value int64) {
	m.text = fmt.Appendf(m.text, "%s %d\n", series, value)
}

// Gauge adds a gauge without labels.
func (m *Metrics) Gauge(name, help string, value int64) {
	m.Describe(name, help)
	m.Sample(name, value)
}

// Flag adds a gauge that is 1 or 0.
func (m *Metrics) Flag(name, help string, set bool) {
	var value int64
	if set {
		value = 1
	}
	m.Gauge(name, help, value)
}

// Write replaces a file, which the collector never sees half written.
func (m *Metrics) Write(ctx context.Context, files host.Files, file string) error {
	return files.WriteFile(ctx, file, m.text, 0o644)
}

// RemoveMetrics removes the file of that name from the --metrics-dir of a unit. Without its timer, it
// would raise an alert for ever.
func RemoveMetrics(ctx context.Context, files host.Files, unitFile, name string) error {
	unit, _ := files.ReadFile(ctx, unitFile) // without it, the directory is not known
	dirs := Values(unit, "metrics-dir")
	if len(dirs) == 0 {
		return nil
	}
	return files.Remove(ctx, path.Join(dirs[0], name))
}
