package cluster_test

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hactl/hactl/app/cluster"
	"github.com/hactl/hactl/app/cluster/clustertest"
	"github.com/hactl/hactl/etcd/history"
)

// recoveryCase is a recovery that is killed on its way.
type recoveryCase struct {
	example string
	// prepare brings the cluster into need of the recovery.
	prepare func(*site) neededRecovery
	// killedBefore is a part of the first command that does not run.
	killedBefore string
}

// neededRecovery has the argument of a recovery, and the members and the data that it must leave.
type neededRecovery struct {
	from    cluster.Snapshot
	members []string
	data    string
}

// recoveryCases are named after their files in a release's directory "recoveries".
var recoveryCases = map[string]recoveryCase{
	"going-back-before-the-restore": {"stacked", needGoingBack, "recover --yes"},
	"going-back-after-the-restore":  {"stacked", needGoingBack, "token create"},
	"going-back-on-etcd-hosts":      {"external-etcd", needGoingBack, "recover --yes"},
	"going-back-a-second-time":      {"stacked", needSecondGoingBack, "token create"},
	"lost-quorum":                   {"stacked", needQuorum, "rm -f " + history.RecoveryFile},
	"split":                         {"stacked", needEndOfSplit, "token create"},
}

func needGoingBack(s *site) neededRecovery {
	from, members := s.monday()
	s.in.AllowDataLoss = true
	return neededRecovery{from, members, "monday"}
}

func needSecondGoingBack(s *site) neededRecovery {
	need := needGoingBack(s)
	s.recover(need.from).exits(0)
	s.Data = "a month later"
	return need
}

func needQuorum(s *site) neededRecovery {
	s.apply().exits(0)
	s.Data = "friday"
	s.in.Lost = []string{"cp-2", "cp-3"}
	s.powerOff(s.in.Lost...)
	return neededRecovery{members: []string{"cp-1"}, data: "friday"}
}

func needEndOfSplit(s *site) neededRecovery {
	alive := s.split("cp-", splitCases["FirstOfThree"])
	return neededRecovery{members: alive, data: s.choose(alive, "cp-1")}
}

// killedRecovery is what a release has left on the hosts when its recovery was killed.
type killedRecovery struct {
	// Marks has the content of the files, by host and path.
	Marks map[string]map[string]string `json:"marks"`
	// Chance has the values in them that differ between simulations, by their meaning.
	Chance map[string]string `json:"chance"`
}

// isMark reports whether a file says what has happened to its host. The paths are those of the releases.
func isMark(file string) bool {
	isRecord := path.Dir(file) == "/var/lib/hactl" && path.Ext(file) == ".json"
	return isRecord || file == "/var/lib/kubelet/hactl-unchecked"
}

// kill runs the recovery as far as the case says.
func (c recoveryCase) kill(s *site) (neededRecovery, killedRecovery) {
	need := c.prepare(s)
	left := killedRecovery{Marks: map[string]map[string]string{}, Chance: map[string]string{}}
	noteIDs := func(when string) {
		for name, m := range s.Machines {
			if m.Etcd.ClusterID != "" {
				left.Chance[fmt.Sprint("etcd on ", name, " ", when)] = m.Etcd.ClusterID
			}
		}
	}
	noteIDs("before")
	for i, r := range history.Decode([]byte(s.Machines["cp-1"].Disk[history.HistoryFile])).Records {
		left.Chance[fmt.Sprint("etcd before recovery ", i+1)] = r.Replaces[0]
	}
	s.killedBefore(c.killedBefore, func() outcome { return s.recover(need.from) })
	noteIDs("after")
	if need.from.File != "" {
		content, err := os.ReadFile(need.from.File)
		noError(s, err)
		left.Chance["snapshot"] = need.from.File
		left.Chance["sum of the snapshot"] = clustertest.Sum(string(content))
	}
	for name, m := range s.Machines {
		left.Marks[name] = maps.Clone(m.Disk)
		maps.DeleteFunc(left.Marks[name], func(file, _ string) bool { return !isMark(file) })
	}
	return need, left
}

