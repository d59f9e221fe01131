package execute

import (
	"context"
	"io"
	"strings"
	"testing"

	"github.com/hactl/hactl/app/cluster/fleet"
	"github.com/hactl/hactl/app/cluster/plan/step"
	"github.com/hactl/hactl/app/cluster/remote"
	"github.com/hactl/hactl/app/cluster/spec"
)

// layerStore is a host with hactl, whose containerd lists some layers. Without any, it has no containerd.
type layerStore struct{ layers, received string }

func (s *layerStore) Dial(context.Context, string) (remote.Conn, error) { return s, nil }
func (s *layerStore) Close()                                            {}

func (s *layerStore) Put(_ context.Context, f remote.File) error {
	content, err := io.ReadAll(f.Content)
	s.received = string(content)
	return err
}

func (s *layerStore) Run(_ context.Context, c remote.Command) (int, error) {
	answer := "Linux x86_64\nsum\n"
	if c.Argv[0] == "ctr" {
		answer = s.layers
	}
	if answer == "" {
		return 127, nil
	}
	_, err := io.WriteString(c.Stdout, answer)
	return 0, err
}

// imagesWithout returns an archive that only says which layers it lacks.
func imagesWithout(digests []string) step.Part {
	return step.Part{
		Path: "/srv/images.tar", Without: imagesWithout,
		Measure: func() (step.Content, error) { return step.Content{}, nil },
		Write: func(w io.Writer) error {
			_, err := io.WriteString(w, "lacks ["+strings.Join(digests, " ")+"]")
			return err
		},
	}
}

func TestHostGetsNoLayerThatItHas(t *testing.T) {
	for layers, want := range map[string]string{"sha256:a\nsha256:b\n": "lacks [sha256:a sha256:b]", "": "lacks []"} {
		host := &layerStore{layers: layers}
		f, err := fleet.Connect(t.Context(), []spec.Host{{Name: "worker-1"}}, fleet.Options{
			Dialer: host, Binary: fleet.Binaries{"amd64": {SHA256: "sum"}}.For, Notify: func(fleet.Event) {},
		})
		if err != nil {
			t.Fatal(err)
		}
		err = (&executor{fleet: f}).load(t.Context(), f.Host("worker-1"), []step.Part{imagesWithout(nil)})
		if f.Close(); err != nil || host.received != want {
			t.Errorf("got an archive that %s, want one that %s: %v", host.received, want, err)
		}
	}
}
