package spec

import (
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// maxSearched is how many names of one subdirectory are looked at.
const maxSearched = 10000

// isManifestName reports whether a directory's file is read. Editors and macOS leave hidden ones.
func isManifestName(name string) bool {
	return slices.Contains([]string{".yaml", ".yml", ".json"}, filepath.Ext(name)) && !isHidden(name)
}

func isHidden(name string) bool { return strings.HasPrefix(name, ".") }

// skippedDirectories returns the subdirectories of an entry that have manifests which the file does not read in any
// other way. All local files must have been read.
func (l *loader) skippedDirectories(m *Manifest) (skipped []string) {
	if l.imported || m.From == "" {
		return nil
	}
	entries, _ := os.ReadDir(l.local(m.From)) // a file has none, and manifestFiles reports the other errors
	for _, e := range entries {
		name := filepath.Join(m.From, e.Name())
		info, err := os.Stat(l.local(name)) // it may be a link
		isDirectory := err == nil && info.IsDir()
		if isDirectory && !isHidden(e.Name()) && l.hasUnreadManifest(name) {
			skipped = append(skipped, name)
		}
	}
	return skipped
}

// hasUnreadManifest leaves a directory that is an entry itself to that entry.
func (l *loader) hasUnreadManifest(dir string) (found bool) {
	searched := 0
	_ = fs.WalkDir(os.DirFS(l.local(dir)), ".", func(relative string, e fs.DirEntry, err error) error { // it returns no error
		name := l.absolute(filepath.Join(dir, relative))
		isEntry := func(m *Manifest) bool { return l.absolute(m.From) == name }
		searched++
		switch {
		case searched > maxSearched:
			return fs.SkipAll
		case err != nil:
		case !e.IsDir():
			found = isManifestName(e.Name()) && !l.opened[name]
		case relative != "." && isHidden(e.Name()), slices.ContainsFunc(l.AllManifests(), isEntry):
			return fs.SkipDir
		}
		if found {
			return fs.SkipAll
		}
		return nil
	})
	return found
}

// absolute returns the same path for each spelling of a local name.
func (l *loader) absolute(name string) string {
	full, _ := filepath.Abs(l.local(name)) // without a working directory, no relative name can be read either
	return full
}
