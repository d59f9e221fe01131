package prepare

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"

	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/kubeletunit"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/workflow"
)

// stagingName is the directory, beside the final place, in which releases are downloaded,
// unpacked and tried. None leaves it before all of them work.
const stagingName = ".hactl-staging"

func (r release) staged(name string) string { return path.Join(r.dir, stagingName, r.name, name) }

// stagingDirs returns the staging directories that exist.
func (t *Task) stagingDirs(ctx context.Context) []string {
	all := []string{path.Join(binDir, stagingName), path.Join(cniDir, stagingName)}
	return slices.DeleteFunc(all, func(dir string) bool { return !t.exists(ctx, dir) })
}

func binariesPhase() workflow.Phase[Task] {
	return workflow.Phase[Task]{
		Name: "binaries", Title: "download, verify and install the binaries",
		Flags:  []string{"mirror", "checksum-file", "replace-kubelet", "software"},
		Reads:  []string{"release files and their SHA-256 sums"},
		Writes: []string{binDir, cniDir},
		Observe: func(ctx context.Context, t *Task) (workflow.State, error) {
			missing, err := t.missingReleases(ctx)
			return workflow.DoneIf(len(missing) == 0 && len(t.stagingDirs(ctx)) == 0, err)
		},
		Apply: installBinaries,
	}
}

// staging is the outcome of stageMissing.
type staging struct {
	releases []release
	err      error
}

// stageMissing downloads and stages all missing releases together. After a failure, it leaves none.
func (t *Task) stageMissing(ctx context.Context) *staging {
	missing, err := t.missingReleases(ctx)
	if err != nil {
		return &staging{err: err}
	}
	if len(missing) > 0 && t.Source.Unencrypted() && t.Checksums == "" {
		workflow.Warn(ctx, "the mirror does not use TLS, so its checksums only detect damage; use HTTPS or --checksum-file")
	}
	if err := t.clearStaging(ctx); err != nil {
		return &staging{err: fmt.Errorf("remove the files of an interrupted run: %w", err)}
	}
	downloads, downloading := errgroup.WithContext(ctx)
	for i, r := range missing {
		downloads.Go(func() (err error) {
			missing[i], err = t.stageOrFallBack(downloading, r)
			return err
		})
	}
	if err := downloads.Wait(); err != nil {
		return &staging{err: errors.Join(err, t.clearStaging(ctx))}
	}
	return &staging{releases: missing}
}

func (t *Task) clearStaging(ctx context.Context) error {
	ctx = context.WithoutCancel(ctx)
	return t.Host.RemoveAll(ctx, t.stagingDirs(ctx)...)
}

// whileStaging runs other work during the downloads of phase binaries, which gets their outcome.
// If the work fails, the downloads are given up.
func (t *Task) whileStaging(ctx context.Context, work func() error) error {
	downloading, giveUp := context.WithCancel(ctx)
	defer giveUp()
	outcome := make(chan *staging)
	go func() { outcome <- t.stageMissing(downloading) }()
	if err := work(); err != nil {
		giveUp()
		<-outcome
		return errors.Join(err, t.clearStaging(ctx))
	}
	t.staged = <-outcome
	return nil
}

func installBinaries(ctx context.Context, t *Task) (err error) {
	if t.DryRun {
		return t.previewBinaries(ctx)
	}
	staged := t.staged
	t.staged = nil
	if staged == nil {
		staged = t.stageMissing(ctx)
	}
	if staged.err != nil {
		return staged.err
	}
	defer func() {
		if left := t.clearStaging(ctx); left != nil {
			err = errors.Join(err, left)
		}
	}()
	t.noteInstalled(staged.releases)
	for _, r := range staged.releases {
		if err := t.commit(context.WithoutCancel(ctx), r); err != nil {
			return fmt.Errorf("install %s: %w", r.name, err)
		}
	}
	if t.hasSELinux(ctx) && t.find(ctx, "restorecon") != "" {
		return t.run(ctx, "restorecon", "-R", "-i", binDir, cniDir)
	}
	return nil
}

