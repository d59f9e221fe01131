package cluster_test

import (
	"regexp"
	"strings"
	"testing"

	"github.com/hactl/hactl/app/cluster"
	"github.com/hactl/hactl/internal/faults"
)

func TestRenewalLetsARecoveryGoOn(t *testing.T) {
	for example, prefix := range memberPrefixes {
		for name, failing := range map[string][2]string{"BeforeTheRestore": {"1", "recover --yes"}, "AfterIt": {"3", "node resume"}} {
			if example == "stacked" && name == "AfterIt" {
				failing = [2]string{"2", "reset"}
			}
			t.Run(example+"/"+name, func(t *testing.T) {
				simulate(t, example, func(s *site) {
					from := s.withOldSnapshot()
					expired := faults.CodeUnsafe.Fault("certificates of etcd have expired", nil)
					s.failOn(prefix+failing[0], failing[1], expired.With(faults.EachControlPlane.Run("", "hactl certs renew all")))
					s.goBackTo(from).exits(1, "hactl cluster renew all")
					s.Before = nil
					s.saw(cluster.Renew(s.Context(), s.input(), "all")).exits(0, "to finish a recovery").ran("cp-3: certs renew all")
					s.neverRan("node resume")
					s.goBackTo(from).exits(0)
					s.allHave([]string{prefix + "1", prefix + "2", prefix + "3"}, "old")
				})
			})
		}
	}
}

var clusterFix = regexp.MustCompile(`(?m)hactl cluster ([a-z-]+( all$| save$| list$)?)`)

// A host knows nothing of the recovery that its command is a step of, and may advise anything.
func TestEveryFixOfAFailedRecoveryCanRun(t *testing.T) {
	fixes := []faults.Action{
		faults.RemoveLost("if it is gone", "cp-9"),
		faults.AnyControlPlane.Run("", "hactl upgrade node phase addon").OrFromFile("hactl cluster apply"),
		faults.Here.Run("", "hactl certs rotate-ca --finish").OrFromFile("hactl cluster rotate-ca --finish"),
	}
	for _, command := range []string{
		"status", "check", "node repair", "recover", "etcd snapshot save", "etcd snapshot list", "diff --adopt",
		"certs renew all", "certs renew ca", "certs renew etcd-ca", "certs renew front-proxy-ca",
	} {
		fixes = append(fixes, faults.Here.Run("", "hactl "+command))
	}
	simulate(t, "stacked", func(s *site) {
		from := s.withOldSnapshot()
		s.failOn("cp-2", "reset", faults.CodeFailed.Fault("it fails", nil).With(fixes...))
		failure := s.goBackTo(from).exits(1, "hactl cluster ssh cp-2 -- hactl node repair", "keep cp-9 off, and add that to --lost")
		s.Before = nil
		runs := map[string]func() outcome{
			"renew all":     func() outcome { return s.saw(cluster.Renew(s.Context(), s.input(), "all")) },
			"snapshot list": func() outcome { return s.saw(cluster.ListSnapshots(s.Context(), s.input())) },
			"snapshot save": func() outcome {
				return s.saw(cluster.SaveSnapshot(s.Context(), s.input(), cluster.SaveOptions{Directory: s.dir, Passphrase: passphrase}))
			},
		}
		for _, m := range clusterFix.FindAllStringSubmatch(failure.text, -1) {
			switch name := m[1]; {
			case runs[name] != nil:
				runs[name]().exits(0)
			case !strings.Contains("status ssh recover command", name): // these take no notice of a recovery, or finish it
				s.Errorf("hactl cluster %s would refuse:\n%s", name, failure.text)
			}
		}
	})
}

// The restore on a new host has failed before it wrote anything. Then the old control planes return.
func TestOldControlPlanesEndARestoreIntoADatabase(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.set("HighAvailability",
			"datastore: {type: postgres, endpoint: 'db.example.com:5432/kubernetes', user: hactl, passwordFile: /etc/password}")
		from := s.withOldSnapshot()
		s.powerOff(planes...)
		s.add("cp-4", "control-plane")
		s.in.Lost = planes
		s.failOn("cp-4", "recover --yes", faults.CodeUnsafe.Fault("the database is not empty", nil))
		s.recover(from).exits(1, "not empty")
		s.Before = nil
		s.in.Lost = nil
		s.powerOn(planes...)
		refusal := s.recover(from).exits(5, "the snapshot has not been restored")
		refusal.unchanged()
		s.paste(refusal.commands()[0]).exits(0, "the snapshot is not restored").lacks("has recovered")
		equal(s, "data", "new", s.Data)
		s.apply().exits(0)
		s.recover(from).exits(5, "only into an empty database")
	})
}
