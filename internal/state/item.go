// Package state lists all that hactl stores on hosts and in clusters, and reads from a host's files
// which operations are unfinished there. It changes nothing.
package state

import (
	"context"
	"path"
	"slices"

	"github.com/hactl/hactl/internal/port/host"
)

// Kind says where an item is stored.
type Kind string

// The kinds of items.
const (
	File    Kind = "file"
	Object  Kind = "object"
	Label   Kind = "label" // or an annotation
	EtcdKey Kind = "etcd key"
)

// Fate is what a reset does with an item. The zero value is invalid.
type Fate int

// The fates.
const (
	// Remove is for what a reset removes because the table says so.
	Remove Fate = iota + 1
	// TakeDown is for what a phase of the reset removes, after it has stopped whatever uses it.
	TakeDown
	// MoveAside is for data, which a reset keeps under another name.
	MoveAside
	// Keep is for what a reset leaves alone.
	Keep
)

// Item is one row of the table.
type Item struct {
	Kind Kind
	// Patterns are as for path.Match, and also match all that is below a directory. The pattern of a file
	// begins with a slash, or else matches a name in any directory. The pattern of an object is KIND NAME.
	Patterns []string
	// Purpose is for the manual.
	Purpose string
	Reset   Fate
	// Holds decides what the removal of a host does with a file. It may be zero unless a reset keeps the file.
	Holds Secrecy
	// Marks is the operation that is unfinished while the item exists, "" for lasting state.
	Marks Op

	// read completes the operation that a file marks. It may be nil if the file's existence says all.
	read func(*reader, *Pending) (open bool)
}

// Find returns the first item of a kind that has a name.
func Find(kind Kind, name string) (Item, bool) {
	for _, item := range Items() {
		if item.Kind == kind && matchesAny(item.Patterns, name) {
			return item, true
		}
	}
	return Item{}, false
}

func matchesAny(patterns []string, name string) bool {
	for ; name != "/" && name != "."; name = path.Dir(name) {
		for _, pattern := range patterns {
			whole, _ := path.Match(pattern, name) // a test tries all patterns
			base, _ := path.Match(pattern, path.Base(name))
			if whole || base && path.IsAbs(name) {
				return true
			}
		}
	}
	return false
}

// reloaded matches the copies of a reload that are not among the manifests.
const reloaded = ReplacingDir + "/*.previous"

// Leftovers returns the files of a machine that a reset removes because the table says so.
func Leftovers(ctx context.Context, files host.Reader) (list []string) {
	r := &reader{ctx: ctx, files: files}
	for _, item := range Items() {
		if item.Kind != File || item.Reset != Remove {
			continue
		}
		for _, pattern := range item.Patterns {
			list = append(list, r.glob(pattern)...)
		}
	}
	stay := r.glob(reloaded)
	if len(stay) == 0 {
		return list
	}
	list = slices.DeleteFunc(list, func(file string) bool { return file == ReplacingDir || slices.Contains(stay, file) })
	for _, record := range r.glob(ReplacingDir + "/*.json") {
		if !slices.ContainsFunc(stay, func(c string) bool { return RecordFile(c) == record }) {
			list = append(list, record)
		}
	}
	return list
}
