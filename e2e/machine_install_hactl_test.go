//go:build linux && e2e && soak

package e2e

import (
	"debug/buildinfo"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/hactl/hactl/e2e/nodes"
)

// taggedRepository commits the working tree to a new repository as v0.99.0, and returns
// the variable URL with its address.
func taggedRepository(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	hostShell(t, "..", `
		export GIT_WORK_TREE=$PWD
		git init -q
		git add -A
		git -c user.name=test -c user.email=test@example.com commit -qm test
		git tag v0.99.0`, "GIT_DIR="+dir)
	return "URL=file://" + dir
}

// TestPackages builds a release twice, and installs it on a node.
func TestPackages(t *testing.T) {
	t.Parallel()
	if _, err := exec.LookPath("rpm"); err != nil {
		t.Fatal("this test needs rpm: apt-get install rpm")
	}
	dir, base := t.TempDir(), "hactl_0.99.0_linux_"+runtime.GOARCH
	hostShell(t, dir, `
		git clone -q "$URL" first
		make -C first dist
		(umask 077; git clone -q "$URL" 'second clone'; TZ=Asia/Tokyo GOMAXPROCS=1 make -C 'second clone' dist)
		diff -r first/dist 'second clone/dist'
		mv first/dist/* .
		rm -rf first 'second clone'
		test "$(sha256sum --check --strict SHA256SUMS | grep -c OK)" = 4

		tar -xzf $BASE.tar.gz
		test "$(./hactl version -o short)" = v0.99.0
		./hactl completion bash | cmp - completions/hactl.bash
		grep -q "$(sha256sum hactl | cut -c-64)" $BASE.cdx.json
		grep -q pkg:golang/k8s.io/client-go@v $BASE.cdx.json

		rpm --root "$PWD/root" --install $BASE.rpm
		test "$(rpm --root "$PWD/root" --query hactl)" = "hactl-0.99.0-1.$(uname -m)"
		test "$(root/usr/bin/hactl version -o short)" = v0.99.0
		ls root/usr/share/{man/man1/hactl-init.1.gz,zsh/site-functions/_hactl}
		rpm --root "$PWD/root" --erase hactl
		test ! -e root/usr/bin/hactl`,
		taggedRepository(t), "PLATFORMS=linux/"+runtime.GOARCH, "BASE="+base)

	t.Run("OnNode", func(t *testing.T) {
		lab := start(t, nodes.Options{Name: "packages", ControlPlanes: 1})
		if err := lab.Install(t.Context(), filepath.Join(dir, base+".deb"), "/root/hactl.deb", 0o644); err != nil {
			t.Fatal(err)
		}
		must(t, lab.Node("cp-1"), "env", admin, "bash", "-exc", `
			rm /usr/local/bin/hactl
			dpkg --path-include='*' --install /root/hactl.deb
			test -z "$(dpkg --verify hactl)"
			test "$(stat -c '%U %a' /usr/bin/hactl)" = 'root 755'
			test "$(hactl version -o short)" = v0.99.0
			zgrep -q control-plane-endpoint /usr/share/man/man1/hactl-init.1.gz
			source /usr/share/bash-completion/completions/hactl
			complete -p hactl
			hactl init --kubernetes-version v1.37.1
			dpkg --purge hactl
			test ! -e /usr/bin/hactl
			kubectl get node cp-1`)
	})
}

// TestInstallFromGit installs hactl in the ways that need no release files. The module
// cache is a temporary one, filled from the user's, which must not get the test's tag.
func TestInstallFromGit(t *testing.T) {
	t.Parallel()
	hostShell(t, t.TempDir(), `
		git clone -q "$URL" clone
		make -C clone build
		mv clone/bin made
		GOBIN=$PWD/local go -C clone install -buildvcs=true ./cmd/hactl
		go -C clone mod download
		rm -rf clone

		export GOPROXY=file://$(go env GOMODCACHE)/cache/download GONOPROXY=github.com/hactl GOSUMDB=off
		export GIT_CONFIG_COUNT=1 GIT_CONFIG_KEY_0=url.$URL.insteadOf GIT_CONFIG_VALUE_0=https://github.com/hactl/hactl
		GOMODCACHE=$PWD/modules GOBIN=$PWD/remote go install -modcacherw github.com/hactl/hactl/cmd/hactl@latest
		rm -rf modules

		for dir in made local remote; do
			test "$($dir/hactl version -o short)" = v0.99.0
			$dir/hactl config print reset-defaults | $dir/hactl config validate --config -
		done`, taggedRepository(t))
}

// TestPlatforms builds the whole release. The binaries of other platforms cannot run here.
func TestPlatforms(t *testing.T) {
	dir := t.TempDir()
	hostShell(t, "..", "make dist VERSION=v0.99.0", "DIST="+dir)
	hostShell(t, dir, `
		test "$(sha256sum --check --strict SHA256SUMS | grep -c OK)" = 12
		test "$(dpkg-deb --field *_arm64.deb Architecture)" = arm64`)
	for _, system := range []string{"linux", "darwin"} {
		for _, arch := range []string{"amd64", "arm64"} {
			hostShell(t, dir, "tar -xzf hactl_0.99.0_"+system+"_"+arch+".tar.gz hactl")
			info, err := buildinfo.ReadFile(filepath.Join(dir, "hactl"))
			if err != nil {
				t.Fatal(err)
			}
			for _, want := range []string{"GOOS=" + system, "GOARCH=" + arch, "CGO_ENABLED=0"} {
				if !strings.Contains(info.String(), want) {
					t.Errorf("the binary for %s/%s was not built with %s", system, arch, want)
				}
			}
		}
	}
}

// TestVetsForMacOS compiles all code and all tests for a Mac, where they cannot run from here.
func TestVetsForMacOS(t *testing.T) {
	hostShell(t, "..", "go vet -tags grpcnotrace,e2e,soak,root ./...", "GOOS=darwin", "GOARCH=arm64", "GOGC=400")
}
