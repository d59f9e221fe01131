package snapshot

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path"
	"slices"
	"strconv"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"

	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/certs/sealed"
	"github.com/hactl/hactl/internal/etcd/database"
	"github.com/hactl/hactl/internal/etcd/split"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/machine/disk"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/port/s3"
	"github.com/hactl/hactl/internal/report"
	"github.com/hactl/hactl/internal/workflow"
)

// Dir is where archives are unless the user names another place.
const Dir = "/var/lib/hactl/snapshots"

// suffix is the end of the names that Save chooses.
const suffix = ".snapshot"

// Source is an etcd cluster whose database can be copied.
type Source interface {
	Health(ctx context.Context) (etcd.Report, error)
	Snapshot(ctx context.Context, clientURL string, w io.Writer) error
}

// Save is the task of `etcd snapshot save`.
type Save struct {
	Host host.Host
	Etcd Source
	// Own says whose data of etcd this node has, nil if it has none.
	Own *etcd.Owner
	// API has the configuration of the cluster; nil on a host without Kubernetes.
	API kube.API
	// Files are the files of the node that belong to the cluster, by their paths.
	Files map[string][]byte
	// Head has the node and the version of Kubernetes. The phases set the rest.
	Head Head
	// File is the archive; "" chooses a name in Directory. Both may be in a bucket.
	File, Directory string
	// Lock encrypts the archive unless it is nil.
	Lock *sealed.Lock
	// Room checks the space on the disks: CheckRoom or CheckEviction. Nil lets the snapshot take all of it.
	Room func(context.Context, host.Host, ...disk.Need) error
	Now  func() time.Time

	// Member is the one whose database was copied.
	Member string

	database source
	scratch  *os.File
}

// SavePhases lists the phases of `etcd snapshot save`. The caller calls Close afterwards.
func SavePhases() []workflow.Phase[Save] {
	return []workflow.Phase[Save]{
		{Name: "database", Title: "copy the database of etcd and verify it", Apply: copyDatabase},
		{Name: "archive", Title: "write the archive", Writes: []string{Dir}, Apply: writeArchive},
	}
}

// Close removes the copy of the database.
func (t *Save) Close() {
	if t.scratch != nil {
		_ = t.scratch.Close() // it has no name
	}
}

// maxLag is how many entries a member may lack and still be asked first.
const maxLag = 1000

func copyDatabase(ctx context.Context, t *Save) error {
	r, err := etcd.AwaitHealth(ctx, t.Etcd)
	if err == nil {
		err = t.Own.Check(r)
	}
	members := t.members(r)
	if err != nil || len(members) == 0 {
		return noDatabase(err)
	}
	t.Head.WithoutQuorum = !r.HasQuorum()
	if t.Head.WithoutQuorum {
		workflow.Warn(ctx, "etcd has no quorum: the snapshot may lack the latest writes")
	}
	t.Head.Format, t.Head.Encrypted, t.Head.Time = format, t.Lock != nil, t.Now().UTC().Truncate(time.Millisecond)
	t.Head.ClusterID = FormatID(r.ClusterID)
	if err := t.Head.check(); err != nil {
		return err
	}
	if t.File == "" {
		t.File = s3.Join(cmp.Or(t.Directory, Dir), t.Head.Node+"-"+t.Head.Time.Format("20060102T150405Z")+suffix)
	}
	if err := t.prepare(ctx, r.LargestSize()); err != nil {
		return err
	}
	var errs []error
	for _, m := range members {
		for _, url := range m.ClientURLs {
			err := t.copyFrom(ctx, m, url)
			switch {
			case errors.Is(err, database.ErrDamaged):
				workflow.Warn(ctx, fmt.Sprintf("the database of etcd member %s is damaged; to rebuild that member from the others, there: hactl etcd member replace %[1]s", m.Title()))
			case !errors.Is(err, etcd.ErrUnreachable) && !errors.Is(err, etcd.ErrSnapshot):
				return err
			}
			errs = append(errs, err)
		}
	}
	return noDatabase(errors.Join(errs...))
}

func noDatabase(why error) error {
	if s := split.Of(why); s != nil {
		return faults.CodeUnsafe.Fault(s.What(), s).
			With(faults.ChosenHost.Run("to save one side, on one of its hosts", "hactl etcd snapshot save --own-member"))
	}
	return faults.CodeFailed.Fault("no voting member of etcd gives a copy of its database", why,
		"try again in some seconds, or on another control plane or etcd host", "see what is wrong: hactl status, or on an etcd host hactl etcd status")
}

// FormatID returns the ID of a cluster as etcdctl and an archive have it.
func FormatID(id uint64) string { return strconv.FormatUint(id, 16) }

// members returns the members to ask: this node's first, and the leader last, because it
// has the most to do.
func (t *Save) members(r etcd.Report) []etcd.MemberHealth {
	members := slices.DeleteFunc(slices.Clone(r.Members), func(m etcd.MemberHealth) bool {
		return m.Err != nil || m.Learner || slices.Contains(m.Alarms, "CORRUPT")
	})
	rank := func(m etcd.MemberHealth) int {
		switch {
		case m.Lag > maxLag:
			return 3
		case t.Own != nil && m.ID == t.Own.Member:
			return 0
		case m.Leader:
			return 2
		}
		return 1
	}
	slices.SortStableFunc(members, func(a, b etcd.MemberHealth) int { return cmp.Compare(rank(a), rank(b)) })
	return members
}

