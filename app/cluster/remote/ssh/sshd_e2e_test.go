//go:build e2e

package ssh

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hactl/hactl/app/cluster/remote"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/testing/porttest"
)

// serverScript starts sshd on a loopback port, in a mount namespace whose /etc and /run are its
// own. The user "free" may use sudo, and "asked" with the password "right one".
const serverScript = `
for key in host user other; do ssh-keygen -q -t ed25519 -N '' -f $key; done
echo "server $(cat host.pub)" >known; echo "server $(cat other.pub)" >changed
cat >config <<END
Host unknown
  UserKnownHostsFile $PWD/learned
Host changed
  UserKnownHostsFile $PWD/changed
Host behind-*
  ProxyJump jump
Host far
  ProxyJump jump,second-jump
Host slow-allowed
  ConnectTimeout 60
Host slow*
  ProxyCommand sh -c 'sleep 22; exec ssh -F $PWD/config -W %h:%p jump'
Host *
  HostName $1
  Port $0
  HostKeyAlias server
  KexAlgorithms curve25519-sha256
  IdentityFile $PWD/user
  IdentityAgent none
  UserKnownHostsFile $PWD/known
  StrictHostKeyChecking no
END
mount -t tmpfs -o mode=755 run /run; mkdir /run/sshd /run/etc; cp user.pub /run
cp -a /etc/pam.d /etc/security /etc/hosts /etc/login.defs /run/etc; mount --bind /run/etc /etc
printf '#!/bin/sh\necho Welcome\nexec sh "$@"\n' >/run/shell; chmod 755 /run/shell
id=0; hash=$(openssl passwd -6 'right one')
for user in root sshd free asked; do
	echo "$user:x:$id:$id::/run:/run/shell" >>/etc/passwd; echo "$user:$hash:::::::" >>/etc/shadow
	echo "$user:x:$id:" >>/etc/group; id=$((id + 15000))
done
echo "127.0.0.1 $(uname -n)" >>/etc/hosts
printf 'free ALL=(ALL) NOPASSWD: ALL\nasked ALL=(ALL) ALL\n' >/etc/sudoers
exec /usr/sbin/sshd -D -f /dev/null -h $PWD/host -oListenAddress=$1:$0 \
	-oAuthorizedKeysFile=/run/user.pub -oAuthenticationMethods=publickey -oStrictModes=no -oPidFile=$PWD/pid
`

// startServer returns the client's configuration file, and a function that stops the server.
func startServer(t *testing.T) (file string, stop func()) {
	address, port, _ := net.SplitHostPort(porttest.Unused())
	sshd := exec.Command("unshare", "--mount", "--propagation=private", "sh", "-ec", serverScript, port, address)
	sshd.Dir, sshd.Stderr = t.TempDir(), os.Stderr
	if err := sshd.Start(); err != nil {
		t.Fatal(err)
	}
	stop = sync.OnceFunc(func() { _, _ = sshd.Process.Kill(), sshd.Wait() })
	t.Cleanup(stop)
	awaitFile(t, filepath.Join(sshd.Dir, "pid"))
	return filepath.Join(sshd.Dir, "config"), stop
}

func awaitFile(t *testing.T, name string) {
	t.Helper()
	for range 1200 {
		if _, err := os.Stat(name); err == nil {
			return
		}
		time.Sleep(50 * time.Millisecond)
	}
	t.Fatalf("%s does not appear", name)
}

// TestOpenSSH needs root, and the packages openssh-server, openssl and sudo.
func TestOpenSSH(t *testing.T) {
	for _, program := range []string{"/usr/sbin/sshd", "openssl", "sudo"} {
		if _, err := exec.LookPath(program); err != nil {
			t.Fatalf("this test needs %s: apt-get install openssh-server openssl sudo", program)
		}
	}
	file, stop := startServer(t)
	dialer := New(Options{ConfigFile: file, User: "root", SudoPassword: "right one"})
	for _, destination := range []string{"host", "free@host", "asked@far"} {
		t.Run(destination, func(t *testing.T) {
			c, err := dialer.Dial(t.Context(), destination)
			if err != nil {
				t.Fatal(err)
			}
			defer c.Close()
			runsAndWrites(t, c)
			commandOutlivesConnection(t, c)
		})
	}
	t.Run("Refusals", func(t *testing.T) { refusals(t, file) })
	t.Run("ChangedKey", func(t *testing.T) { followsAdviceForChangedKey(t, file) })
	t.Run("ConnectTimeout", func(t *testing.T) {
		for destination, want := range map[string]error{"slow": remote.ErrSilent, "slow-allowed": nil} {
			c, err := dialer.Dial(t.Context(), destination)
			if err == nil {
				c.Close()
			}
			if !errors.Is(err, want) {
				t.Errorf("%s: got %v, want %v", destination, err, want)
			}
		}
	})
	t.Run("200BehindAJumpHost", func(t *testing.T) {
		var logins sync.WaitGroup
		for i := range 200 {
			logins.Go(func() {
				if c, err := dialer.Dial(t.Context(), fmt.Sprint("behind-", i)); err != nil {
					t.Error(err)
				} else {
					c.Close()
				}
			})
		}
		logins.Wait()
	})
	stop()
	if _, err := dialer.Dial(t.Context(), "host"); !errors.Is(err, remote.ErrSilent) {
		t.Errorf("a closed port: %v", err)
	}
}

