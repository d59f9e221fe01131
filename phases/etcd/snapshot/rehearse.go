package snapshot

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"
	"k8s.io/apimachinery/pkg/util/version"

	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/certs/keypair"
	"github.com/hactl/hactl/internal/certs/sealed"
	"github.com/hactl/hactl/internal/controlplane/roster"
	"github.com/hactl/hactl/internal/etcd/database"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/machine/crashlog"
	"github.com/hactl/hactl/internal/machine/disk"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/wait"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/templates/staticpod"
)

const (
	// rehearsalLimit is how long etcd may serve no keys. Directories that are much older belong
	// to no run.
	rehearsalLimit  = 10 * time.Minute
	rehearsalPrefix = "hactl-rehearsal-"
	rehearsalPeer   = "http://127.0.0.1:2380"
	// rehearsalSocket is in the working directory of etcd, which before 3.5.13 wants the name
	// of a socket to look like a host and a port.
	rehearsalSocket = "etcd.sock:0"
)

// Rehearsal is the task of `etcd snapshot verify`.
type Rehearsal struct {
	Host host.Host
	File string
	Key  sealed.Key
	// Program is the etcd that is started. Without one, the database is read as for a restore into SQL.
	Program string
	// Check, unless it is nil, returns why a recovery would refuse the snapshot.
	Check func(context.Context, *Content) *faults.Finding
	Now   func() time.Time

	// Stored describes the archive.
	Stored
	// Objects counts the objects of Kubernetes, Encrypted those that were decrypted, and
	// External those that only a KMS can decrypt.
	Objects, Encrypted, External int
	// KeysElsewhere counts the encrypted objects in the snapshot of an etcd host. Only control planes
	// have their keys.
	KeysElsewhere int
	Findings      []faults.Finding

	refusal *faults.Finding // of Check
	dir     string
	files   archived
	summary database.Summary
	root    []byte // the CA of the cluster according to its database
}

// RehearsalPhases lists the phases of `etcd snapshot verify`. The caller calls Close
// afterwards.
func RehearsalPhases() []workflow.Phase[Rehearsal] {
	return []workflow.Phase[Rehearsal]{
		{Name: "restore", Title: "restore the snapshot into a temporary directory", Apply: restoreCopy},
		{Name: "objects", Title: "start etcd from it and read every object", Apply: readObjects},
		{Name: "keys", Title: "check that certificates and keys belong together", Apply: checkKeys},
		{Name: "recovery", Title: "check that hactl recover accepts it", Apply: func(_ context.Context, t *Rehearsal) error {
			if t.refusal != nil {
				t.Findings = append(t.Findings, *t.refusal)
			}
			return nil
		}},
	}
}

// Close removes the temporary directory.
func (t *Rehearsal) Close() error {
	if t.dir == "" {
		return nil
	}
	return os.RemoveAll(t.dir)
}

func restoreCopy(ctx context.Context, t *Rehearsal) (err error) {
	if err := removeLeft(t.Now()); err != nil {
		return err
	}
	if info, err := t.Host.Stat(ctx, t.File); err == nil {
		if err := checkScratch(ctx, t.Host, 2*info.Size+disk.EtcdLog); err != nil { // a copy, and the data of etcd
			return err
		}
	}
	c, err := OpenAny(ctx, t.Host, t.File, t.Key, "")
	if err != nil {
		return err
	}
	defer c.Close()
	t.Stored, t.files, t.summary = c.Stored, c.files, c.summary
	if err := c.CheckVersion(""); err != nil {
		return err
	}
	if t.Check != nil {
		t.refusal = t.Check(ctx, c)
	}
	if err := checkScratch(ctx, t.Host, c.restoredSize()); err != nil {
		return err
	}
	if err := database.DisableAuth(c.db); err != nil {
		return err
	}
	if t.dir, err = os.MkdirTemp(database.ScratchDir, rehearsalPrefix+"*"); err != nil {
		return err
	}
	to := database.Dirs{Data: t.data()}
	defer database.ShowRestore(ctx, to, c.Size)()
	return c.Restore("rehearsal", rehearsalPeer, to)
}

// ofEtcdHost reports whether the snapshot was saved on a machine without an API server.
func (t *Rehearsal) ofEtcdHost(ctx context.Context) bool {
	_, err := staticpod.Read(ctx, t.files, config.ManifestsDir, roster.APIServer)
	return errors.Is(err, fs.ErrNotExist)
}

func (t *Rehearsal) data() string { return filepath.Join(t.dir, "data") }

