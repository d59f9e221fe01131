package cli

import (
	"os"
	"runtime/debug"
)

// Percentages for GrowHeap.
//
// Deprecated: hactl leaves the garbage collector at Go's defaults.
const (
	NoCollection = -1
	DefaultHeap  = 100
)

// GrowHeap sets the percentage by which the heap may grow before it is collected, unless the
// environment variable GOGC does.
//
// Deprecated: use debug.SetGCPercent.
func GrowHeap(percent int) {
	if os.Getenv("GOGC") == "" {
		debug.SetGCPercent(percent)
	}
}
