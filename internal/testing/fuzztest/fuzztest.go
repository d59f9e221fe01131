// Package fuzztest bounds what fuzz targets cost. Only tests import it. It lies
// below config because tests of every package may import that.
package fuzztest

import (
	"runtime/metrics"
	"testing"
	"time"
)

const (
	// Memory is what one input may allocate in all, in bytes. At no time can it
	// use more.
	Memory = 256 << 20
	// limit is how long one input may take. A machine may be busy.
	limit = 20 * time.Second
)

// Within fails the test if f allocates more than Memory or takes too long.
func Within(t testing.TB, f func()) {
	t.Helper()
	before, began := allocated(), time.Now()
	f()
	if n := allocated() - before; n > Memory {
		t.Errorf("allocated %d MiB, more than %d", n>>20, Memory>>20)
	}
	if took := time.Since(began); took > limit {
		t.Errorf("took %s, more than %s", took, limit)
	}
}

// allocated is how much memory the process has allocated so far, in bytes.
func allocated() uint64 {
	sample := []metrics.Sample{{Name: "/gc/heap/allocs:bytes"}}
	metrics.Read(sample)
	return sample[0].Value.Uint64()
}
