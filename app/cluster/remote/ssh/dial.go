// Package ssh reaches hosts with the system's OpenSSH client, so that the user's keys, agent and
// jump hosts work. Each host has one connection, which all commands share. Host keys are always
// checked, whatever the user's configuration says.
package ssh

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/hactl/hactl/app/cluster/remote"
	"github.com/hactl/hactl/config"
)

const (
	// maxLogins stays below sshd's default MaxStartups of 10, beyond which a jump host drops logins.
	maxLogins     = 8
	loginAttempts = 4
	// defaultConnectTimeout applies unless the user's configuration sets ConnectTimeout. ssh
	// counts the logins at jump hosts towards it, so each of them adds as much again.
	defaultConnectTimeout = 10 * time.Second
	// loginTimeout is the time that a login has in addition.
	loginTimeout = 50 * time.Second
)

// Options are the same for all hosts. Empty ones are left to the user's SSH configuration.
type Options struct {
	User, ConfigFile string
	// AcceptNewHostKeys trusts and records the key of an unknown host, but never a changed key.
	AcceptNewHostKeys bool
	// SudoPassword is used only on hosts where sudo asks for one.
	SudoPassword config.Secret
}

// Dialer implements remote.Dialer.
type Dialer struct {
	options Options
	logins  chan struct{}
}

// New returns a Dialer.
func New(o Options) *Dialer { return &Dialer{options: o, logins: make(chan struct{}, maxLogins)} }

// Dial logs in, and finds out how to become root.
func (d *Dialer) Dial(ctx context.Context, destination string) (remote.Conn, error) {
	select {
	case d.logins <- struct{}{}:
		defer func() { <-d.logins }()
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	settings := d.settings(ctx, destination)
	limit := timeoutFor(settings) + loginTimeout
	ctx, cancel := context.WithTimeoutCause(ctx, limit, fmt.Errorf("%w within %s", remote.ErrSilent, limit))
	defer cancel()
	c, err := d.login(ctx, destination, settings)
	for tries := 1; errors.Is(err, errDropped) && tries < loginAttempts; tries++ {
		select {
		case <-time.After(time.Duration(tries) * 300 * time.Millisecond):
			c, err = d.login(ctx, destination, settings)
		case <-ctx.Done():
			err = context.Cause(ctx)
		}
	}
	if err != nil {
		return nil, atJumpHost(settings, err)
	}
	if err := c.becomeRoot(ctx, d.options.SudoPassword); err != nil {
		c.Close()
		return nil, err
	}
	return c, nil
}

// settings returns the output of ssh -G for a host. If the configuration is broken, the login says why.
func (d *Dialer) settings(ctx context.Context, destination string) string {
	ctx, cancel := context.WithTimeout(ctx, defaultConnectTimeout) // Match exec and canonical names can hang
	defer cancel()
	settings, _ := command(ctx, append(d.flags(destination), "-G", "--", destination)...).Output()
	return string(settings)
}

// timeoutFor returns the user's ConnectTimeout in the output of ssh -G, or the default.
func timeoutFor(settings string) time.Duration {
	hops := 1
	for line := range strings.Lines(settings) {
		switch name, value, _ := strings.Cut(strings.TrimSpace(line), " "); name {
		case "connecttimeout":
			if seconds, err := strconv.Atoi(value); err == nil && seconds > 0 {
				return time.Duration(seconds) * time.Second
			}
		case "proxyjump":
			hops += len(strings.Split(value, ","))
		case "proxycommand":
			hops++
		}
	}
	return time.Duration(hops) * defaultConnectTimeout
}

// login starts the process that holds the connection. Its session reads a pipe of this
// process, so that it ends even if hactl is killed.
func (d *Dialer) login(ctx context.Context, destination, settings string) (*conn, error) {
	// Not in TMPDIR: the path of a socket may have only about 100 bytes.
	dir, err := os.MkdirTemp("/tmp", "hactl-ssh-")
	if err != nil {
		return nil, fmt.Errorf("create a directory for ssh's socket: %w", err)
	}
	lifetime, hangUp := context.WithCancel(context.WithoutCancel(ctx))
	c := &conn{socket: filepath.Join(dir, "socket"), hangUp: hangUp, closed: make(chan struct{})}
	ready, stdout, stderr := make(chan struct{}), &remote.Tail{}, &remote.Tail{}
	flags := append(d.flags(destination), fmt.Sprintf("-oConnectTimeout=%.0f", timeoutFor(settings).Seconds()))
	master := command(lifetime, append(flags, "-M", "-S", c.socket, "--", destination, script(remote.Command{Argv: []string{"cat"}}))...)
	master.Stdout, master.Stderr = io.MultiWriter(stdout, &afterMarker{found: func() { close(ready) }}), stderr
	go func() {
		defer close(c.closed)
		if _, err = master.StdinPipe(); err == nil {
			err = master.Run()
		}
		_ = os.RemoveAll(dir)
	}()
	select {
	case <-ready:
		return c, nil
	case <-ctx.Done():
		c.Close()
		return nil, context.Cause(ctx)
	case <-c.closed:
		c.Close()
	}
	if master.Process == nil {
		return nil, cannotStart(err)
	}
	failed := attempt{destination: destination, flags: d.options.LoginFlags(destination), settings: settings}
	return nil, failed.loginError(stdout.String(), stderr.String())
}

func (d *Dialer) hostKeyFlag() string {
	if d.options.AcceptNewHostKeys {
		return "-oStrictHostKeyChecking=accept-new"
	}
	return "-oStrictHostKeyChecking=yes"
}

func (d *Dialer) flags(destination string) []string {
	flags := []string{
		d.hostKeyFlag(), "-oBatchMode=yes", "-oLogLevel=INFO",
		"-oForwardAgent=no", "-oForwardX11=no", "-oClearAllForwardings=yes",
		"-oControlPersist=no", "-oRemoteCommand=none",
		"-oServerAliveInterval=5", "-oServerAliveCountMax=4",
	}
	return append(flags, d.options.LoginFlags(destination)...)
}

// LoginFlags are those that decide where and as whom ssh logs in.
func (o Options) LoginFlags(destination string) (flags []string) {
	if o.ConfigFile != "" {
		flags = append(flags, "-F", o.ConfigFile)
	}
	if o.User != "" && !strings.Contains(destination, "@") {
		flags = append(flags, "-l", o.User)
	}
	return flags
}

// command returns ssh in a session of its own: Ctrl-C does not reach it, and the client for a
// jump host, which does not inherit BatchMode, has no terminal to ask on.
func command(ctx context.Context, args ...string) *exec.Cmd {
	c := exec.CommandContext(ctx, "ssh", append([]string{"-T"}, args...)...)
	c.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	c.Cancel = func() error { return syscall.Kill(-c.Process.Pid, syscall.SIGTERM) }
	c.WaitDelay = 5 * time.Second
	return c
}
