package cluster_test

import (
	"errors"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/app/cluster"
	"github.com/hactl/hactl/app/cluster/clustertest"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/etcd/history"
	"github.com/hactl/hactl/phases/etcd/snapshot"
)

var latest = cluster.Snapshot{File: cluster.Latest}

// storePlain has a host save the present data without a key, as its timer does.
func (s *site) storePlain(host, name string) {
	time.Sleep(time.Hour)
	s.Machines[host].Disk[snapshot.Dir+"/"+name] = s.PlainSnapshot()
}

// storedMonday creates a cluster with the data "friday", whose last control plane has the snapshot "monday".
func (s *site) storedMonday() (keeper string, members []string) {
	s.apply().exits(0)
	s.Data = "monday"
	keeper = "cp-3"
	if s.Machines[keeper] == nil {
		keeper = "cp-1"
	}
	s.storePlain(keeper, "monday")
	s.Data = "friday"
	s.in.AllowDataLoss = true
	return keeper, strings.Fields(keys(s.Members))
}

func (s *site) holdsNoSnapshot() {
	s.Helper()
	s.nothingInTransit()
	for _, m := range s.Machines {
		equal(s, "copies on "+m.Hostname, "", m.Disk[history.HeldSnapshot]+m.Disk[history.RecoverySnapshot])
	}
}

func (s *site) fetch(name string, o cluster.SaveOptions) outcome {
	o.Directory = s.dir
	return s.saw(cluster.FetchSnapshot(s.Context(), s.input(), name, o))
}

func TestGoingBackToAStoredSnapshot(t *testing.T) {
	for _, example := range []string{"stacked", "external-etcd", "single"} {
		simulate(t, example, func(s *site) {
			_, members := s.storedMonday()
			s.recover(cluster.Snapshot{File: "tuesday"}).exits(2, "this directory has no such file").unchanged()
			s.recover(withPassphrase("monday", passphrase)).exits(5, "leave out --passphrase-file").unchanged()
			s.recover(latest).exits(0, "the data comes from monday").lacks("fetch")
			s.allHave(members, "monday")
			s.hasLocally("")
			s.holdsNoSnapshot()
		})
	}
}

func TestInterruptedRecoveryFromAStoredSnapshotFinishes(t *testing.T) {
	for _, example := range []string{"stacked", "external-etcd"} {
		t.Run(example, func(t *testing.T) {
			eachInterruption(t, example, func(s *site) (cluster.Snapshot, func()) {
				_, members := s.storedMonday()
				return latest, func() { s.allHave(members, "monday") }
			})
		})
	}
}

// Meanwhile, the snapshot is pruned, and a timer saves a later one.
func TestColleagueFinishesWithTheSameStoredSnapshot(t *testing.T) {
	for name, c := range map[string]struct {
		host, failing, silent, data string
	}{
		"BeforeTheRestore": {host: "cp-1", failing: "recover --yes", data: "monday"},
		"WithoutItsKeeper": {host: "cp-1", failing: "recover --yes", silent: "cp-3", data: "monday"},
		"WithoutItsLead":   {host: "cp-1", failing: "recover --yes", silent: "cp-1", data: "monday"},
		"AfterTheRestore":  {host: "cp-2", failing: "reset", data: "monday evening"},
	} {
		for _, named := range []string{cluster.Latest, "monday"} {
			t.Run(name+"/"+named, func(t *testing.T) {
				simulate(t, "stacked", func(s *site) {
					keeper, _ := s.storedMonday()
					friday := s.PlainSnapshot()
					s.failOn(c.host, c.failing, errInjected)
					s.recover(latest).exits(1)
					s.Before = nil
					s.Write("cp-1", " evening")
					s.diagnose().exits(1, "hactl cluster recover --snapshot monday --allow-data-loss\n")

					delete(s.Machines[keeper].Disk, snapshot.Dir+"/monday")
					s.Machines["cp-2"].Disk[snapshot.Dir+"/friday"] = friday
					if c.silent != "" {
						s.powerOff(c.silent)
						s.in.Lost = []string{c.silent}
					}
					s.recover(cluster.Snapshot{File: named}).exits(0)
					equal(s, "data", c.data, s.DataOf("cp-2"))
				})
			})
		}
	}
}

func TestFetchedCopyDoesNotRestoreAnew(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.Chdir(s.dir)
		_, members := s.storedMonday()
		s.failOn("cp-2", "reset", errInjected)
		s.recover(latest).exits(1)
		s.Before = nil
		s.Write("cp-1", " evening")
		s.fetch("monday", cluster.SaveOptions{Passphrase: passphrase}).exits(0)
		s.recover(cluster.Snapshot{File: "monday"}).exits(0).neverRan("hactl recover")
		s.allHave(members, "monday evening")
	})
}

