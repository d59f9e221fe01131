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
	// nodes are the platforms of the hosts, whose binaries each archive has.
	nodes    []platform
	binaries map[platform][]byte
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
	neighbors, err := r.neighbors(ctx, p)
	if err != nil {
		return err
	}
	if artifacts[base+".tar.gz"], err = archive(slices.Concat(files, neighbors), r.date); err != nil {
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

// nodePlatforms returns those for Linux or, if there are none, all that hosts can have.
func nodePlatforms(platforms []platform) []platform {
	list := slices.DeleteFunc(slices.Clone(platforms), func(p platform) bool { return p.os != "linux" })
	if len(list) == 0 {
		return []platform{{"linux", "amd64"}, {"linux", "arm64"}}
	}
	return list
}

// neighbors returns the binaries that hactl cluster looks for beside itself.
func (r *release) neighbors(ctx context.Context, p platform) (files []file, _ error) {
	for _, node := range r.nodes {
		if node == p {
			continue
		}
		binary, err := r.compile(ctx, node)
		if err != nil {
			return nil, err
		}
		files = append(files, file{name: "hactl-linux-" + node.arch, mode: 0o755, data: binary})
	}
	return files, nil
}

// compile returns the binary. It overrides the user's Go settings that would change it.
func (r *release) compile(ctx context.Context, p platform) ([]byte, error) {
	if binary := r.binaries[p]; binary != nil {
		return binary, nil
	}
	env := []string{
		"GOOS=" + p.os, "GOARCH=" + p.arch, "GOAMD64=v1", "GOARM64=v8.0",
		"CGO_ENABLED=0", "GOWORK=off", "GOEXPERIMENT=", "GOFIPS140=off",
		"GOFLAGS=-trimpath -buildvcs=false -tags=grpcnotrace -gcflags=all=-dwarf=false",
	}
	binary := filepath.Join(r.scratch, "hactl")
	ldflags := "-s -w -X github.com/hactl/hactl/cmd.version=" + r.version
	if _, err := run(ctx, env, "go", "build", "-ldflags", ldflags, "-o", binary, "./cmd/hactl"); err != nil {
		return nil, err
	}
	data, err := os.ReadFile(binary)
	r.binaries[p] = data
	return data, err
}
