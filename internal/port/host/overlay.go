package host

import (
	"bytes"
	"context"
	"errors"
	"io"
	"io/fs"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/hactl/hactl/config/textfile"
)

// ChangeKind is a kind of change.
type ChangeKind string

// The kinds of changes.
const (
	FileWritten    ChangeKind = "file written"   // Path, Mode, Old, New
	DirMade        ChangeKind = "directory made" // Path, Mode
	PathRemoved    ChangeKind = "removed"        // Path, Mode, Old
	TreeRemoved    ChangeKind = "tree removed"   // Path, Mode: with all below it
	PathMoved      ChangeKind = "moved"          // From, Path, Mode
	OwnerChanged   ChangeKind = "owner changed"  // Path, Mode, Owner
	Unmounted      ChangeKind = "unmounted"      // Path
	CommandRun     ChangeKind = "command run"    // Argv
	ServiceChanged ChangeKind = "service"        // Action, Unit
)

// Change is one change that was not made to the machine. Old and New may hold
// private keys: check Mode before printing them.
type Change struct {
	Kind     ChangeKind
	Path     string
	From     string      // where it was before a move
	Owner    Owner       // the new one
	Mode     fs.FileMode // of a file: before a removal, else after the change
	Old, New []byte      // contents; Old is nil if the file did not exist
	Argv     []string
	Action   ServiceAction
	Unit     string
}

// node is a file or directory in memory.
type node struct {
	mode  fs.FileMode // with the type bits
	owner Owner
	data  []byte
	// source is the path on the base of the content of a file that was moved
	// or whose owner changed; size is the size of that content.
	source  string
	size    int64
	changed time.Time // the content
}

// Overlay is a view of a machine that keeps changes in memory: later reads see
// them, all other reads go to the base, and the base never changes. Probe runs
// on the base; Exec only records the command.
type Overlay struct {
	base      Host
	mu        sync.Mutex
	nodes     map[string]*node // nil means removed
	hidden    []string         // directories whose entries on the base are hidden
	unmounted []string         // once for each mount
	changes   []Change
	services  overlayServices
}

// NewOverlay returns an Overlay over base.
func NewOverlay(base Host) *Overlay {
	o := &Overlay{base: base, nodes: map[string]*node{}}
	o.services = overlayServices{on: o, units: map[string]ServiceStatus{}}
	o.services.Actions = o.services.act
	return o
}

// Changes returns the changes in order. Writing what is already there is not a
// change.
func (o *Overlay) Changes() []Change {
	o.mu.Lock()
	defer o.mu.Unlock()
	return slices.Clone(o.changes)
}

func (o *Overlay) record(c Change) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.changes = append(o.changes, c)
}

// unitDir is the directory of the administrator's unit files, see
// systemd.unit(5).
const unitDir = "/etc/systemd/system"

// hasUnit reports whether a file of the unit was written to the overlay.
func (o *Overlay) hasUnit(name string) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	n := o.nodes[filepath.Join(unitDir, name)]
	return n != nil && n.mode.IsRegular()
}

// Services returns a service manager that records actions and reports the
// status that they would lead to.
func (o *Overlay) Services() Services { return &o.services }

// ServicesUnknown returns the *ManagerError that the base gave instead of a unit's
// status, nil if there was none. See ServiceStatus.Unknown.
func (o *Overlay) ServicesUnknown() error {
	o.services.mu.Lock()
	defer o.services.mu.Unlock()
	return o.services.unknown
}

// ReadFile implements Files.
func (o *Overlay) ReadFile(ctx context.Context, path string) ([]byte, error) {
	return locked(ctx, o, "open", path, o.read)
}

