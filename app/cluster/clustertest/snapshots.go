package clustertest

import (
	"encoding/json"
	"maps"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/certs/sealed"
	"github.com/hactl/hactl/phases/etcd/snapshot"
)

// Archive returns a snapshot that a key opens, with the last line of a real one.
func Archive(key string) string {
	content := "sealed with " + key
	return content + Sum(content) + "\n"
}

// stored returns the machine's files with the objects of the bucket.
func (p *process) stored() map[string]string {
	files := maps.Clone(p.m.Disk)
	maps.Copy(files, p.Bucket)
	return files
}

// ArchiveOf is Archive for the cluster whose CA has a hash. Other archives fit any cluster.
func ArchiveOf(key, ca string) string { return "of " + ca + "\n" + Archive(key) }

// holding begins the first line of a snapshot that has World.Data.
const holding = "holding "

// dataIn returns the Data of a snapshot.
func (p *process) dataIn(file string) string {
	_, content := cutHead(p.stored()[file])
	head, _, _ := strings.Cut(content, "\n")
	if data, found := strings.CutPrefix(head, holding); found {
		return data
	}
	return ""
}

// ArchiveWith is Archive with the Data of a world.
func ArchiveWith(key, data string) string {
	content := holding + data + "\nsealed with " + key
	return content + Sum(content) + "\n"
}

// SnapshotWithHead is Snapshot with the first line of a real one, which names the present etcd and its revision.
func (w *World) SnapshotWithHead(key string) string {
	w.replicate()
	head := snapshot.Head{Format: 1, Encrypted: true, ClusterID: w.etcdID, Time: time.Now().UTC(), Revision: w.progress[w.etcdID].revision}
	head.KubernetesVersion = w.Config.Version
	return withHead(head, w.Snapshot(key))
}

// cutHead is the reverse of SnapshotWithHead. It returns any other content as it is.
func cutHead(content string) (*snapshot.Head, string) {
	line, rest, _ := strings.Cut(content, "\n")
	var head snapshot.Head
	if !strings.HasPrefix(rest, holding) || json.Unmarshal([]byte(line), &head) != nil {
		return nil, content
	}
	return &head, rest[:len(rest)-len(Sum(rest))-1]
}

// open returns whether the process has the key of a snapshot, and the hash of its CA. After a first line of
// JSON, a snapshot is really encrypted for an identity.
func (p *process) open(file string) (opens bool, ca string) {
	_, content := cutHead(p.stored()[file])
	key := string(p.stdin)
	head, rest, _ := strings.Cut(content, "\n")
	if strings.HasPrefix(head, "{") {
		_, err := sealed.Decrypt(strings.NewReader(rest), sealed.Key{Identities: []config.Secret{config.Secret(key)}})
		return err == nil, ""
	}
	if data, found := strings.CutPrefix(head, holding); found {
		return content == ArchiveWith(key, data), ""
	}
	if hash, named := strings.CutPrefix(head, "of "); named {
		content, ca = rest, hash
	}
	return content == Archive(key) || content == "sealed with "+key, ca
}

// checkSnapshot is what hactl recover --snapshot refuses.
func (p *process) checkSnapshot() error {
	opens, ca := p.open(p.value("--snapshot"))
	excludes := func(flag string) bool { return ca != "" && p.has(flag) && !slices.Contains(p.values(flag), ca) }
	switch {
	case !opens:
		return refusal("the snapshot does not open")
	case excludes("--ca-cert-hash"):
		return refusal("the snapshot is not of the cluster that the pin names")
	case excludes("--replace-ca"):
		return refusal("the snapshot is of another cluster than the hosts")
	}
	return nil
}

// describe takes the time of a snapshot from the day at the end of its name.
func (p *process) describe(file string) snapshot.Stored {
	head := snapshot.Head{Format: 1, Encrypted: true, Node: p.m.Hostname, Time: time.Now(), Keys: 300, KubernetesVersion: p.Config.Version}
	if day, err := time.Parse(time.DateOnly, file[max(len(file)-len(time.DateOnly), 0):]); err == nil {
		head.Time = day
	}
	if own, _ := cutHead(p.stored()[file]); own != nil {
		head = *own
	}
	return snapshot.Stored{Name: file, Size: int64(len(p.stored()[file])), Head: head}
}

func (p *process) saveSnapshot() error {
	if err := p.checkKeyless(); err != nil {
		return err
	}
	if len(p.argv) == 4 || strings.HasPrefix(p.argv[4], "-") {
		p.m.Disk["snapshot"] = p.Config.Version
		return nil
	}
	if p.has("--own-member") {
		if p.m.runs() && !p.m.MemberDown && !p.sideOf(p.m).Quorum {
			return errLocked
		}
		p.m.Disk[p.argv[4]] = ArchiveWith(string(p.stdin), p.DataOf(p.m.Hostname))
		return nil
	}
	if p.m.MemberDown {
		return refusal("its member does not answer", seeStatus)
	}
	file := p.argv[4]
	p.m.Disk[file] = Archive(string(p.stdin) + strings.Join(p.values("--recipient"), " "))
	p.result = encode(p.describe(file))
	return nil
}

// PlainSnapshot is SnapshotWithHead for one that is not encrypted.
func (w *World) PlainSnapshot() string {
	head, content := cutHead(w.SnapshotWithHead(""))
	head.Encrypted = false
	return withHead(*head, content)
}

func withHead(head snapshot.Head, content string) string {
	content = encode(head) + "\n" + content
	return content + Sum(content) + "\n"
}

func (p *process) copySnapshot() error {
	content, exists := p.stored()[p.argv[4]]
	head, _ := cutHead(content)
	key := string(p.stdin) + strings.Join(p.values("--recipient"), " ")
	switch {
	case !exists:
		return refusal(p.argv[4] + " does not exist")
	case p.m.DiskFull:
		return refusal("there is no space for a snapshot")
	case head == nil || head.Encrypted || p.has("--plain"):
	case key == "":
		return refusal("the snapshot is not encrypted, so its copy needs a key")
	default:
		head.Encrypted = true
		content = withHead(*head, ArchiveWith(key, p.dataIn(p.argv[4])))
	}
	p.m.Disk[p.argv[5]] = content
	p.result = encode(p.describe(p.argv[5]))
	return nil
}

// linkFile reports whether a file has got a further name.
func (p *process) linkFile(from, to string) bool {
	content, exists := p.m.Disk[from]
	if exists {
		p.m.Disk[to] = content
	}
	return exists
}

func (p *process) listSnapshots() error {
	var list []snapshot.Stored
	for file := range p.stored() {
		if strings.HasPrefix(file, p.values("--directory")[0]+"/") {
			stored := p.describe(file)
			stored.Name = path.Base(file)
			list = append(list, stored)
		}
	}
	p.result = encode(map[string][]snapshot.Stored{"snapshots": list})
	return nil
}

func (p *process) openSnapshot() error {
	if opens, _ := p.open(p.argv[4]); !opens {
		return refusal("the snapshot does not open")
	}
	p.result = `{"objects": 300}`
	return nil
}
