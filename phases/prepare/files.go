package prepare

import (
	"context"
	"errors"
	"io"
	"path"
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

// UpdateFiles returns those of the releases that Versions names.
func (t *Task) UpdateFiles() (list []File) {
	for _, r := range t.updatable() {
		if t.Versions[r.name] != "" {
			list = append(list, File{r.file, r.sums, r})
		}
	}
	return list
}

// HelmFile returns the release of helm for the hosts.
func (t *Task) HelmFile() File {
	r := helm("linux", t.Arch, "")
	return File{r.file, r.sums, r}
}

// InstallHelm returns the path of hactl's version of helm below a directory, and first downloads it
// if it is missing. It needs only Host, Arch, Source and Checksums.
func (t *Task) InstallHelm(ctx context.Context, system, dir string) (program string, err error) {
	r := helm(system, t.Arch, path.Join(dir, "helm-"+helmVersion))
	if program = path.Join(r.dir, r.name); t.exists(ctx, program) {
		return program, nil
	}
	staging := path.Join(r.dir, stagingName)
	if err := t.Host.RemoveAll(ctx, staging); err != nil {
		return "", err
	}
	if err = diskFault(r.dir, t.stage(ctx, r)); err == nil {
		err = t.commit(ctx, r)
	}
	return program, errors.Join(err, t.Host.RemoveAll(context.WithoutCancel(ctx), staging))
}
