package status

import (
	"errors"
	"strings"
	"testing"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/apptest"
	"github.com/hactl/hactl/internal/certs/rotation"
)

func TestStatusShowsRotation(t *testing.T) {
	apptest.ThreeNodes(t, func(t *testing.T, w *apptest.Trio) {
		store := rotation.Store{API: w.API}
		r := &rotation.Record{Kind: rotation.CA, Stages: []string{"trust", "sign"}, Command: []string{"certs", "rotate-ca"}}
		if err := errors.Join(store.Begin(t.Context(), r), store.Acknowledge(t.Context(), r, "cp-2")); err != nil {
			t.Fatal(err)
		}
		s, err := Status(t.Context(), &app.App{Ports: w.Ports()}, Input{})
		const want = `stage "trust" (1 of 2). Next, on cp-1, cp-3: hactl certs rotate-ca`
		if err != nil || !s.Healthy || s.Rotation == nil || !strings.Contains(strings.Join(s.Advice.Texts(), "\n"), want) {
			t.Errorf("%+v, %v", s, err)
		}
	})
}
