package state

import (
	"cmp"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/testing/goldentest"
)

const introduction = `# What hactl stores

hactl keeps its records on the hosts and in the cluster. This page lists them, and is generated from the table that hactl itself reads. Paths are those of the usual directories. Files that you name yourself, such as snapshots and the entries of ` + "`files`" + `, are not listed. A reset keeps everything unless a heading says otherwise, and a [removal](security.md#a-removed-host) of a control plane or an etcd host goes further. A name in italics is the operation that an entry marks.

## Unfinished operations

An operation that can be interrupted leaves a mark until it has ended. ` + "`hactl status`, `hactl diff` and `hactl node facts`" + ` name each one. A repair leaves alone what the operation is changing, and mends everything else.

A mark that is empty, damaged or from a later hactl is reported as damage, with the command that settles it. That is usually ` + "`hactl node repair`" + `, which moves it aside.
`

func code(list ...string) string {
	if len(list) == 0 || list[0] == "" {
		return ""
	}
	return "`" + strings.Join(list, "`, `") + "`"
}

// The headings of the files, by what a reset and a removal do with them.
const (
	removed      = "Removed by a reset"
	movedAside   = "Moved aside by a reset"
	stays        = "Kept"
	deleted      = "Deleted by a removal"
	deletedIfOld = "Deleted by a removal if outdated"
	handedOver   = "Moved to another host by a removal"
)

func fateOf(item Item) string {
	if item.Reset == Keep {
		return cmp.Or(map[Secrecy]string{Secret: deleted, OldData: deletedIfOld, LastCopy: handedOver}[item.Holds], stays)
	}
	return map[Fate]string{Remove: removed, TakeDown: removed, MoveAside: movedAside}[item.Reset]
}

func purposeOf(item Item) string {
	if item.Marks == "" {
		return item.Purpose
	}
	return item.Purpose + " (*" + string(item.Marks) + "*)"
}

func page() string {
	var text strings.Builder
	row := func(cells ...string) { text.WriteString("| " + strings.Join(cells, " | ") + " |\n") }
	heading := func(title string, cells ...string) {
		text.WriteString(title + "\n")
		row(cells...)
		text.WriteString(strings.Repeat("|---", len(cells)) + "|\n")
	}
	heading(introduction, "Operation", "What it is", "What ends it", "What must wait")
	for _, r := range Rules() {
		var blocks []string
		for _, op := range r.Blocks {
			blocks = append(blocks, string(op))
		}
		row(string(r.Op), r.Title, cmp.Or(code(r.Finish), "the same command"), strings.Join(blocks, ", "))
	}
	list := func(title string, kind Kind, fate string) {
		heading("\n"+title+"\n", "Name", "Purpose")
		for _, item := range Items() {
			if item.Kind == kind && fateOf(item) == fate {
				row(code(item.Patterns...), purposeOf(item))
			}
		}
	}
	text.WriteString("\n## Files\n")
	for _, fate := range []string{removed, movedAside, stays, deleted, deletedIfOld, handedOver} {
		list("### "+fate, File, fate)
	}
	list("## Objects", Object, stays)
	list("## Labels and annotations", Label, stays)
	list("## Keys in etcd", EtcdKey, stays)
	return text.String()
}

func TestPage(t *testing.T) {
	text := page()
	goldentest.Check(t, "../../../docs/state.md", text)
	for _, item := range Items() {
		if !strings.Contains(text, "| "+code(item.Patterns...)+" | "+purposeOf(item)+" |") {
			t.Errorf("no heading of the page fits the fate of %q", item.Patterns)
		}
	}
}

func TestTableIsComplete(t *testing.T) {
	for _, item := range Items() {
		known := slices.ContainsFunc(Rules(), func(r Rule) bool { return r.Op == item.Marks })
		if item.Reset == 0 || item.Purpose == "" || item.Marks != "" && !known {
			t.Errorf("%q lacks a fate, a purpose or a rule", item.Patterns)
		}
		if item.Kind == File && item.Reset == Keep && item.Holds == 0 {
			t.Errorf("%q outlasts a reset, so it must say whether it holds a secret: write kept(NoSecret, …) or the like", item.Patterns)
		}
		for _, pattern := range item.Patterns {
			_, err := path.Match(pattern, "")
			if first, _ := Find(item.Kind, strings.ReplaceAll(pattern, "*", "x")); err != nil || item.Marks != "" && first.Purpose != item.Purpose {
				t.Errorf("%s is no pattern, or belongs to %q: %v", pattern, first.Patterns, err)
			}
		}
	}
	for _, r := range Rules() {
		if slices.Contains(r.Blocks, r.Op) {
			t.Errorf("%s blocks itself", r.Op)
		}
	}
}

// TestSourceNamesAreListed also covers what the orchestrator writes, and what no simulated host reaches.
func TestSourceNamesAreListed(t *testing.T) {
	literal := regexp.MustCompile(`(KubeletDir \+ )?"(/(?:etc|var|opt|run|usr)/[\w./-]*hactl[\w./-]*|/\.?hactl-[\w.-]+|hactl\.io/[a-z-]+)"`)
	for _, dir := range []string{"app", "config", "etcd", "internal", "phases", "templates"} {
		err := filepath.WalkDir("../../"+dir, func(file string, _ fs.DirEntry, err error) error {
			if err != nil || path.Ext(file) != ".go" || strings.HasSuffix(file, "_test.go") || strings.Contains(file, "test/") {
				return err
			}
			source, err := os.ReadFile(file)
			lines := slices.DeleteFunc(strings.Split(string(source), "\n"), func(line string) bool { return !strings.Contains(line, "hactl") })
			for _, match := range literal.FindAllStringSubmatch(strings.Join(lines, "\n"), -1) {
				kind, name := File, match[2]
				switch {
				case match[1] != "":
					name = kubelet + name
				case strings.HasPrefix(name, "hactl.io/"):
					kind = Label
				case strings.Count(name, "/") == 1, path.Clean(name) == own: // no whole path, or the directory of many
					continue
				}
				if _, listed := Find(kind, name); !listed {
					t.Errorf("%s has %s, which the table does not list", file, name)
				}
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
}
