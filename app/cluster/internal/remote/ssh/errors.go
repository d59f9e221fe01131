package ssh

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/hactl/hactl/app/cluster/internal/remote"
	"github.com/hactl/hactl/phases"
)

// errDropped marks a login that a busy server has closed, which is worth another attempt.
var errDropped = fmt.Errorf("%w", remote.ErrSilent)

// refusedSession is what ssh prints if the server allows the connection no further command
// (OpenSSH 9.2, mux.c).
const refusedSession = "Session open refused by peer"

func tooFewSessions() error {
	return phases.CodePreflight.Fault("the SSH server allows too few commands at once", errors.New("ssh reports: "+refusedSession),
		"set MaxSessions in its sshd_config to 10, which is the default")
}

// loginError interprets what ssh and the host printed: the exit code is 255 for every cause of ssh's.
// Login has the arguments with which a person can repeat the attempt.
func loginError(login []string, stdout, stderr string) error {
	var why error
	says := func(phrases ...string) bool {
		for line := range strings.Lines(stderr) {
			if slices.ContainsFunc(phrases, func(p string) bool { return strings.Contains(line, p) }) {
				why = errors.New(phases.Foreign(line))
				return true
			}
		}
		return false
	}
	try := "check that this works without a question: " + remote.Quote(slices.Concat([]string{"ssh"}, login, []string{"true"})...)
	switch {
	case says("has changed and you have requested strict checking"):
		return phases.CodeUnsafe.Fault("the SSH host key has changed", why,
			"if the machine was reinstalled, remove its old key with ssh-keygen -R, and add the new one",
			"otherwise, someone may be intercepting the connection")
	case says("host key is known", "Host key verification failed"):
		return phases.CodePreflight.Fault("the SSH host key is not known", why,
			"add it to known_hosts, or trust it on first use: --accept-new-host-keys (not for jump hosts)")
	case says("Permission denied", "Too many authentication failures"):
		return phases.CodePreflight.Fault("the SSH login was refused", remote.Denied(why), "set ssh.user, and load your key: ssh-add", try)
	case says("connect to host", "timed out", "open failed", "Could not resolve", "System is booting", "System is going down"):
		return fmt.Errorf("%w: %w", remote.ErrSilent, why)
	case says("exchange_identification", "Connection closed", "Connection reset", "closed by remote host", "Broken pipe"):
		return fmt.Errorf("%w: %w", errDropped, why)
	}
	// A forced command may name the right user, as cloud-init's does for root.
	return phases.CodePreflight.Fault("ssh cannot run commands on the host", errors.New(phases.Foreign(stdout+" "+stderr)), try, "check ssh.user")
}