// removeLeft removes the directories of runs that were killed.
func removeLeft(now time.Time) error {
	left, err := filepath.Glob(filepath.Join(database.ScratchDir, rehearsalPrefix+"*"))
	for _, dir := range left {
		if info, statErr := os.Lstat(dir); statErr == nil && now.Sub(info.ModTime()) > 2*rehearsalLimit {
			err = errors.Join(err, os.RemoveAll(dir))
		}
	}
	return err
}

// readObjects runs etcd in a network namespace of its own, where nothing can reach it
// but through its Unix socket. It ends with hactl, however that ends.
func readObjects(ctx context.Context, t *Rehearsal) error {
	if t.Program == "" {
		return readDatabase(ctx, t)
	}
	running, stop := context.WithCancelCause(ctx)
	socket, done := filepath.Join(t.dir, rehearsalSocket), make(chan struct{})
	go func() {
		defer close(done)
		err := runIsolated(running, t.dir, t.Program,
			"--name=rehearsal", "--data-dir="+t.data(), "--log-level=error", "--unsafe-no-fsync",
			"--heartbeat-interval=10", "--election-timeout=100",
			"--listen-client-urls=unix://"+rehearsalSocket, "--advertise-client-urls=http://127.0.0.1:2379",
			"--listen-peer-urls=http://0.0.0.0:2380", "--initial-advertise-peer-urls="+rehearsalPeer, "--initial-cluster=rehearsal="+rehearsalPeer)
		stop(errors.Join(errors.New("etcd has ended"), err))
	}()
	defer func() { stop(nil); <-done }()

	o := objects{keys: t.files.storageKeys()}
	var read atomic.Int64
	defer t.watch(running, &read, stop)()
	revision, err := etcd.ReadRanges(running, socket, t.summary.Splits, func(key string, value []byte) {
		read.Add(1)
		o.visit(key, value)
	})
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	if err != nil {
		return t.explain(ctx, cmp.Or(context.Cause(running), err))
	}
	if revision <= t.Revision || o.all != t.summary.Served {
		t.Findings = append(t.Findings, faults.Finding{
			What: fmt.Sprintf("etcd has %d keys at revision %d, and the snapshot was saved with %d at %d", o.all, revision, t.summary.Served, t.Revision),
			Fix:  faults.Words("use another snapshot: hactl etcd snapshot list"),
		})
	}
	t.count(ctx, &o)
	return nil
}

func readDatabase(ctx context.Context, t *Rehearsal) error {
	o := objects{keys: t.files.storageKeys()}
	db, err := os.Open(filepath.Join(t.data(), "member/snap/db"))
	if err != nil {
		return err
	}
	defer db.Close()
	err = database.Each(ctx, db, func(kv *mvccpb.KeyValue, _ int64) error {
		o.visit(string(kv.Key), slices.Clone(kv.Value))
		return nil
	})
	t.count(ctx, &o)
	return err
}

func (t *Rehearsal) count(ctx context.Context, o *objects) {
	t.Objects, t.Encrypted, t.External, t.root = o.stored, o.encrypted-o.external-len(o.locked), o.external, o.root
	if t.ofEtcdHost(ctx) {
		t.KeysElsewhere, o.locked = len(o.locked), nil
	}
	t.Findings = append(t.Findings, o.findings()...)
}

// errStalled ends a rehearsal whose etcd runs, but does not get on.
var errStalled = fmt.Errorf("etcd has made no progress for %s", rehearsalLimit)

// watch shows how far etcd has come, and calls abort if it stalls.
func (t *Rehearsal) watch(ctx context.Context, read *atomic.Int64, abort context.CancelCauseFunc) (stop func()) {
	loading, last, since := crashlog.NewLoading(t.Host, t.data()), "", time.Now()
	return wait.Show(ctx, func() string {
		_ = os.Chtimes(t.dir, time.Time{}, t.Now()) // for removeLeft of other runs
		text := fmt.Sprintf("read %d of %d keys", read.Load(), t.summary.Served)
		if read.Load() == 0 {
			text = loading.Progress(ctx)
		}
		if text != last {
			last, since = text, time.Now()
		} else if time.Since(since) > rehearsalLimit {
			abort(errStalled)
		}
		return text
	})
}

// etcdVersion matches the output of etcd --version.
var etcdVersion = regexp.MustCompile(`etcd Version: (\S+)`)