func TestRecoveryThatHasLostItsStoredSnapshot(t *testing.T) {
	lose := func(s *site, host, failing string) []string {
		_, members := s.storedMonday()
		s.failOn(host, failing, errInjected)
		s.recover(latest).exits(1)
		s.Before = nil
		for _, m := range s.Machines {
			delete(m.Disk, snapshot.Dir+"/monday")
			delete(m.Disk, history.HeldSnapshot)
		}
		return members
	}
	simulate(t, "stacked", func(s *site) {
		members := lose(s, "cp-1", "recover --yes")
		s.recover(latest).exits(5, "no host that answers has monday", "--rollback").unchanged()
		s.rollBack().exits(0)
		s.allHave(members, "friday")
	})
	simulate(t, "stacked", func(s *site) {
		members := lose(s, "cp-2", "reset")
		s.recover(latest).exits(0, "only does the rest")
		s.allHave(members, "monday")
	})
}

func TestStoredSnapshotThatBreaksOffStopsNothing(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		keeper, members := s.storedMonday()
		s.Machines[keeper].Spoil = func(content string) string { return content[:len(content)-1] }
		s.recover(latest).exits(1, "damaged").neverRan("hactl ")
		s.allHave(members, "friday")
	})
}

func TestRecoveryFromTheBucketAsksForThePassphrase(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.writeLocal("aws", "[default]\naws_access_key_id = id\naws_secret_access_key = key\n")
		s.set("Hosts", "snapshots: {recipients: "+recipient+", directory: s3://saved/lab, s3: {credentialsFile: aws}}")
		_, members := s.monday()
		s.in.AllowDataLoss = true
		s.Bucket = map[string]string{"s3://saved/lab/late": "\nage-encryption.org/v1\n-> scrypt salt 18\n"}
		errAsked := errors.New("it has asked")
		from := cluster.Snapshot{File: "late", AskPassphrase: func() (config.Secret, error) { return "", errAsked }}
		s.recover(from).exits(1, errAsked.Error())
		s.holdsNoSnapshot()

		s.Bucket["s3://saved/lab/late"] = clustertest.ArchiveWith(passphrase+"\n", "monday")
		s.recover(withPassphrase("late", passphrase)).exits(0)
		s.allHave(members, "monday")
		s.holdsNoSnapshot()
	})
}

func TestFetchEncryptsAPlainSnapshot(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		keeper, members := s.storedMonday()
		noKey := cluster.SaveOptions{Lock: func() (config.Secret, []string, error) { return "", nil, errors.New("there is no key") }}
		s.fetch(cluster.Latest, noKey).exits(1, "there is no key")
		s.hasLocally("")
		s.fetch(cluster.Latest, cluster.SaveOptions{Passphrase: passphrase}).exits(0).lacks("not encrypted")
		s.fetch("monday", cluster.SaveOptions{File: filepath.Join(s.dir, "plain"), Plain: true}).exits(0, "it is not encrypted")
		s.Machines[keeper].Disk[snapshot.Dir+"/sealed"] = clustertest.Archive("a")
		s.fetch("sealed", noKey).exits(0)
		s.nothingInTransit()

		file := filepath.Join(s.dir, "monday")
		s.recover(cluster.Snapshot{File: file}).exits(5, "does not open")
		s.recover(withPassphrase(file, passphrase)).exits(0)
		s.allHave(members, "monday")
	})
}

func TestEtcdHostRehearsesAPlainSnapshotOnlyEncrypted(t *testing.T) {
	simulate(t, "external-etcd", func(s *site) {
		keeper, _ := s.storedMonday()
		s.saw(cluster.VerifySnapshot(s.Context(), s.input(), latest)).exits(0, "etcd-1 has restored monday")
		plain := s.Machines[keeper].Disk[snapshot.Dir+"/monday"]
		for _, received := range s.Machines["etcd-1"].Received {
			equal(s, "etcd-1 has got the plain snapshot", false, received == plain)
		}
		s.holdsNoSnapshot()
	})
}

func TestLatestHasNoDataThatWasGivenUp(t *testing.T) {
	for _, example := range []string{"stacked", "external-etcd", "single"} {
		simulate(t, example, func(s *site) {
			keeper, members := s.storedMonday()
			s.storePlain(keeper, "friday")
			s.recover(cluster.Snapshot{File: "monday"}).exits(0)
			s.recover(latest).exits(0, "the data comes from monday")
			s.allHave(members, "monday")
			s.recover(cluster.Snapshot{File: "friday"}).exits(0)
			s.recover(latest).exits(0, "the data comes from friday")
			s.storePlain(keeper, "sunday")
			s.recover(latest).exits(0, "the data comes from sunday")
		})
	}
}
