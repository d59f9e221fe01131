package main

import (
	"context"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// release is what all platforms share.
type release struct {
	version   string // as hactl version prints it
	number    string // of the packages
	date      time.Time
	documents []file
	scratch   string // a temporary directory
}

// file is a file in the archives and packages.
type file struct {
	name     string // in an archive
	deb, rpm string // where the packages install it
	mode     fs.FileMode
	data     []byte
}

type platform struct{ os, arch string }

func parsePlatforms(names []string) ([]platform, error) {
	known := []string{"linux/amd64", "linux/arm64", "darwin/amd64", "darwin/arm64"}
	fix := "set PLATFORMS to one or more of: " + strings.Join(known, " ")
	if len(names) == 0 {
		return nil, fmt.Errorf("no platform: %s", fix)
	}
	var list []platform
	for _, name := range names {
		if !slices.Contains(known, name) {
			return nil, fmt.Errorf("unknown platform %q: %s", name, fix)
		}
		system, arch, _ := strings.Cut(name, "/")
		list = append(list, platform{system, arch})
	}
	return list, nil
}

// build adds the release files of a platform to artifacts.
func (r *release) build(ctx context.Context, p platform, artifacts map[string][]byte) error {
	binary, err := r.compile(ctx, p)
	if err != nil {
		return err
	}
	files := append([]file{{"hactl", "/usr/bin/hactl", "/usr/bin/hactl", 0o755, binary}}, r.documents...)
	base := strings.Join([]string{"hactl", strings.TrimPrefix(r.version, "v"), p.os, p.arch}, "_")
	if artifacts[base+".tar.gz"], err = archive(files, r.date); err != nil {
		return err
	}
	if artifacts[base+".cdx.json"], err = r.sbom(binary); err != nil {
		return err
	}
	if p.os != "linux" {
		return nil
	}
	for _, format := range []string{"deb", "rpm"} {
		if artifacts[base+"."+format], err = r.pack(ctx, format, p.arch, files); err != nil {
			return err
		}
	}
	return nil
}

// compile returns the binary. It overrides the user's Go settings that would change it.
func (r *release) compile(ctx context.Context, p platform) ([]byte, error) {
	env := []string{
		"GOOS=" + p.os, "GOARCH=" + p.arch, "GOAMD64=v1", "GOARM64=v8.0",
		"CGO_ENABLED=0", "GOWORK=off", "GOEXPERIMENT=", "GOFIPS140=off",
		"GOFLAGS=-trimpath -buildvcs=false -tags=grpcnotrace",
	}
	binary := filepath.Join(r.scratch, "hactl")
	ldflags := "-s -w -X github.com/hactl/hactl/cmd.version=" + r.version
	if _, err := run(ctx, env, "go", "build", "-ldflags", ldflags, "-o", binary, "./cmd/hactl"); err != nil {
		return nil, err
	}
	return os.ReadFile(binary)
}
