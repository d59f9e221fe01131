package fleet

import (
	"crypto/sha256"
	"debug/buildinfo"
	"debug/elf"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"slices"
	"sync"
	"time"

	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/nodeinfo"
)

// Binary is a build of hactl.
type Binary struct {
	SHA256 string // hexadecimal
	Size   int64
	Open   func() (io.ReadCloser, error)
	// Committed is the time of its commit, zero if that is not known.
	Committed time.Time
	// Named is the file that the user has named, "" for the program that runs.
	Named string
}

// Binaries are builds of hactl for Linux, by architecture.
type Binaries map[string]Binary

// module is in the build information of every program that contains hactl.
const module = "github.com/hactl/hactl"

// FindBinaries returns the builds in the files, and this program if it can run on hosts.
func FindBinaries(files []string) (Binaries, error) {
	found := Binaries{}
	if own, err := os.Executable(); err == nil && runtime.GOOS == "linux" {
		if err := found.add(own, ""); err != nil {
			return nil, err
		}
	}
	for _, file := range files {
		if err := found.add(file, file); err != nil {
			return nil, err
		}
	}
	return found, nil
}

func (b Binaries) add(file, named string) error {
	const fix = "name a Linux build of hactl"
	sum, err := SumFile(file)
	if err != nil {
		return err
	}
	program, err := elf.Open(file)
	if err != nil {
		return faults.CodeUsage.Fault(file+" is not a program for Linux", err, fix)
	}
	arch := map[elf.Machine]string{elf.EM_X86_64: "amd64", elf.EM_AARCH64: "arm64"}[program.Machine]
	_ = program.Close()
	isHactl := func(m *debug.Module) bool { return m.Path == module }
	info, err := buildinfo.ReadFile(file)
	if err != nil || !slices.ContainsFunc(append(info.Deps, &info.Main), isHactl) {
		if named != "" {
			return faults.CodeUsage.Fault(file+" is not hactl", nil, fix)
		}
		info = &debug.BuildInfo{} // the program that runs is, whatever has built it
	}
	stat, err := os.Stat(file)
	if err != nil {
		return err
	}
	open := func() (io.ReadCloser, error) { return os.Open(file) }
	b[arch] = Binary{SHA256: sum, Size: stat.Size(), Open: open, Committed: nodeinfo.CommitTime(info), Named: named}
	return nil
}

// neighborPrefix and an architecture name a build for the hosts beside this program.
const neighborPrefix = "hactl-linux-"

// WithNeighbors returns For, with the builds beside this program for the architectures that b lacks.
func (b Binaries) WithNeighbors() func(arch string) (Binary, error) {
	own, err := os.Executable()
	if err == nil {
		own, err = filepath.EvalSymlinks(own)
	}
	if err != nil {
		return b.For
	}
	return b.orIn(filepath.Dir(own))
}

// orIn reads a build only once a host needs it.
func (b Binaries) orIn(dir string) func(arch string) (Binary, error) {
	var mu sync.Mutex
	return func(arch string) (Binary, error) {
		mu.Lock()
		defer mu.Unlock()
		file := filepath.Join(dir, neighborPrefix+arch)
		if _, missing := os.Stat(file); missing == nil && b[arch].Open == nil {
			if err := b.add(file, file); err != nil {
				return Binary{}, err
			}
		}
		return b.For(arch)
	}
}

// For returns the build for an architecture.
func (b Binaries) For(arch string) (Binary, error) {
	binary, ok := b[arch]
	if !ok {
		return binary, faults.CodePreflight.Fault("it needs hactl for linux/"+arch, nil,
			"put "+neighborPrefix+arch+" beside this program: release archives have it, and make build NODES="+arch+" writes it",
			"or name that build of this version: --node-binary FILE")
	}
	return binary, nil
}

// SumFile returns the SHA-256 of a regular local file, in hexadecimal.
func SumFile(name string) (string, error) {
	if info, err := os.Stat(name); err != nil || !info.Mode().IsRegular() {
		return "", faults.CodeUsage.Fault(name+" is not a regular file", err, "name a file on your machine")
	}
	f, err := os.Open(name)
	if err != nil {
		return "", err
	}
	defer func() { _ = f.Close() }()
	sum := sha256.New()
	_, err = io.Copy(sum, f)
	return fmt.Sprintf("%x", sum.Sum(nil)), err
}