// prepare creates the directory, removes what interrupted runs left, and verifies that
// there is space for a database of this size and for the archive.
func (t *Save) prepare(ctx context.Context, size int64) error {
	if _, err := t.Host.Stat(ctx, t.File); err == nil {
		return faults.CodeUnsafe.Fault(t.File+" exists, and hactl does not overwrite files", nil, "choose another path")
	}
	dir := s3.Dir(t.File)
	if err := t.Host.Mkdir(ctx, dir, 0o700); err != nil {
		return err
	}
	info, err := t.Host.Stat(ctx, dir)
	if err != nil {
		return err
	}
	for _, name := range info.Names { // other nodes may save to the same directory now
		if left, _ := path.Match(host.TempPrefix(t.Head.Node+"-????????T??????Z"+suffix)+"*", name); left {
			if err := t.Host.Remove(ctx, s3.Join(dir, name)); err != nil { // a bucket can forbid it
				workflow.Warn(ctx, fmt.Sprintf("%q is left of an interrupted run and cannot be removed: %s", name, textfile.Foreign(err.Error())))
			}
		}
	}
	// The copy and the archive exist together, usually on the disk where etcd writes its log.
	needs := []disk.Need{{Dir: database.ScratchDir, Bytes: withMargin(size) + disk.EtcdLog}}
	for _, data := range t.Files {
		size += int64(len(data))
	}
	if !s3.IsObject(dir) {
		needs = append(needs, disk.Need{Dir: dir, Bytes: withMargin(size)})
	}
	if t.Room != nil {
		return t.Room(ctx, t.Host, needs...)
	}
	return disk.CheckSpace(ctx, t.Host, "a snapshot", 0, needs...)
}

// withMargin allows for a database that grows.
func withMargin(size int64) int64 { return size + size/10 }

// checkSpace returns a fault if dir has no space for a database of this size.
func checkSpace(ctx context.Context, h host.Host, dir string, size int64) error {
	return disk.CheckSpace(ctx, h, "a snapshot", 0, disk.Need{Dir: dir, Bytes: withMargin(size)})
}

func (t *Save) copyFrom(ctx context.Context, m etcd.MemberHealth, url string) (err error) {
	workflow.Report(ctx, fmt.Sprintf("%s from %s", report.Size(m.Size), url))
	t.Close()
	if t.scratch, err = database.NewScratch(); err != nil {
		return err
	}
	sum := sha256.New()
	out := metered(ctx, io.MultiWriter(t.scratch, sum), "copied", m.Size)
	if err := pipelined(out, func(w io.Writer) error { return t.Etcd.Snapshot(ctx, url, w) }); err != nil {
		return err
	}
	size, err := t.scratch.Seek(0, io.SeekCurrent)
	if err != nil {
		return err
	}
	t.database = source{Part{databaseName, size, fmt.Sprintf("%x", sum.Sum(nil))}, io.NewSectionReader(t.scratch, 0, size)}
	t.Member, t.Head.EtcdVersion = m.Name, m.Version
	t.Head.Revision, t.Head.Keys, err = database.Inspect(t.scratch)
	return err
}

func writeArchive(ctx context.Context, t *Save) error {
	parts := []source{t.database}
	files := map[string][]byte{}
	for name, data := range t.Files {
		files["node"+name] = data
	}
	if t.API != nil {
		t.configuration(ctx, files)
	}
	if err := t.addModes(ctx, files); err != nil {
		return err
	}
	dropLarge(ctx, files)
	for _, name := range slices.Sorted(maps.Keys(files)) {
		if !isPlain(name) {
			workflow.Warn(ctx, fmt.Sprintf("%q is not in the snapshot, because of its name", name))
			continue
		}
		parts = append(parts, part(name, files[name]))
	}
	if err := t.Head.check(); err != nil {
		return err
	}
	return t.Host.Create(ctx, t.File, 0o600, func(w io.Writer) error {
		return write(metered(ctx, w, "written", t.database.Size), t.Head, parts, t.Lock)
	})
}

// dropLarge removes the largest files until an archive with the rest can be opened: its database is
// worth more than they are.
func dropLarge(ctx context.Context, files map[string][]byte) {
	total := 0
	for _, data := range files {
		total += len(data)
	}
	for total > maxFiles {
		name := slices.MaxFunc(slices.Collect(maps.Keys(files)), func(a, b string) int { return cmp.Compare(len(files[a]), len(files[b])) })
		workflow.Warn(ctx, fmt.Sprintf("%q is not in the snapshot, because it has %s: keep a copy of it", name, report.Size(int64(len(files[name])))))
		total -= len(files[name])
		delete(files, name)
	}
}

// part returns a part that is in memory.
func part(name string, data []byte) source {
	return source{Part{name, int64(len(data)), fmt.Sprintf("%x", sha256.Sum256(data))}, bytes.NewReader(data)}
}

// configuration adds the configuration of the cluster as files. The database has it, too,
// but it can be encrypted there with a key that only a KMS has.
func (t *Save) configuration(ctx context.Context, files map[string][]byte) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	for _, name := range configurations {
		cm := &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Namespace: metav1.NamespaceSystem, Name: name}}
		err := t.API.Get(ctx, cm)
		if apierrors.IsNotFound(err) {
			continue
		}
		cm.TypeMeta, cm.ManagedFields = metav1.TypeMeta{APIVersion: "v1", Kind: "ConfigMap"}, nil
		var data []byte
		if err == nil {
			data, err = yaml.Marshal(cm)
		}
		if err != nil {
			workflow.Warn(ctx, fmt.Sprintf("ConfigMap %s is only in the database of the snapshot: %s", name, textfile.Foreign(err.Error())))
			continue
		}
		files["cluster/"+name+".yaml"] = data
	}
}
