package cmd

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

var (
	citation  = regexp.MustCompile(`hactl help ([\w/-]+\.(?:md|yaml)[\w -]*)`)
	localPage = regexp.MustCompile(`(?m)^[^/\n]*"(?:[^"\n]* )?docs/\w.*`)
)

func TestMessagesCitePagesThatHactlPrints(t *testing.T) {
	cited := 0
	check := func(file string, _ fs.DirEntry, err error) error {
		if err != nil || filepath.Ext(file) != ".go" || strings.HasSuffix(file, "_test.go") {
			return err
		}
		source, err := os.ReadFile(file)
		if localPage.Match(source) {
			t.Errorf("%s cites a file that hosts lack: %s", file, localPage.Find(source))
		}
		for _, match := range citation.FindAllSubmatch(source, -1) {
			cited++
			text := output(t, strings.Fields("help "+string(match[1]))...)
			if !strings.HasPrefix(text, "#") {
				t.Errorf("%s: %s prints %.40q", file, match[0], text)
			}
		}
		return err
	}
	for _, dir := range []string{"../app", "../phases", "../config", "../etcd", "../internal", "."} {
		err := filepath.WalkDir(dir, check)
		if err != nil {
			t.Fatal(err)
		}
	}
	if cited == 0 {
		t.Error("no message cites the manual")
	}
}
