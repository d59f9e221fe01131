package rotateca

import (
	"slices"
	"testing"

	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/config"
)

func TestLineageOutlastsLaterRotations(t *testing.T) {
	simulate(t, "Twice", "cp-1", func(w *world, m *machine) {
		current := func() string { return certs.Pin(parseAnchors(m.read(pki + "ca.crt"))[0].cert) }
		want := []string{current()}
		for _, key := range []Key{ClusterCA, FrontProxyCA, ClusterCA} {
			w.drive(Request{Keys: []Key{key}})
			w.drive(Request{Goal: Finish})
			want = slices.Compact(append(want, current()))
		}
		if got := Lineage(w.t.Context(), m, config.DefaultCertsDir); len(want) != 3 || !slices.Equal(got, want) {
			w.t.Errorf("got %q, want %q", got, want)
		}
	})
}
