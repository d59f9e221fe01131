package state

import (
	"cmp"
	"context"
	"path"
	"slices"
	"strings"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/port/host"
)

// Secrecy says whether a file lets its reader control or read the cluster, and so what the removal of a control
// plane or an etcd host does with it.
type Secrecy int

// The kinds of content.
const (
	// NoSecret stays.
	NoSecret Secrecy = iota + 1
	// Owners may be secret, but belongs to the machine or its owner, and stays.
	Owners
	// Secret is deleted. The cluster needs it no longer, or its other hosts have it too.
	Secret
	// LastCopy is secret, and may exist nowhere else. It moves to a host that stays, or else stays.
	LastCopy
	// OldData is deleted only if it is an earlier state of the data with which the cluster goes on.
	OldData
)

// Dirs are the directories that a host may have elsewhere. "" is the usual one.
type Dirs struct {
	Certs string `json:"certDir,omitempty"`
	Data  string `json:"dataDir,omitempty"`
}

// Held is a file or a directory of a machine, with the purpose that the table gives it.
type Held struct{ Path, Purpose string }

// Holding returns the paths of a machine that hold one kind of content, sorted, and none that is below another.
func Holding(ctx context.Context, files host.Reader, holds Secrecy, dirs Dirs) (list []Held) {
	r := &reader{ctx: ctx, files: files}
	for _, item := range Items() {
		if item.Holds != holds {
			continue
		}
		for _, pattern := range item.Patterns {
			for _, name := range r.globIn(dirs, pattern) {
				// Only an earlier row can overrule this one. A later one may match a directory that has moved.
				if first, listed := Find(File, name); !listed || first.Holds == holds || !precedes(first, item) {
					list = append(list, Held{name, item.Purpose})
				}
			}
		}
	}
	slices.SortFunc(list, func(a, b Held) int { return cmp.Compare(a.Path, b.Path) })
	list = slices.CompactFunc(list, func(a, b Held) bool { return a.Path == b.Path })
	return slices.DeleteFunc(slices.Clone(list), func(inner Held) bool {
		return slices.ContainsFunc(list, func(outer Held) bool { return strings.HasPrefix(inner.Path, outer.Path+"/") })
	})
}

func precedes(a, b Item) bool {
	index := func(item Item) int {
		return slices.IndexFunc(Items(), func(other Item) bool { return slices.Equal(other.Patterns, item.Patterns) })
	}
	return index(a) < index(b)
}

// globIn is glob for a machine's own directories. It looks for a name without a directory wherever there are keys.
func (r *reader) globIn(dirs Dirs, pattern string) (list []string) {
	certs := cmp.Or(dirs.Certs, pki)
	if !path.IsAbs(pattern) {
		for _, dir := range []string{kubernetes, certs, certs + "/etcd", own, "/etc/hactl"} {
			list = append(list, r.glob(path.Join(dir, pattern))...)
		}
		return list
	}
	list = r.glob(pattern)
	if rest, isKey := strings.CutPrefix(pattern, pki); isKey {
		list = append(list, r.glob(path.Clean(certs)+rest)...)
	}
	if rest, isData := strings.CutPrefix(pattern, config.DefaultEtcdDir); isData && dirs.Data != "" {
		list = append(list, r.glob(path.Clean(dirs.Data)+rest)...)
	}
	return list
}
