package recover

import (
	"context"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/apptest"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/phases/shared/staticpods"
	"github.com/hactl/hactl/templates/staticpod"
)

// pulls empties the runtime, lets each pull end with err, and returns what lists the images that were asked for.
func (s *site) pulls(err error) func() []string {
	var mu sync.Mutex
	var images []string
	s.Runtime.SetImages()
	s.Runtime.OnPull(func(_ context.Context, image string) error {
		mu.Lock()
		defer mu.Unlock()
		images = append(images, image)
		return err
	})
	return func() []string { return slices.Sorted(slices.Values(images)) }
}

func TestRehearsalPullsTheSavedImages(t *testing.T) {
	var saved []byte
	var want []string
	apptest.Cluster(t, func(t *testing.T, w *apptest.World) {
		for _, name := range staticpods.Components() {
			pod, err := staticpod.Read(t.Context(), w.Host, config.ManifestsDir, name)
			if err != nil {
				t.Fatal(err)
			}
			file, usual := staticpod.Path(config.ManifestsDir, name), staticpod.Main(pod).Image
			image := strings.Replace(usual, config.DefaultImageRepository, "mirror.example.com", 1)
			w.File(file, strings.ReplaceAll(string(w.Read(file)), usual, image), 0o600)
			want = append(want, image)
		}
		saved = archive(w, "3.7.0", nil)
	})
	slices.Sort(want)
	inBubble(t, "Node", func(t *testing.T) {
		s := controlPlane(t)
		pulled := s.pulls(nil)
		s.must(s.rehearse(s.with(saved)))
		if diff := cmp.Diff(want, pulled()); diff != "" {
			t.Errorf("-want +got\n%s", diff)
		}
	})
	inBubble(t, "NoRegistry", func(t *testing.T) {
		s := controlPlane(t)
		s.pulls(errBroken)
		err := s.rehearse(s.with(saved))
		if x := app.Explain(err); err == nil || !strings.Contains(x.What+x.Why, "mirror.example.com") || s.origin() != "old" {
			t.Errorf("got %+v, want a failure that names an image", x)
		}
	})
	inBubble(t, "NoNode", func(t *testing.T) {
		s := emptyNode(t)
		pulled := s.pulls(errBroken)
		if err := s.rehearse(s.with(saved)); err != nil || len(pulled()) > 0 {
			t.Errorf("%v, and it has pulled %q", err, pulled())
		}
	})
	inBubble(t, "PreparedMachine", func(t *testing.T) {
		s := emptyNode(t)
		pulled := s.pulls(nil)
		_, err := Rehearse(t.Context(), s.app(), s.with(saved), Replaced{Prepared: true}, s.notify)
		s.must(err)
		if diff := cmp.Diff(want, pulled()); diff != "" {
			t.Errorf("-want +got\n%s", diff)
		}
	})
}
