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

// loginError interprets what ssh printed: its exit code is 255 for every cause.
func loginError(destination, stderr string) error {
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
	try := "check that this works without a question: " + remote.Quote("ssh", destination, "true")
	switch {
	case says("has changed and you have requested strict checking"):
		return phases.CodeUnsafe.Fault("the SSH host key has changed", why,
			"if the machine was reinstalled, remove its old key with ssh-keygen -R, and add the new one",
			"otherwise, someone may be intercepting the connection")
	case says("host key is known", "Host key verification failed"):
		return phases.CodePreflight.Fault("the SSH host key is not known", why,
			"add it to known_hosts, or trust it on first use: --accept-new-host-keys (not for jump hosts)")
	case says("Permission denied", "Too many authentication failures"):
		return phases.CodePreflight.Fault("the SSH login was refused", why, "set ssh.user, and load your key: ssh-add", try)
	case says("connect to host", "timed out", "open failed", "Could not resolve", "System is booting", "System is going down"):
		return fmt.Errorf("%w: %w", remote.ErrSilent, why)
	case says("exchange_identification", "Connection closed", "Connection reset", "closed by remote host", "Broken pipe"):
		return fmt.Errorf("%w: %w", errDropped, why)
	}
	return phases.CodePreflight.Fault("ssh cannot run commands on the host", errors.New(phases.Foreign(stderr)), try)
}
