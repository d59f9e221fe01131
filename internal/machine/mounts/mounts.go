// Package mounts reads the text of a mountinfo file (proc_pid_mountinfo(5)), wherever it comes from.
package mounts

import "strings"

// Mount is a line of that file.
type Mount struct {
	// Point is where it is mounted, and Root the directory of the file system that appears there.
	Point, Root  string
	Type, Source string
	// Options are those of the mount and those of its file system.
	Options []string
}

// Holding returns the mount in which a directory lies, or the zero value.
func Holding(list []Mount, dir string) (found Mount) {
	for _, m := range list {
		holds := strings.HasPrefix(dir+"/", strings.TrimSuffix(m.Point, "/")+"/")
		if holds && len(m.Point) >= len(found.Point) { // a later mount hides an earlier one
			found = m
		}
	}
	return found
}

// Escape spells a path as the kernel does in that file. hactl's records have paths in this form.
func Escape(path string) string {
	if !strings.ContainsAny(path, " \t\n\\") {
		return path
	}
	return strings.NewReplacer(" ", `\040`, "\t", `\011`, "\n", `\012`, `\`, `\134`).Replace(path)
}
