package claim

import (
	"context"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/templates/patch"
)

// Patches are the patches of a run.
type Patches struct {
	// Set is nil if there are none.
	Set *patch.Set
	// Files are what the journal keeps of them, name to content.
	Files map[string]string
	// Warnings are for the user.
	Warnings []string
}

// ReadPatches reads the user's patches: those in dir or, where no directory is
// given, those that an earlier run noted in before. Those of adopted changes stay. The error is a
// *faults.Fault.
func ReadPatches(ctx context.Context, files host.Files, dir string, before *nodefiles.Record) (Patches, error) {
	if dir == "" {
		return notedPatches(before)
	}
	found, skipped, err := filesIn(ctx, files, dir, "")
	var set *patch.Set
	if err == nil {
		if before != nil {
			for name, content := range before.Patches {
				if strings.HasPrefix(name, nodefiles.AdoptedPatches) {
					found[name] = []byte(content)
				}
			}
		}
		set, err = patch.Parse(found)
	}
	if err != nil {
		return Patches{}, faults.CodeUsage.Fault("the patches in "+dir+" cannot be used", err,
			"see the directory that --patches, or patches.directory in the file, names: its files are target[suffix][+type].yaml")
	}
	p := Patches{Set: set, Files: map[string]string{}}
	for name, content := range found {
		if !slices.ContainsFunc(set.Ignored, func(reason string) bool { return strings.HasPrefix(reason, name+": ") }) {
			p.Files[name] = string(content)
		}
	}
	for _, reason := range append(set.Ignored, skipped...) {
		p.Warnings = append(p.Warnings, "not used as a patch: "+path.Join(dir, reason))
	}
	return p, nil
}

// filesIn reads the files below a directory, by their paths in it. As in kubeadm,
// they may be in folders, but not behind a link to one. Skipped are the
// directories that are not read, each with the reason.
func filesIn(ctx context.Context, files host.Files, dir, below string) (found map[string][]byte, skipped []string, err error) {
	info, err := files.Stat(ctx, path.Join(dir, below))
	if err != nil {
		return nil, nil, err
	}
	if !info.Mode.IsDir() {
		return nil, nil, fmt.Errorf("%s is a file, not a directory", dir)
	}
	found = map[string][]byte{}
	for _, base := range info.Names {
		name := path.Join(below, base)
		info, err := files.Stat(ctx, path.Join(dir, name))
		switch {
		case err != nil: // such as a link to nothing
			return nil, nil, err
		case info.Mode.IsDir() && info.Link:
			skipped = append(skipped, name+": it is a link to a directory")
		case info.Mode.IsDir() && strings.HasPrefix(base, "."):
			skipped = append(skipped, name+": it is a hidden directory")
		case info.Mode.IsDir():
			inner, more, err := filesIn(ctx, files, dir, name)
			if err != nil {
				return nil, nil, err
			}
			maps.Copy(found, inner)
			skipped = append(skipped, more...)
		default:
			if found[name], err = files.ReadFile(ctx, path.Join(dir, name)); err != nil {
				return nil, nil, err
			}
		}
	}
	return found, skipped, nil
}

// notedPatches are those of an earlier run: what they changed must not change
// back because a later command does not name them.
func notedPatches(before *nodefiles.Record) (Patches, error) {
	if before == nil || len(before.Patches) == 0 {
		return Patches{}, nil
	}
	files := map[string][]byte{}
	for name, content := range before.Patches {
		files[name] = []byte(content)
	}
	set, err := patch.Parse(files)
	if err != nil {
		return Patches{}, faults.CodeFailed.Fault("the patches in "+nodefiles.JournalPath+" cannot be used", err,
			"give the directory of the patches: --patches")
	}
	given := slices.DeleteFunc(slices.Sorted(maps.Keys(files)), func(name string) bool { return strings.HasPrefix(name, nodefiles.AdoptedPatches) })
	if len(given) == 0 {
		return Patches{Set: set, Files: before.Patches}, nil
	}
	names := strings.Join(given, ", ")
	drop := "to do without them, add an empty directory to the same command: --patches EMPTY_DIR"
	if before.Use == nodefiles.UseInit { // a whole init takes no other ones than before
		drop = "to do without them, give the phases that they patch an empty directory, such as: hactl init phase control-plane all --patches EMPTY_DIR"
	}
	return Patches{Set: set, Files: before.Patches, Warnings: []string{
		"patches of an earlier run are used, from " + nodefiles.JournalPath + ": " + names + "; " + drop,
	}}, nil
}

// NotePatches notes the patches that a phase alone was given, so that later
// runs use them, too. It does nothing without a journal.
func NotePatches(ctx context.Context, files host.Files, before *nodefiles.Record, patches map[string]string) error {
	if before == nil || patches == nil || maps.Equal(before.Patches, patches) {
		return nil
	}
	r := *before
	r.Patches = patches
	return nodefiles.WriteJournal(ctx, files, r)
}
