package kubeadm

import (
	"errors"
	"fmt"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/config/kubeadm/document"
)

// TestBounds: a small file costs little, whatever it says. Each of these took
// gigabytes or minutes, or would.
func TestBounds(t *testing.T) {
	const kubelet = "apiVersion: kubelet.config.k8s.io/v1beta1\nkind: KubeletConfiguration\n"
	many := func(n int, format string) string {
		var s strings.Builder
		for i := range n {
			if strings.Contains(format, "%") {
				fmt.Fprintf(&s, format, i)
			} else {
				s.WriteString(format)
			}
		}
		return s.String()
	}
	// merges names a map of width entries count times, at each of some levels.
	merges := func(width, count, levels int) string {
		s := kubelet + "evictionHard: &l0 {" + many(width, "k%d: a, ") + "}\n"
		for i := range levels {
			s += fmt.Sprintf("evictionSoft%d: &l%d\n  <<: [%s]\n", i, i+1, strings.TrimSuffix(strings.Repeat(fmt.Sprintf("*l%d,", i), count), ","))
		}
		return s + fmt.Sprintf("evictionSoft: *l%d\n", levels)
	}
	cases := map[string]struct {
		reason string
		data   string
		says   string
	}{
		"Merges":       {"one map, merged often", merges(1000, 5000, 1), ""},
		"MergesInMaps": {"maps that merge maps that merge maps", merges(100, 100, 4), "more than 100000 names and values, with its aliases"},
		"Documents":    {"each is an unknown kind", many(20_000, "apiVersion: a/v1\nkind: K%d\n---\n"), "documents"},
		"JSON":         {"one after the other, without a line", many(20_000, `{"apiVersion":"a/v1","kind":"K%d"}`), "documents"},
		"Inline":       {"separators with content", many(20_000, "--- {apiVersion: a/v1, kind: K%d}\n"), "documents"},
		"Wrong":        {"each document is a problem", many(20_000, "kind: X\n---\n"), "and more"},
		"Syntax":       {"each document is no YAML", many(20_000, "a: b: c\n---\n"), "and more"},
		"Fields":       {"each field is unknown", kubelet + many(60_000, "field%d: 1\n"), "and more"},
		"Values":       {"each value is of the wrong type", kubelet + "evictionHard:\n" + many(60_000, "  field%d: 1\n"), "and more"},
		"Aliases":      {"a long name, in many places", kubelet + "evictionHard: &a\n  ? " + strings.Repeat("k", 500_000) + "\n  : '1'\nreservedMemory: [" + many(30_000, "{limits: *a},") + "]\n", "more than 1 MiB of text, with its aliases"},
		"Texts":        {"a long text, in many places", kubelet + "evictionHard: {a: &a '" + strings.Repeat("1", 500_000) + "'}\nreservedMemory: [" + many(20_000, "{limits: {memory: *a}},") + "]\n", "more than 1 MiB of text, with its aliases"},
		"Size":         {"more than a cluster can store", "# " + strings.Repeat("x", document.MaxSize), "more than"},
		"Invalid":      {"each value breaks a rule", "apiVersion: kubeadm.k8s.io/v1beta4\nkind: ClusterConfiguration\napiServer:\n  certSANs:\n" + many(40_000, "  - _%d_\n"), "and more"},
		"Twice":        {"the same document", many(12_000, "apiVersion: kubeadm.k8s.io/v1beta4\nkind: ClusterConfiguration\n---\n"), "and more"},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			began := time.Now()
			_, err := Load("file", []byte(c.data))
			took := time.Since(began)
			runtime.ReadMemStats(&after)
			// With the race detector, pools drop their values at random (sync.Pool).
			if mib := (after.TotalAlloc - before.TotalAlloc) >> 20; mib > 256 && !race || took > 2*time.Minute {
				t.Errorf("%s: %d bytes took %d MiB and %s", c.reason, len(c.data), mib, took)
			}
			var e *Error
			if !errors.As(err, &e) || !strings.Contains(err.Error(), c.says) || len(e.Problems) > document.MaxProblems+1 {
				text := fmt.Sprint(err)
				t.Errorf("%s: %.300s, want a few problems, one with %q", c.reason, text, c.says)
			}
		})
	}
}
