package app_test

import (
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/port/cri"
)

// situation is what else is the case when the second operation of a pair runs. It is part of the pair's name.
type situation string

const (
	monthsLater situation = "-months-later"
	// slowMember lets one of the other members miss the first probe of each connection.
	slowMember situation = "-with-a-slow-member"
	// quorumAtStake has the third member dead besides, until the user has tried the command once.
	quorumAtStake situation = "-with-a-dead-and-a-slow-member"
)

// The members that are slow or dead.
const slowOne, deadOne = "etcd-3", "etcd-2"

// inSituations returns those of the pairs that run again: the ones that a situation is most likely to break, and a few others.
func inSituations(random *rand.Rand, pairs []pair) (list []pair) {
	subject := func(op operation) string { return strings.Join(strings.Fields(op.lines[0] + " - -")[:4], " ") }
	for _, p := range pairs {
		add := func(in situation, likely bool) {
			if likely || random.IntN(50) == 0 {
				list = append(list, pair{p.first, p.second, in})
			}
		}
		continues := len(p.first.rest) > 0 && subject(p.first.of) == subject(p.second)
		leftBroken := len(p.first.rest) > 0 && p.first.of.fails
		add(monthsLater, continues || leftBroken && slices.Contains([]string{"Apply", "Reboot", "Move"}, p.second.name))
		if !p.first.roll.hasOthers || p.first.roll.othersLost || p.second.name == "Recover" {
			continue
		}
		add(slowMember, p.first.name == "Replace-ended")
		if p.second.name == "Reboot" || p.second.name == "UpgradeEtcd" {
			add(quorumAtStake, len(p.first.rest) == 0 || continues)
		}
	}
	return list
}

// doesIn is does in a situation, which may be "".
func (u *user) doesIn(in situation, op operation) {
	u.in = in
	u.hasSlowMember.Store(in == slowMember || in == quorumAtStake)
	switch in {
	case monthsLater:
		u.pass(90 * 24 * time.Hour)
	case quorumAtStake:
		u.keepsTheQuorum(op.lines[0])
	}
	u.does(op)
	isReset := op.resets() || u.first.of.resets()
	if _, others := u.listed(); u.hasSlowMember.Load() && !isReset && len(others) != len(otherMembers) {
		u.fail("of the other members, only these are left: %+v", others)
	}
}

// keepsTheQuorum requires that a command which accepts no outage leaves the machine's member running.
func (u *user) keepsTheQuorum(line string) {
	if r := u.roll(); !r.ownsData || r.learner || !u.runs("etcd") && !u.isActive(etcdUnit) {
		return
	}
	u.hasDeadMember.Store(true)
	life := func() string {
		containers, _ := u.Runtime.Containers(u.T.Context(), cri.Filter{Name: "etcd"})
		return fmt.Sprint(containers, u.unit(etcdUnit), u.etcdVersion.Load(), string(u.file(bootFile)))
	}
	before := life()
	if u.try(line); life() != before {
		u.fail("the member was stopped, although the quorum needs it")
	}
	u.hasDeadMember.Store(false)
	succeed(u.T, u.members.Load().Start(etcd.PeerURL(otherMembers[deadOne]), deadOne))
	succeed(u.T, u.members.Load().Sync(deadOne))
}

var (
	earlierContent = regexp.MustCompile(`^what (\S+) had before an interrupted run is kept in ([^ ;]+)`)
	earlierAbsence = regexp.MustCompile(`^(\S+) did not exist before an interrupted run`)
)

// goesBack gives a file by hand what hactl says it had, if hactl no longer does that itself.
func (u *user) goesBack(fixes []string) {
	for _, fix := range fixes {
		if match := earlierContent.FindStringSubmatch(fix); match != nil {
			u.File(match[1], string(u.file(match[2])), 0o600)
		} else if match := earlierAbsence.FindStringSubmatch(fix); match != nil {
			u.Gone(match[1])
		} else {
			continue
		}
		u.log = append(u.log, "# by hand: "+fix)
		time.Sleep(5 * time.Second)
	}
}
