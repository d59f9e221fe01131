package prepare

import (
	"context"
	"io"
)

// File is a release file. Name and Sums are its place on a mirror, and that of its checksum.
type File struct {
	Name, Sums string

	release release
}

// Files returns what the role needs on a bare machine.
func (t *Task) Files() (list []File) {
	for _, r := range t.releases() {
		list = append(list, File{r.file, r.sums, r})
	}
	return list
}

// Fetch returns the SHA-256 that a file must have, and the function that downloads and verifies it.
// It needs only Source and Checksums.
func (t *Task) Fetch(ctx context.Context, f File) (sum string, write func(io.Writer) error, err error) {
	sum, err = t.checksum(ctx, f.release)
	return sum, t.verified(ctx, f.release, sum), err
}