// locked calls f with the cleaned path while it holds the lock.
func locked[T any](ctx context.Context, o *Overlay, op, path string, f func(context.Context, string) (T, error)) (T, error) {
	path, err := checkPath(ctx, op, path)
	if err != nil {
		return *new(T), err
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	return f(ctx, path)
}

// change is like locked, for an f that returns only an error.
func (o *Overlay) change(ctx context.Context, op, path string, f func(context.Context, string) error) error {
	_, err := locked(ctx, o, op, path, func(ctx context.Context, path string) (any, error) { return nil, f(ctx, path) })
	return err
}

func (o *Overlay) read(ctx context.Context, path string) ([]byte, error) {
	return o.readWith(ctx, path, o.base.ReadFile)
}

// previous returns the content that a change replaces, or a note if it is too large.
func (o *Overlay) previous(ctx context.Context, path string) ([]byte, error) {
	data, err := o.read(ctx, path)
	var size *textfile.SizeError
	if errors.As(err, &size) {
		return []byte("[too large to show]\n"), nil
	}
	return data, err
}

// readWith reads files of the base with a function that may leave out their ends.
func (o *Overlay) readWith(ctx context.Context, path string, get func(context.Context, string) ([]byte, error)) ([]byte, error) {
	n, ok := o.nodes[path]
	switch {
	case !ok && o.isHidden(path):
		return nil, &fs.PathError{Op: "open", Path: path, Err: syscall.ENOENT}
	case !ok:
		return get(ctx, path)
	case n == nil:
		return nil, &fs.PathError{Op: "open", Path: path, Err: syscall.ENOENT}
	case n.mode.IsDir():
		return nil, &fs.PathError{Op: "read", Path: path, Err: syscall.EISDIR}
	case n.source != "":
		return get(ctx, n.source)
	}
	return bytes.Clone(n.data), nil
}

// ReadHead implements Files.
func (o *Overlay) ReadHead(ctx context.Context, path string, most int) ([]byte, error) {
	head := func(ctx context.Context, path string) ([]byte, error) { return o.base.ReadHead(ctx, path, most) }
	data, err := locked(ctx, o, "open", path, func(ctx context.Context, path string) ([]byte, error) { return o.readWith(ctx, path, head) })
	return data[:min(len(data), most)], err
}

// Open implements Files.
func (o *Overlay) Open(ctx context.Context, path string) (File, error) {
	var ofBase File
	open := func(ctx context.Context, path string) (_ []byte, err error) {
		ofBase, err = o.base.Open(ctx, path)
		return nil, err
	}
	data, err := locked(ctx, o, "open", path, func(ctx context.Context, path string) ([]byte, error) {
		return o.readWith(ctx, path, open)
	})
	if err != nil {
		return nil, err
	}
	if ofBase != nil {
		return ofBase, nil
	}
	return struct {
		*bytes.Reader
		io.Closer
	}{bytes.NewReader(data), io.NopCloser(nil)}, nil
}

// Create implements Files. It keeps the content in memory.
func (o *Overlay) Create(ctx context.Context, path string, perm fs.FileMode, write func(io.Writer) error) error {
	_, err := o.Stat(ctx, path)
	if err == nil {
		err = &fs.PathError{Op: "create", Path: path, Err: syscall.EEXIST}
	}
	if !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	var data bytes.Buffer
	if err := write(&data); err != nil {
		return err
	}
	return o.WriteFile(ctx, path, data.Bytes(), perm)
}

// Stat implements Files.
func (o *Overlay) Stat(ctx context.Context, path string) (Info, error) {
	return locked(ctx, o, "stat", path, o.stat)
}

// WriteFile implements Files.
func (o *Overlay) WriteFile(ctx context.Context, path string, data []byte, perm fs.FileMode) error {
	return o.change(ctx, "write", path, func(ctx context.Context, path string) error {
		info, err := o.stat(ctx, path)
		if err == nil && info.Mode.IsDir() {
			return &fs.PathError{Op: "write", Path: path, Err: syscall.EISDIR}
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		if err := o.mkdir(ctx, filepath.Dir(path), newDirMode); err != nil {
			return err
		}
		return o.put(ctx, path, &node{mode: perm.Perm(), data: bytes.Clone(data), changed: time.Now()})
	})
}

// ReplaceFiles implements Files.
func (o *Overlay) ReplaceFiles(ctx context.Context, files ...Content) error {
	infos := make([]Info, len(files))
	for i, f := range files {
		var err error
		if infos[i], err = o.Stat(ctx, f.Path); err == nil && !infos[i].Mode.IsRegular() {
			err = &fs.PathError{Op: "replace", Path: f.Path, Err: fs.ErrInvalid}
		}
		if err != nil {
			return err
		}
	}
	for i, f := range files {
		if err := o.change(ctx, "replace", f.Path, func(ctx context.Context, path string) error {
			return o.put(ctx, path, &node{mode: infos[i].Mode.Perm(), owner: infos[i].Owner, data: bytes.Clone(f.Data), changed: time.Now()})
		}); err != nil {
			return err
		}
	}
	return nil
}

// Mkdir implements Files.
func (o *Overlay) Mkdir(ctx context.Context, path string, perm fs.FileMode) error {
	return o.change(ctx, "mkdir", path, func(ctx context.Context, path string) error { return o.mkdir(ctx, path, perm) })
}

func (o *Overlay) mkdir(ctx context.Context, path string, perm fs.FileMode) error {
	info, err := o.stat(ctx, path)
	switch {
	case err == nil && info.Mode.IsDir():
		return nil
	case err == nil:
		return &fs.PathError{Op: "mkdir", Path: path, Err: syscall.ENOTDIR}
	case !errors.Is(err, fs.ErrNotExist), path == filepath.Dir(path): // a canceled context can have that cause too
		return err
	}
	if err := o.mkdir(ctx, filepath.Dir(path), perm); err != nil {
		return err
	}
	return o.put(ctx, path, &node{mode: fs.ModeDir | perm.Perm()})
}

// Remove implements Files.
func (o *Overlay) Remove(ctx context.Context, path string) error {
	return o.change(ctx, "remove", path, o.remove)
}

func (o *Overlay) remove(ctx context.Context, path string) error {
	info, err := o.stat(ctx, path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return err
	case len(info.Names) > 0 && !info.Link:
		return &fs.PathError{Op: "remove", Path: path, Err: syscall.ENOTEMPTY}
	}
	points, err := o.mountPoints(ctx, path)
	if err != nil {
		return err
	}
	if slices.Contains(points, path) {
		return &MountedError{Path: path}
	}
	c := Change{Kind: PathRemoved, Path: path, Mode: info.Mode}
	if info.Mode.IsRegular() && !info.Link {
		if c.Old, err = o.previous(ctx, path); err != nil {
			return err
		}
	}
	o.nodes[path] = nil
	o.changes = append(o.changes, c)
	return nil
}

// Probe runs the program on the base.
func (o *Overlay) Probe(ctx context.Context, argv ...string) ([]byte, error) {
	return o.base.Probe(ctx, argv...)
}

// Exec records the command and returns no output.
func (o *Overlay) Exec(ctx context.Context, argv ...string) ([]byte, error) {
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	o.record(Change{Kind: CommandRun, Argv: slices.Clone(argv)})
	return nil, nil
}

func (o *Overlay) stat(ctx context.Context, path string) (Info, error) {
	n, ok := o.nodes[path]
	if ok && n == nil {
		return Info{}, &fs.PathError{Op: "stat", Path: path, Err: syscall.ENOENT}
	}
	if ok && !n.mode.IsDir() {
		return Info{Mode: n.mode, Size: max(n.size, int64(len(n.data))), Owner: n.owner, Changed: n.changed}, nil
	}
	info, err := o.baseStat(ctx, path)
	switch {
	case ok: // a directory that was created here
		info = Info{Mode: n.mode, Owner: n.owner, Names: info.Names}
	case err != nil:
		return Info{}, err
	}
	if info.Mode.IsDir() {
		info.Names = o.names(path, info.Names)
	}
	return info, nil
}

// names returns the entries of dir, given those on the base.
func (o *Overlay) names(dir string, base []string) []string {
	list := append([]string{}, base...) // never nil
	for p := range o.nodes {
		if p != dir && filepath.Dir(p) == dir {
			list = append(list, filepath.Base(p))
		}
	}
	slices.Sort(list)
	list = slices.Compact(list)
	return slices.DeleteFunc(list, func(name string) bool {
		n, ok := o.nodes[filepath.Join(dir, name)]
		return ok && n == nil
	})
}

func (o *Overlay) put(ctx context.Context, path string, n *node) error {
	if n.mode.IsDir() {
		o.nodes[path] = n
		o.changes = append(o.changes, Change{Kind: DirMade, Path: path, Mode: n.mode})
		return nil
	}
	c := Change{Kind: FileWritten, Path: path, Mode: n.mode, New: n.data}
	info, err := o.stat(ctx, path)
	if err == nil {
		if c.Old, err = o.previous(ctx, path); err != nil {
			return err
		}
		if info.Mode == n.mode && info.Owner == n.owner && bytes.Equal(c.Old, n.data) {
			return nil
		}
		if c.Old == nil {
			c.Old = []byte{}
		}
	} else if !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	o.nodes[path] = n
	o.changes = append(o.changes, c)
	return nil
}
