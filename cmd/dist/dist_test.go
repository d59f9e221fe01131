package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

func TestPackageVersion(t *testing.T) {
	for version, want := range map[string]string{
		"v1.2.3":                       "1.2.3",
		"v1.2.3-dirty":                 "1.2.3+dirty",
		"v1.2.3-rc.1":                  "1.2.3~rc.1",
		"v1.2.3-5-gabc1234":            "1.2.3+5.gabc1234",
		"v1.2.3-rc.1-5-gabc1234-dirty": "1.2.3~rc.1+5.gabc1234.dirty",
		"abc1234":                      "0.0.0+git20200301000000.abc1234",
		"":                             "",
		"v1.2.3 beta":                  "",
	} {
		got, err := packageVersion(version, time.Date(2020, 3, 1, 0, 0, 0, 0, time.UTC))
		if got != want || (err != nil) != (want == "") {
			t.Errorf("%q: %q (%v), want %q", version, got, err, want)
		}
	}
}

func TestBadInput(t *testing.T) {
	for _, c := range []struct{ version, epoch, platforms, names string }{
		{"v1.0.0", "1", "linux/amd64 linux/x86_64", "PLATFORMS"},
		{"v1.0.0", "1", "", "PLATFORMS"},
		{"v1.0.0", "today", "linux/amd64", "SOURCE_DATE_EPOCH"},
		{"latest", "1", "linux/amd64", "VERSION"},
	} {
		t.Setenv("SOURCE_DATE_EPOCH", c.epoch)
		err := dist(t.Context(), c.version, t.TempDir(), strings.Fields(c.platforms))
		if err == nil || !strings.Contains(err.Error(), c.names) {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

func TestPublishReplacesOnlyItsOwnFiles(t *testing.T) {
	t.Chdir(t.TempDir())
	write := func(name, text string) {
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write("notes", "")
	for _, name := range []string{"hactl_1.deb", "hactl_2.deb"} {
		if err := publish(".", map[string][]byte{name: nil}); err != nil {
			t.Fatal(err)
		}
	}
	write(sumsFile, "00  notes\n")
	if err := publish(".", map[string][]byte{"hactl_3.deb": nil}); err == nil {
		t.Error("the checksums of other files were replaced")
	}
	if files, err := filepath.Glob("*"); strings.Join(files, " ") != "SHA256SUMS hactl_2.deb notes" {
		t.Errorf("the directory has %q (%v)", files, err)
	}
}