// explain returns the fault of an etcd that did not serve the data. It blames the snapshot
// only if that etcd should have worked.
func (t *Rehearsal) explain(ctx context.Context, err error) error {
	why := errors.New(textfile.Foreign(err.Error()))
	var notStarted *fs.PathError
	if errors.As(err, &notStarted) {
		return faults.CodeFailed.Fault("the snapshot was not checked, because etcd cannot be started", why,
			"run hactl as root, which may create a network namespace")
	}
	var exit *host.ExitError
	if errors.Is(err, errStalled) || errors.As(err, &exit) && exit.Code < 0 {
		return faults.CodeFailed.Fault("the snapshot was not checked, because etcd has stalled or was killed", why,
			"check this machine's memory and disk, or run this on another control plane")
	}
	needed := version.MajorMinor(3, 4)
	if saved, err := version.ParseGeneric(t.EtcdVersion); err == nil && saved.AtLeast(needed) {
		needed = version.MajorMinor(saved.Major(), saved.Minor())
	}
	out, _ := t.Host.Probe(ctx, t.Program, "--version")
	if match := etcdVersion.FindSubmatch(out); match != nil {
		if have, err := version.ParseGeneric(string(match[1])); err == nil && have.LessThan(needed) {
			return faults.CodeFailed.Fault(fmt.Sprintf("the snapshot was not checked, because etcd %s in %s is too old", have, t.Program), why,
				fmt.Sprintf("install etcd %s or later, or run this where a member of the cluster runs", needed))
		}
	}
	return faults.CodeFailed.Fault("etcd does not work with the restored data", why, "use another snapshot: hactl etcd snapshot list")
}

// archived are the files of an archive but its database.
type archived map[string][]byte

// ReadFile returns a file of the node.
func (a archived) ReadFile(_ context.Context, file string) ([]byte, error) {
	if data, ok := a["node"+file]; ok {
		return data, nil
	}
	return nil, &fs.PathError{Op: "open", Path: file, Err: fs.ErrNotExist}
}

// WriteFile returns an error: an archive does not change.
func (archived) WriteFile(_ context.Context, file string, _ []byte, _ fs.FileMode) error {
	return &fs.PathError{Op: "write", Path: file, Err: fs.ErrPermission}
}

// checkKeys judges each CA with its key, and on a control plane the keys of service
// accounts and whether the database is that of the CA.
func checkKeys(ctx context.Context, t *Rehearsal) error {
	read := func(file string) ([]byte, error) { return t.files["node"+file], nil }
	var problems keypair.Problems
	for _, name := range slices.Sorted(maps.Keys(t.files)) {
		base, isCA := strings.CutSuffix(strings.TrimPrefix(name, "node"), "ca.crt")
		if !isCA {
			continue
		}
		pair := keypair.Pair(base + "ca")
		loaded, bad := keypair.Load(read, pair)
		problems = append(problems, bad...)
		if loaded.Cert != nil && loaded.Key != nil { // an external CA has no key here
			problems = append(problems, keypair.Authority(loaded, pair, nil, t.Now())...)
		}
	}
	server, err := staticpod.Read(ctx, t.files, config.ManifestsDir, roster.APIServer)
	if errors.Is(err, fs.ErrNotExist) {
		t.add(problems)
		return nil // an etcd host
	}
	if err != nil {
		t.add(append(problems, &keypair.Problem{File: "kube-apiserver", Err: err}))
		return nil
	}
	file, _ := staticpod.Flag(server, "client-ca-file")
	ca, account := t.files["node"+file], path.Join(path.Dir(file), "sa")
	keys, bad := keypair.LoadAccount(read, account+".key", account+".pub")
	problems = append(problems, bad...)
	if keys.Key == nil && len(bad) == 0 {
		problems = append(problems, &keypair.Problem{File: account + ".key", Err: errors.New("the snapshot does not have it, so pods would lose access to the API")})
	}
	if begin := bytes.Index(t.root, []byte("-----BEGIN")); ca == nil || begin >= 0 && !certs.Overlap(ca, certs.Blocks(t.root[begin:])) {
		problems = append(problems, &keypair.Problem{File: file, Err: errors.New("it is not the CA of the cluster that the database is of")})
	}
	t.add(problems)
	return nil
}

func (t *Rehearsal) add(problems keypair.Problems) {
	for _, p := range problems {
		t.Findings = append(t.Findings, faults.Finding{What: textfile.Foreign(p.Error()), Fix: faults.Words(
			"repair the files of the node, then save another snapshot: hactl etcd snapshot save", "or use another snapshot: hactl etcd snapshot list",
		)})
	}
}
