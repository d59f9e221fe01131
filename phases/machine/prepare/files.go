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

	release *release
}

// Alternatives returns the file, and then the one that a host takes from a mirror that lacks it, if any.
func (f File) Alternatives() []File {
	if f.release.fallback == nil {
		return []File{f}
	}
	return []File{f, f.release.fallback.asFile()}
}

func (r release) asFile() File { return File{r.file, r.sums, &r} }

// Files returns what the role needs on a bare machine.
func (t *Task) Files() (list []File) {
	for _, r := range t.releases() {
		list = append(list, r.asFile())
	}
	return list
}

// Fetch returns the SHA-256 that a file must have, and the function that downloads and verifies it.
// It needs only Source and Checksums.
func (t *Task) Fetch(ctx context.Context, f File) (sum string, write func(io.Writer) error, err error) {
	sum, err = t.checksum(ctx, *f.release)
	return sum, t.verified(ctx, *f.release, sum), err
}

// Offered returns a file or, if the source or Checksums was filled with the earlier release instead, that one.
func (t *Task) Offered(ctx context.Context, f File) File {
	if f.release.fallback == nil {
		return f
	}
	_, lack := t.checksum(ctx, *f.release)
	if !isLacking(lack) {
		return f
	}
	if _, err := t.checksum(ctx, *f.release.fallback); err != nil {
		return f
	}
	return f.release.fallback.asFile()
}

// UpdateFiles returns those of the releases that Versions names.
func (t *Task) UpdateFiles() (list []File) {
	for _, r := range t.updatable() {
		if t.Versions[r.name] != "" {
			list = append(list, r.asFile())
		}
	}
	return list
}

// HelmFile returns the release of helm for the hosts.
func (t *Task) HelmFile() File {
	return t.helm("linux", "").asFile()
}

// InstallHelm returns the path of hactl's version of helm below a directory, and first downloads it if it is
// missing. A machine that cannot get it goes on with the earlier one. It needs only Host, Arch, Source and Checksums.
func (t *Task) InstallHelm(ctx context.Context, system, dir string) (program string, err error) {
	r := t.helm(system, dir)
	if t.exists(ctx, r.program()) {
		return r.program(), nil
	}
	err = t.install(ctx, r)
	if err == nil || r.fallback == nil || ctx.Err() != nil {
		return r.program(), err
	}
	hasEarlier := t.exists(ctx, r.fallback.program()) || isLacking(err) && t.install(ctx, *r.fallback) == nil
	if !hasEarlier {
		return "", err
	}
	warnOfFallback(ctx, r, err)
	return r.fallback.program(), nil
}

func (r release) program() string { return path.Join(r.dir, r.binaries[0]) }

// install downloads a release that has a directory of its own.
func (t *Task) install(ctx context.Context, r release) error {
	staging := path.Join(r.dir, stagingName)
	if err := t.Host.RemoveAll(ctx, staging); err != nil {
		return err
	}
	err := diskFault(r.dir, t.stage(ctx, r))
	if err == nil {
		err = t.commit(ctx, r)
	}
	return errors.Join(err, t.Host.RemoveAll(context.WithoutCancel(ctx), staging))
}