func (t *Task) noteInstalled(releases []release) {
	for _, r := range releases {
		t.Installed = append(t.Installed, Software{Name: r.name, Version: r.version, From: t.Source.Address(r.file)})
	}
}

// previewBinaries shows in a dry run where each binary would come from, and lets later phases
// find it.
func (t *Task) previewBinaries(ctx context.Context) error {
	missing, err := t.missingReleases(ctx)
	if err != nil {
		return err
	}
	t.noteInstalled(missing)
	for _, r := range missing {
		for _, name := range r.binaries {
			target := path.Join(r.dir, name)
			if t.exists(ctx, target) {
				continue
			}
			if err := t.write(ctx, configFile{target, "(from " + t.Source.Address(r.file) + ")\n", 0o755}); err != nil {
				return err
			}
		}
	}
	return nil
}

// stage leaves the verified binaries of a release in its staging directory.
func (t *Task) stage(ctx context.Context, r release) error {
	if err := t.Host.Mkdir(ctx, r.dir, 0o755); err != nil {
		return err
	}
	first := r.staged(r.binaries[0])
	file := first
	if r.archive() {
		file = r.staged("") + ".tar.gz"
	}
	if err := t.download(ctx, r, file); err != nil {
		return err
	}
	if r.archive() {
		if err := t.unpack(ctx, r, file); err != nil {
			return err
		}
	}
	words, err := t.printVersion(ctx, first)
	if err != nil {
		return faults.CodeFailed.Fault("the downloaded "+r.binaries[0]+" does not run on this machine", err,
			"check that "+t.Source.Address(r.file)+" is for "+t.Arch,
			"if it is, check that the file system is not mounted with noexec: findmnt -T "+r.dir)
	}
	if !t.accepts(r, words) {
		return t.wrongVersion(r, versionIn(strings.Join(words, " ")))
	}
	return nil
}

// accepts reports whether a download that states its version in these words may be installed. One
// that replaces a binary must have the version that was asked for.
func (t *Task) accepts(r release, words []string) bool {
	if t.replaces(path.Join(r.dir, r.binaries[0])) {
		return slices.Contains(words, r.version)
	}
	return r.name != "kubelet" || slices.ContainsFunc(words, func(word string) bool { return kubeletunit.Fits(word, r.version) })
}

func (t *Task) wrongVersion(r release, said string) error {
	return faults.CodeFailed.Fault(fmt.Sprintf("%s reports the version %q, not %s", t.Source.Address(r.file), said, r.version), nil,
		"copy it and its checksum again from https://"+r.file)
}

// commit moves the staged binaries of a release to their place.
func (t *Task) commit(ctx context.Context, r release) error {
	staged, err := t.Host.Stat(ctx, r.staged(""))
	if err != nil {
		return err
	}
	if r.name == nodeinfo.Containerd {
		if err := t.noteContainerd(ctx, r.version); err != nil {
			return err
		}
	}
	// Further binaries first, then the required ones in reverse.
	slices.SortStableFunc(staged.Names, func(a, b string) int { return r.rank(b) - r.rank(a) })
	for _, name := range staged.Names {
		target := path.Join(r.dir, name)
		if t.replaces(target) {
			if err := t.Host.Remove(ctx, target); err != nil {
				return err
			}
		}
		if info, err := t.Host.Stat(ctx, target); err == nil && info.Mode&0o111 != 0 {
			continue
		}
		err := t.Host.Rename(ctx, r.staged(name), target)
		if errors.Is(err, fs.ErrExist) {
			return unusable(target, errors.New("it is not an executable file"))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (r release) rank(binary string) int {
	if i := slices.Index(r.binaries, binary); i >= 0 {
		return i
	}
	return len(r.binaries)
}
