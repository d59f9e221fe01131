package fleet

import (
	"crypto/sha256"
	"debug/elf"
	"fmt"
	"io"
	"os"
	"runtime"

	"github.com/hactl/hactl/phases"
)

// Binaries are builds of hactl for Linux, by architecture.
type Binaries map[string]Binary

// FindBinaries returns the builds in the files, and this program if it can run on hosts.
func FindBinaries(files []string) (Binaries, error) {
	if own, err := os.Executable(); err == nil && runtime.GOOS == "linux" {
		files = append([]string{own}, files...)
	}
	found := Binaries{}
	for _, file := range files {
		program, err := elf.Open(file)
		if err != nil {
			return nil, phases.CodeUsage.Fault(file+" is not a program for Linux", err, "name a Linux build of hactl")
		}
		arch := map[elf.Machine]string{elf.EM_X86_64: "amd64", elf.EM_AARCH64: "arm64"}[program.Machine]
		_ = program.Close()
		sum, err := SumFile(file)
		if err != nil {
			return nil, err
		}
		found[arch] = Binary{SHA256: sum, Open: func() (io.ReadCloser, error) { return os.Open(file) }}
	}
	return found, nil
}

// For returns the build for an architecture.
func (b Binaries) For(arch string) (Binary, error) {
	binary, ok := b[arch]
	if !ok {
		return binary, phases.CodePreflight.Fault("it needs hactl for linux/"+arch, nil,
			"name that build of this version: --node-binary FILE")
	}
	return binary, nil
}

// SumFile returns the SHA-256 of a regular local file, in hexadecimal.
func SumFile(name string) (string, error) {
	if info, err := os.Stat(name); err != nil || !info.Mode().IsRegular() {
		return "", phases.CodeUsage.Fault(name+" is not a regular file", err, "name a file on this machine")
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