func runsAndWrites(t *testing.T, c remote.Conn) {
	var out strings.Builder
	argv := append([]string{"sh", "-c", `id -u; cat; printf '%s|' "$@"; exit 7`, "sh"}, awkward...)
	code, err := c.Run(t.Context(), remote.Command{Argv: argv, Stdin: strings.NewReader("input"), Stdout: &out})
	if want := "0\ninput" + strings.Join(awkward, "|") + "|"; code != 7 || out.String() != want {
		t.Errorf("exit code %d, %v, output %q; want 7 and %q", code, err, &out, want)
	}
	dir := filepath.Join(t.TempDir(), "new dir")
	f := remote.File{Path: dir + "/it's", Mode: 0o640, SHA256: fmt.Sprintf("%x", sha256.Sum256([]byte("whole")))}
	for _, content := range []string{"whole", "who"} {
		f.Content = strings.NewReader(content)
		if err := c.Put(t.Context(), f); (err == nil) != (content == "whole") {
			t.Errorf("writing %q: %v", content, err)
		}
	}
	if got, err := exec.Command("find", dir, "-type", "f", "-printf", "%f %m %s").Output(); string(got) != "it's 640 5" {
		t.Errorf("the directory has %q, %v", got, err)
	}
}

func commandOutlivesConnection(t *testing.T, c remote.Conn) {
	dir, ended := t.TempDir(), make(chan error, 1)
	go func() {
		const script = `cd "$0"; touch began; while [ -e began ]; do sleep 0.1; done; touch finished`
		_, err := c.Run(t.Context(), remote.Command{Argv: []string{"sh", "-c", script, dir}})
		ended <- err
	}()
	awaitFile(t, dir+"/began")
	c.Close()
	_, later := c.Run(t.Context(), remote.Command{Argv: []string{"true"}})
	if err := <-ended; !errors.Is(err, remote.ErrDisconnected) || !errors.Is(later, remote.ErrDisconnected) {
		t.Errorf("the running command: %v; a later one: %v", err, later)
	}
	if err := os.Remove(dir + "/began"); err != nil {
		t.Fatal(err)
	}
	awaitFile(t, dir+"/finished")
}

func refusals(t *testing.T, file string) {
	for _, c := range []struct {
		destination string
		acceptNew   bool
		password    config.Secret
		fix         string // "" if the login works
	}{
		{"unknown", false, "", "--accept-new-host-keys"},
		{"unknown", true, "", ""},
		{"unknown", false, "", ""},
		{"changed", true, "", "ssh-keygen -R"},
		{"stranger@host", false, "", "ssh-add"},
		{"asked@host", false, "", "use --sudo-password-file"},
		{"asked@host", false, "wrong", "check the password"},
	} {
		o := Options{ConfigFile: file, AcceptNewHostKeys: c.acceptNew, SudoPassword: c.password}
		conn, err := New(o).Dial(t.Context(), c.destination)
		if err == nil {
			conn.Close()
		}
		fault, refused := errors.AsType[*faults.Fault](err)
		namesFix := refused && strings.Contains(strings.Join(fault.Fixes.Texts(), "\n"), c.fix)
		if c.fix == "" && err != nil || c.fix != "" && !namesFix {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

// followsAdviceForChangedKey pastes the command of the fix, after which the new key is accepted.
func followsAdviceForChangedKey(t *testing.T, file string) {
	o := Options{ConfigFile: file, AcceptNewHostKeys: true}
	_, err := New(o).Dial(t.Context(), "changed")
	fault, refused := errors.AsType[*faults.Fault](err)
	if !refused {
		t.Fatalf("a changed key: %v", err)
	}
	command := regexp.MustCompile(`ssh-keygen -R .* -f .*`).FindString(strings.Join(fault.Fixes.Texts(), "\n"))
	if command == "" {
		t.Fatalf("no command names the file of the old key: %q", fault.Fixes.Texts())
	}
	if out, err := exec.Command("sh", "-c", command).CombinedOutput(); err != nil {
		t.Fatalf("%s: %v: %s", command, err, out)
	}
	conn, err := New(o).Dial(t.Context(), "changed")
	if err != nil {
		t.Fatalf("after %s: %v", command, err)
	}
	conn.Close()
}
