package pages

import (
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

var (
	testFunction = regexp.MustCompile(`(?m)^func (\w+)\(`)
	pageCall     = regexp.MustCompile(`\b(?:open|borrow)Page\(t, [\w.]+, "([^"]+)"(?:, "(\w+)")?\)`)
	headingCall  = regexp.MustCompile(`(?:\.section\(t, |\.atOnce\(t, |Heading = )"([^"]+)"`)
)

// TestLabTestsFindTheirBlocks finds a renamed page or heading, or a moved block, without a run of
// the lab. It relies on a file opening the pages whose sections it runs.
func TestLabTestsFindTheirBlocks(t *testing.T) {
	files, err := filepath.Glob("../*_test.go")
	if len(files) == 0 {
		t.Fatalf("no file matches (%v)", err)
	}
	opened := 0
	for _, file := range files {
		source := readAll(t, file)
		var available []string // the headings below which this file's pages have blocks for it
		for _, at := range pageCall.FindAllStringIndex(source, -1) {
			opened++
			call := pageCall.FindStringSubmatch(source[at[0]:at[1]])
			page, test, borrowed := call[1], call[2], call[2] != ""
			if !borrowed {
				before := testFunction.FindAllStringSubmatch(source[:at[0]], -1)
				test = before[len(before)-1][1]
			}
			headings := headingsFor(t, page, test)
			if len(headings) == 0 {
				t.Errorf("%s: %s has no block for %s", file, page, test)
			}
			for _, heading := range headings {
				if !borrowed && !strings.Contains(source, strconv.Quote(heading)) {
					t.Errorf("%s: %s does not run its blocks below %q in %s", file, test, heading, page)
				}
			}
			available = append(available, headings...)
		}
		for _, call := range headingCall.FindAllStringSubmatch(source, -1) {
			if !slices.Contains(available, call[1]) {
				t.Errorf("%s runs the section %q, where none of its pages has a block for it", file, call[1])
			}
		}
	}
	if opened == 0 {
		t.Error("no lab test opens a page")
	}
}

// headingsFor returns the heading above each block of a page that names a test.
func headingsFor(t *testing.T, page, test string) (headings []string) {
	t.Helper()
	blocks, err := Parse(readAll(t, filepath.Join("../../docs", page)))
	if err != nil {
		t.Fatalf("%s: %v", page, err)
	}
	for _, b := range blocks {
		if b.Run(test) {
			headings = append(headings, b.Section)
		}
	}
	return headings
}
