package prepare

import (
	"archive/tar"
	"bytes"
	"errors"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/port/download"
	"github.com/hactl/hactl/internal/port/host/hosttest"
	"github.com/hactl/hactl/internal/workflow"
)

func TestImagesKeepThePinsOfARollback(t *testing.T) {
	const index = `{"manifests":[{"digest":"sha256:1","annotations":{"` + ImageNameKey + `":"r/proxy:3"}}]}`
	var file bytes.Buffer
	archive, h := tar.NewWriter(&file), hosttest.NewMemory()
	err := archive.WriteHeader(&tar.Header{Name: "./index.json", Size: int64(len(index))})
	_, _ = archive.Write([]byte(index))
	source, invalid := download.New("/mirror", h, nil)
	if err := errors.Join(err, invalid, archive.Close(), h.WriteFile(t.Context(), "/mirror/images.tar", file.Bytes(), 0o600)); err != nil {
		t.Fatal(err)
	}
	const own = pinnedLabel + "=pinned," + ownLabel + "=true"
	labels := map[string]string{"r/proxy:1": own, "r/proxy:2": own, "r/pause:1": own, "r/foreign:1": pinnedLabel + "=pinned"}
	h.Handle("ctr", func(argv []string) (out []byte, _ error) {
		switch strings.Join(argv[5:7], " ") {
		case "containers list":
			out = []byte("c1 r/proxy:2 runc\n")
		case "images label":
			labels[argv[7]] = strings.Join(argv[8:], ",")
		case "images list":
			for name, l := range labels {
				out = append(out, name+" type sha256:1 1 MiB linux/amd64 "+l+"\n"...)
			}
		}
		return out, nil
	})
	err = workflow.Run(t.Context(), []workflow.Phase[Task]{imagesPhase()}, &Task{Host: h, Role: Worker, Source: source}, workflow.Options{})
	maps.DeleteFunc(labels, func(_, l string) bool { return !strings.Contains(l, "=pinned") })
	want := []string{"r/foreign:1", "r/pause:1", "r/proxy:2", "r/proxy:3"}
	if got := slices.Sorted(maps.Keys(labels)); err != nil || !slices.Equal(got, want) {
		t.Errorf("pinned %q, want %q: %v", got, want, err)
	}
}
