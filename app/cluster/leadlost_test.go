package cluster_test

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/app/cluster"
)

var (
	fixLine        = regexp.MustCompile(`(?m)^ *fix\b.*(?:\n {9}\S.*)*`)
	commandInFix   = regexp.MustCompile(`hactl cluster ((?:recover|apply|repair)(?: --[a-z-]+(?: [^ -]\S*)?)*)`)
	advisedFlag    = regexp.MustCompile(`add: (--lost \S+)`)
	advisedAbsence = regexp.MustCompile(`set absent: true for (\S+)`)
)

// nextCommand returns what the first fix with a command asks of an operator who cannot bring a host back, or "".
func (s *site) nextCommand(text, previous string) string {
	for _, fix := range strings.Split(strings.Join(fixLine.FindAllString(text, -1), "\n"), "\n") {
		if host := advisedAbsence.FindStringSubmatch(fix); host != nil && !strings.Contains(s.file, host[1]+", absent") {
			s.markAbsent(host[1])
		}
		switch command, flag := commandInFix.FindStringSubmatch(fix), advisedFlag.FindStringSubmatch(fix); {
		case command != nil:
			return strings.TrimRight(command[1], ",;")
		case flag != nil:
			return previous + " " + flag[1]
		case strings.Contains(fix, "same hactl cluster command again"):
			return previous
		}
	}
	return ""
}

// typed runs a command line of nextCommand. It has no other snapshot than from.
func (s *site) typed(line string, from cluster.Snapshot) outcome {
	words := strings.Fields(line)
	s.in.Lost = nil
	if i := slices.Index(words, "--lost"); i >= 0 {
		s.in.Lost = strings.Split(words[i+1], ",")
	}
	s.in.AllowDataLoss = slices.Contains(words, "--allow-data-loss")
	s.in.Rollback = slices.Contains(words, "--rollback")
	defer func() { s.in.Lost = nil }()
	switch {
	case words[0] == "apply":
		return s.apply()
	case words[0] == "repair":
		return s.repair()
	case slices.Contains(words, "--snapshot"):
		return s.recover(from)
	}
	return s.recover(cluster.Snapshot{})
}

// The lead loses its power for good before each change in turn.
func TestAdviceLeadsOutOfARecoveryThatHasLostItsLead(t *testing.T) {
	stride := 1
	if testing.Short() {
		stride = 5
	}
	for example, prefix := range memberPrefixes {
		for n, more := 1, true; more; n += stride {
			t.Run(fmt.Sprint(example, "/", n), func(t *testing.T) {
				more = false
				simulate(t, example, func(s *site) {
					from := s.withOldSnapshot()
					lead, isDue := s.Machines[prefix+"1"], nthChange(n)
					for _, m := range s.Machines {
						m.Hinder = func(exchange string) error {
							if isDue(m.Hostname + ": " + exchange) {
								more = true
								s.CutPower(lead.Hostname)
							}
							return nil
						}
					}
					line := "recover --snapshot FILE --allow-data-loss"
					seen := s.typed(line, from)
					for _, m := range s.Machines {
						m.Hinder = nil
					}
					log := seen.text
					for range 8 {
						time.Sleep(time.Minute)
						next := s.nextCommand(seen.text, line)
						if next != "" {
							line = next
							seen = s.typed(line, from)
						} else if seen = s.diagnose(); seen.code == 0 {
							equal(s, log+"the data", "old", s.Data)
							return
						}
						log += "# " + next + "\n" + seen.text
					}
					s.Fatalf("the advice does not lead to a calm status:\n%s", log)
				})
			})
		}
	}
}