// leaveMarks replaces the marks on the hosts by those of a release, with the values of chance of this simulation.
func (s *site) leaveMarks(stored killedRecovery, chance map[string]string) {
	var pairs []string
	for meaning, value := range stored.Chance {
		if present, isKnown := chance[meaning]; isKnown {
			pairs = append(pairs, `"`+value+`"`, `"`+present+`"`)
		}
	}
	replacer := strings.NewReplacer(pairs...)
	for name, marks := range stored.Marks {
		disk := s.Machines[name].Disk
		maps.DeleteFunc(disk, func(file, _ string) bool { return isMark(file) })
		for file, content := range marks {
			disk[file] = replacer.Replace(content)
		}
	}
}

func recordRecoveries(t *testing.T, dir string) {
	noError(t, os.MkdirAll(dir, 0o755))
	for name, c := range recoveryCases {
		simulate(t, c.example, func(s *site) {
			_, left := c.kill(s)
			data, err := json.MarshalIndent(left, "", " ")
			noError(s, err)
			text := strings.ReplaceAll(string(data), s.dir, "/home/operator")
			noError(s, os.WriteFile(filepath.Join(dir, name+".json"), []byte(text+"\n"), 0o644))
		})
	}
}

// TestReleasedRecoveries has the current code read and finish the recoveries in which a release was killed.
func TestReleasedRecoveries(t *testing.T) {
	if *recordBundle != "" {
		recordRecoveries(t, filepath.Join("testdata/released", *recordBundle, "recoveries"))
	}
	files, err := filepath.Glob("testdata/released/*/recoveries/*.json")
	if len(files) == 0 {
		t.Fatalf("no release has recoveries: %v", err)
	}
	for _, file := range files {
		t.Run(strings.TrimPrefix(file, "testdata/released/"), func(t *testing.T) {
			var stored killedRecovery
			data, err := os.ReadFile(file)
			noError(t, err)
			noError(t, json.Unmarshal(data, &stored))
			stored.opensWhole(t)
			c := recoveryCases[strings.TrimSuffix(filepath.Base(file), ".json")]
			simulate(t, c.example, func(s *site) {
				need, left := c.kill(s)
				s.leaveMarks(stored, left.Chance)
				s.diagnose().exits(1, "hactl cluster recover")
				s.recover(need.from).exits(0)
				s.allHave(need.members, need.data)
				for _, name := range need.members {
					equal(s, "the file of the recovery on "+name, "", s.Machines[name].Disk[history.RecoveryFile])
				}
			})
		})
	}
}

// opensWhole checks that no value of the records is lost or changed when they are read.
func (k killedRecovery) opensWhole(t *testing.T) {
	read := 0
	for _, marks := range k.Marks {
		if content, exists := marks[history.RecoveryFile]; exists {
			hasAllOf(t, content, history.DecodeRecovery([]byte(content)))
			read++
		}
		if content, exists := marks["/var/lib/hactl/recoveries.json"]; exists {
			equal(t, "the file of the records", "/var/lib/hactl/recoveries.json", history.HistoryFile)
			hasAllOf(t, content, history.Decode([]byte(content)))
		}
	}
	if read == 0 {
		t.Errorf("no host has %s", history.RecoveryFile)
	}
}

func hasAllOf[T *history.Recovery | history.History](t *testing.T, stored string, read T) {
	again, err := json.Marshal(read)
	noError(t, err)
	got := jsonLeaves("$", again)
	for field, want := range jsonLeaves("$", []byte(stored)) {
		equal(t, field+" of "+stored, want, got[field])
	}
}

// jsonLeaves returns the strings, numbers and booleans in a JSON value, by their paths.
func jsonLeaves(at string, data json.RawMessage) map[string]string {
	var object map[string]json.RawMessage
	var list []json.RawMessage
	if json.Unmarshal(data, &list) == nil {
		object = map[string]json.RawMessage{}
		for i, element := range list {
			object[fmt.Sprint(i)] = element
		}
	} else if json.Unmarshal(data, &object) != nil {
		return map[string]string{at: string(data)}
	}
	found := map[string]string{}
	for name, value := range object {
		maps.Copy(found, jsonLeaves(at+"."+name, value))
	}
	return found
}

// Joining hosts get their records from this key, which has the same content as the file.
func TestReleasedKeyOfRecoveries(t *testing.T) {
	equal(t, "the key in etcd", "/hactl/recoveries", history.Key)
}
