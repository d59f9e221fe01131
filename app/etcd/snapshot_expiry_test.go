package etcd

import (
	"encoding/json"
	"path"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/app/apptest"
	"github.com/hactl/hactl/internal/controlplane/atrest"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/phases/etcd/snapshot"
)

// relabel gives a snapshot another first line, and returns its new name.
func (n *keylessNode) relabel(name string, edit func(*snapshot.Head)) string {
	n.T.Helper()
	line, rest, _ := strings.Cut(string(n.Read(SnapshotDir+"/"+name)), "\n")
	var head snapshot.Head
	if err := json.Unmarshal([]byte(line), &head); err != nil {
		n.T.Fatal(err)
	}
	edit(&head)
	edited, err := json.Marshal(head)
	if err != nil {
		n.T.Fatal(err)
	}
	n.Gone(SnapshotDir + "/" + name)
	name = head.Node + name[strings.LastIndex(name, "-"):]
	n.File(SnapshotDir+"/"+name, string(edited)+"\n"+rest, 0o600)
	return name
}

func inherited(h *snapshot.Head)     { h.Node = "cp-9" }
func ofEarlierEtcd(h *snapshot.Head) { h.ClusterID = "e1" }

func TestKeylessSnapshotsOfOtherOriginsExpire(t *testing.T) {
	for name, origin := range map[string]func(*snapshot.Head){"Inherited": inherited, "EarlierEtcd": ofEarlierEtcd} {
		t.Run(name, func(t *testing.T) {
			n := newKeylessNode(t)
			other := n.relabel(n.runAfter(0), origin)
			first := n.runAfter(KeylessEvery)
			n.has(other, first)
			n.has(first, n.runAfter(KeylessEvery))
		})
		t.Run(name+"AfterARotation", func(t *testing.T) {
			n := newKeylessNode(t)
			n.relabel(n.runAfter(0), origin)
			written := n.now.Add(time.Minute).Format(time.RFC3339)
			n.File("/etc/kubernetes/pki/rotation.json", `{"stage": "finish", "written": "`+written+`"}`, 0o600)
			n.has(n.runAfter(2 * time.Minute))
		})
	}
}

// Going back to a snapshot also takes the key file back, which withdraws no key.
func TestSnapshotOfAnEarlierEtcdGoesOnlyWithADroppedKey(t *testing.T) {
	const pki = "/etc/kubernetes/pki/"
	n := newKeylessNode(t)
	earlier, present := atrest.NewKey(), atrest.NewKey()
	n.File(pki+atrest.FileName, string(atrest.NewKeyring(earlier).Encode()), 0o600)
	other := n.relabel(n.runAfter(0), ofEarlierEtcd)
	n.File(pki+atrest.FileName, string(atrest.NewKeyring(present).Encode()), 0o600)
	own := n.runAfter(time.Minute)
	n.has(other, own)
	n.File(pki+atrest.HistoryName, string(atrest.NewKeyring(present, earlier).Encode()), 0o600)
	n.runAfter(time.Minute)
	n.has(own)
}

func TestLaterSnapshotsOfTheUsersTimerReplaceKeylessOnes(t *testing.T) {
	n := newKeylessNode(t)
	keyless := n.runAfter(0)
	run := func() string {
		n.now = n.now.Add(24 * time.Hour)
		in := SnapshotScheduleInput{Directory: SnapshotDir, Every: 24 * time.Hour, Keep: 2, Plain: true}
		r, err := SnapshotScheduleRun(t.Context(), n.app, in, apptest.Silent)
		if err != nil {
			t.Fatal(err)
		}
		return path.Base(r.Saved)
	}
	first := run()
	n.has(keyless, first)
	n.has(first, run())
}

func TestKeylessTimerThatIsTurnedOffIsNotOverdue(t *testing.T) {
	const timer = "hactl-snapshots.timer"
	for _, isOn := range []bool{true, false} {
		n := newKeylessNode(t)
		n.runAfter(0)
		n.File("/etc/systemd/system/"+timer, "[Timer]\n", 0o644)
		n.File("/var/lib/hactl/keyless-snapshots.conf", "[Service]\n", 0o600)
		n.Host.SetService(timer, host.ServiceStatus{Exists: true, Active: isOn, Enabled: isOn})
		n.now = n.now.Add(3 * KeylessEvery)
		s := n.status()
		isAdvised := strings.Contains(strings.Join(s.Advice.Texts(), "\n"), "the latest backup is")
		if s.Healthy == isOn || isAdvised == isOn {
			t.Errorf("with a timer that is on (%t), status has %+v and %q", isOn, s.Findings, s.Advice.Texts())
		}
	}
}
