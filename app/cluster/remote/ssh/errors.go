package ssh

import (
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"syscall"

	"github.com/hactl/hactl/app/cluster/remote"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/faults"
)

// errDropped marks a login that a busy server has closed, which is worth another attempt.
var errDropped = fmt.Errorf("%w", remote.ErrSilent)

// errUnconnected marks a TCP connection that ssh could not open.
var errUnconnected = fmt.Errorf("%w", remote.ErrSilent)

// atJumpHost finds the jump host behind a failed connection: with ProxyJump, ssh itself connects to no other.
func atJumpHost(settings string, err error) error {
	jumps := setting(settings, "proxyjump")
	if jumps == "" || !errors.Is(err, errUnconnected) {
		return err
	}
	first, _, _ := strings.Cut(jumps, ",")
	jump, parseErr := url.Parse("ssh://" + strings.TrimPrefix(first, "ssh://"))
	if parseErr != nil { // as for an IPv4 address, which ssh -G puts in brackets
		jump, parseErr = url.Parse("ssh://" + strings.NewReplacer("[", "", "]", "").Replace(first))
	}
	if parseErr != nil {
		return err
	}
	return &remote.JumpError{Host: jump.Hostname(), Why: errors.New(strings.TrimPrefix(err.Error(), remote.ErrSilent.Error()+": "))}
}

func cannotStart(err error) error {
	if errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE) {
		return faults.CodePreflight.Fault("this machine allows hactl too few open files", err,
			"allow about five for each host, with a higher hard limit: ulimit -Hn", "or work on fewer workers at once: --limit")
	}
	return faults.CodePreflight.Fault("cannot start ssh", err, "install the OpenSSH client")
}

// refusedSession is what ssh prints if the server allows the connection no further command
// (OpenSSH 9.2, mux.c).
const refusedSession = "Session open refused by peer"

func tooFewSessions() error {
	return faults.CodePreflight.Fault("the SSH server allows too few commands at once", errors.New("ssh reports: "+refusedSession),
		"set MaxSessions in its sshd_config to 10, which is the default")
}

// loginError interprets what ssh and the host printed: the exit code is 255 for every cause of ssh's.
func (a attempt) loginError(stdout, stderr string) error {
	var why error
	says := func(phrases ...string) bool {
		for line := range strings.Lines(stderr) {
			if slices.ContainsFunc(phrases, func(p string) bool { return strings.Contains(line, p) }) {
				why = errors.New(textfile.Foreign(line))
				return true
			}
		}
		return false
	}
	switch {
	case says("has changed and you have requested strict checking"):
		return faults.CodeUnsafe.Fault("the SSH host key has changed", why, a.changedKeyFixes(why.Error())...)
	case says("host key is known", "Host key verification failed"):
		return faults.CodePreflight.Fault("the SSH host key is not known", why, a.unknownKeyFixes()...)
	case says("Permission denied", "Too many authentication failures"):
		return faults.CodePreflight.Fault("the SSH login was refused", remote.Denied(why), a.loginFixes("set ssh.user, and load your key: ssh-add")...)
	case says("connect to host"):
		return fmt.Errorf("%w: %w", errUnconnected, why)
	case says("timed out", "open failed", "Could not resolve", "System is booting", "System is going down"):
		return fmt.Errorf("%w: %w", remote.ErrSilent, why)
	case says("exchange_identification", "Connection closed", "Connection reset", "closed by remote host", "Broken pipe"):
		return fmt.Errorf("%w: %w", errDropped, why)
	}
	// A forced command may name the right user, as cloud-init's does for root.
	return faults.CodePreflight.Fault("ssh cannot run commands on the host", errors.New(textfile.Foreign(stdout+" "+stderr)),
		a.loginFixes("check ssh.user")...)
}
