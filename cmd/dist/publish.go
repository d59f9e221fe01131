package main

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

const sumsFile = "SHA256SUMS"

// publish replaces the release in dir. The checksums are written last, so a release
// that has them is complete.
func publish(dir string, artifacts map[string][]byte) error {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	if err := removePrevious(dir); err != nil {
		return err
	}
	var sums []byte
	for _, name := range slices.Sorted(maps.Keys(artifacts)) {
		if err := os.WriteFile(filepath.Join(dir, name), artifacts[name], 0o644); err != nil {
			return err
		}
		sums = fmt.Appendf(sums, "%x  %s\n", sha256.Sum256(artifacts[name]), name)
	}
	return os.WriteFile(filepath.Join(dir, sumsFile), sums, 0o644)
}

// removePrevious removes the files that the previous run listed, so that a pattern such
// as dist/*_amd64.deb matches one file. It refuses a list of other files.
func removePrevious(dir string) error {
	list := filepath.Join(dir, sumsFile)
	sums, err := os.ReadFile(list)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	names := []string{sumsFile}
	for line := range strings.Lines(string(sums)) {
		_, name, _ := strings.Cut(strings.TrimSpace(line), "  ")
		if !strings.HasPrefix(name, "hactl_") || name != filepath.Base(name) {
			return fmt.Errorf("%s was not written by make dist: set DIST to another directory", list)
		}
		names = append(names, name)
	}
	for _, name := range names {
		if err := os.Remove(filepath.Join(dir, name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}
