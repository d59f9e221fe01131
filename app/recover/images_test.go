package recover

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/apptest"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/node/staticpods"
	"github.com/hactl/hactl/internal/workflow"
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

// The snapshot is of etcd 3.7.5, which an offline machine cannot get.
func TestRestoreWithAnotherPatchOfEtcd(t *testing.T) {
	const repository = "registry.k8s.io/etcd:"
	saved := stackedSnapshot(t)
	offline := func(s *site, tag string) {
		s.Runtime.SetImages(repository + tag)
		s.Runtime.OnPull(func(_ context.Context, image string) error {
			if strings.HasPrefix(image, repository) {
				return errors.New("dial tcp: i/o timeout")
			}
			return nil
		})
	}
	runs := func(s *site, tag string) {
		if manifest := string(s.Read(apptest.EtcdManifest)); !strings.Contains(manifest, "image: "+repository+tag) {
			s.T.Errorf("want %s in:\n%s", tag, manifest)
		}
	}
	inBubble(t, "OlderBundle", func(t *testing.T) {
		s := emptyNode(t)
		offline(s, "3.7.0-0")
		_, err := Rehearse(t.Context(), s.app(), s.with(saved), Replaced{Prepared: true}, s.notify)
		s.must(err)
		s.must(s.restore(s.with(saved)))
		runs(s, "3.7.0-0")
		if record := string(s.Read(nodefiles.JournalPath)); strings.Contains(record, repository) {
			t.Errorf("the journal would hold upgrades back:\n%s", record)
		}
	})
	inBubble(t, "InterruptedAndThenOnline", func(t *testing.T) {
		s := emptyNode(t)
		offline(s, "3.7.0-0")
		ctx, interrupt := context.WithCancel(t.Context())
		defer interrupt()
		_, err := Restore(ctx, s.app(), s.with(saved), func(string) {}, func(workflow.Event) {
			if nodefiles.Any(t.Context(), s.Host, apptest.EtcdManifest) {
				interrupt()
			}
		})
		if err == nil {
			t.Fatal("the restore was not interrupted")
		}
		s.Runtime.OnPull(nil)
		s.must(s.restore(s.with(saved)))
		runs(s, "3.7.0-0")
	})
	inBubble(t, "Online", func(t *testing.T) {
		s := emptyNode(t)
		s.Runtime.SetImages(repository + "3.7.0-0")
		s.must(s.restore(s.with(saved)))
		runs(s, "3.7.5-0")
	})
	inBubble(t, "OtherMinor", func(t *testing.T) {
		s := controlPlane(t)
		offline(s, "3.6.18-0")
		s.checkRefused(s.rehearse, s.with(saved), faults.CodeUnsafe, repository+"3.7.5-0")
	})
}
