package fleet

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/hactl/hactl/app/cluster/failure"
	"github.com/hactl/hactl/app/cluster/remote"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/internal/faults"
)

const (
	// maxRefusals is above one, so that a single host cannot keep hactl from the others. sshd
	// locks a client out from the third failed login on (OpenSSH 9.8, PerSourcePenalties).
	maxRefusals = 2
	// firstLogins is how many hosts are tried alone, and headStart how long each of them is.
	firstLogins = 3
	headStart   = 5 * time.Second
)

// tryCredentials logs in to one host after the other until one accepts, so that a wrong key or
// password does not lock the user out of a jump host or an account. If the first hosts refuse,
// the others are not tried. It begins with the control planes that should answer, which the lost ones do not.
func tryCredentials(ctx context.Context, hosts []*Host, lost []string) {
	hosts = slices.Clone(hosts)
	rank := func(h *Host) int {
		if h.Role == spec.ControlPlane && !h.Absent && !slices.Contains(lost, h.Name) {
			return 0
		}
		return 1
	}
	slices.SortStableFunc(hosts, func(a, b *Host) int { return rank(a) - rank(b) })
	results, refusals := make(chan error, firstLogins), 0
	for i, h := range hosts[:min(len(hosts), firstLogins)] {
		go func() { results <- h.login() }()
		var err error
		select {
		case <-ctx.Done():
			return
		case <-time.After(headStart):
			continue
		case err = <-results:
		}
		if err == nil {
			return
		}
		if errors.Is(err, remote.ErrCredentials) {
			refusals++
		}
		if refusals == maxRefusals {
			untried := faults.CodePreflight.Fault("not tried, because the first hosts have refused the login or sudo", nil,
				failure.AsFault(err).Fixes.Texts()[:1]...)
			for _, other := range hosts[i+1:] {
				other.login = func() error { return untried }
			}
			return
		}
	}
}

// blameJumpHost turns the silence of a host into a fault of its jump host, if the attempt has ended there. It then
// says nothing about the host, which must not be given up for it.
func blameJumpHost(err error) error {
	jump, is := errors.AsType[*remote.JumpError](err)
	if !is {
		return err
	}
	return faults.CodePreflight.Fault("the jump host "+jump.Host+" does not accept the connection", jump.Why,
		"check your VPN, and that this works: ssh "+jump.Host+" true",
		"if the jump host limits connections, as ufw limit does, let all hosts share one; add these lines to your SSH configuration:",
		"  Host "+jump.Host, "    ControlMaster auto", "    ControlPath ~/.ssh/jump-%C", "    ControlPersist 60")
}
