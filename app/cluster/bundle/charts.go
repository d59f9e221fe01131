package bundle

import (
	"bytes"
	"context"
	"errors"
	"io"
	"slices"

	v1 "github.com/google/go-containerregistry/pkg/v1"

	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/workflow"
)

// storedChart is an archive, and the images that it had with the values of that time.
type storedChart struct {
	Archive v1.Hash  `json:"archive"`
	Images  []string `json:"images,omitempty"`
}

// addCharts stores the archives, and adds their images to those of the order.
func (w *writer) addCharts(ctx context.Context) error {
	s := *w.Spec
	w.Spec, w.Charts = &s, map[string]storedChart{}
	for _, c := range s.Charts {
		workflow.Report(ctx, "downloading the chart "+c.Name)
		archive, err := w.client.Chart(ctx, &c)
		if err != nil {
			return err
		}
		manifest, err := w.Render(ctx, &c, archive)
		if _, explained := errors.AsType[*faults.Fault](err); explained {
			return err
		} else if err != nil {
			return faults.CodeUsage.Fault(s.Place(&c)+": helm cannot render the chart", err, "correct its values")
		}
		images, err := manifestImages([]spec.File{{From: "the chart " + c.Name, Content: manifest}})
		if err != nil { // whose cause may quote a value
			return faults.CodeUsage.Fault(s.Place(&c)+": the chart's manifest is not YAML", nil, "correct its values")
		}
		stored := storedChart{Images: slices.Compact(slices.Sorted(slices.Values(append(images, w.Charts[c.Origin()].Images...))))}
		if stored.Archive, _, err = v1.SHA256(bytes.NewReader(archive)); err != nil {
			return err
		}
		w.Charts[c.Origin()], s.Software.Images = stored, slices.Concat(s.Software.Images, images)
		if err := w.addBlob(stored.Archive, func(to io.Writer) error {
			_, err := to.Write(archive)
			return err
		}); err != nil {
			return err
		}
	}
	return nil
}

// Chart returns the archive of a chart of the file that Redirect has accepted.
func (b *Bundle) Chart(_ context.Context, c *spec.Chart) ([]byte, error) {
	var archive bytes.Buffer
	err := copyFrom(&archive, b.blobs[b.Charts[c.Origin()].Archive.Hex].Open)
	return archive.Bytes(), err
}
