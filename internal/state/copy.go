package state

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/port/host"
)

// RecordFormat is the format of a Record.
const RecordFormat = 1

// Record says what a replacement has done to a file. It is written before the copy, and removed after it.
type Record struct {
	Format int    `json:"format"`
	File   string `json:"file"`
	// Old is the Digest of the copy, and Written has one for each content that hactl has given the file since.
	Old     string   `json:"old"`
	Written []string `json:"written"`
	// Readers are the units and static pods that must restart with another content.
	Readers []string `json:"readers,omitempty"`
	// Worked is nil in the records of earlier releases.
	Worked *Worked `json:"worked,omitempty"`
	// Made is when the copy was made, if its file has been written again since.
	Made time.Time `json:"made,omitzero"`
}

// Worked is what worked before a file was replaced, beyond that its readers ran. A run that continues an
// interrupted one cannot find that out, because the new content may have broken it.
type Worked struct {
	// Endpoint says that the API answered at the cluster's endpoint.
	Endpoint bool `json:"endpoint,omitempty"`
	// Probes says that the component of a manifest passed the kubelet's probes.
	Probes bool `json:"probes,omitempty"`
	// Etcd is zero unless the file is the manifest of a member that answered.
	Etcd EtcdPosition `json:"etcd,omitzero"`
}

// EtcdPosition identifies the data of a member: the ID of its cluster, and the index of the last entry that it has applied.
type EtcdPosition struct {
	Cluster uint64 `json:"cluster,string"`
	Applied uint64 `json:"applied"`
}

// absent is the Digest of a file that does not exist.
const absent = "absent"

// Digest identifies a content. Nil stands for a file that does not exist.
func Digest(data []byte) string {
	if data == nil {
		return absent
	}
	return fmt.Sprintf("%x", sha256.Sum256(data))
}

// RecordFile returns the path of the Record of a copy.
func RecordFile(copyPath string) string { return inReplacingDir(copyPath, ".json") }

func inReplacingDir(file, extension string) string {
	return fmt.Sprintf("%s/%.8x%s", ReplacingDir, sha256.Sum256([]byte(file)), extension)
}

// CopyPath returns where an operation keeps the previous content of a file. The kubelet ignores names that
// begin with a dot; other programs may read all files of a directory.
func CopyPath(op Op, file string) string {
	beside := path.Join(path.Dir(file), "."+path.Base(file))
	switch {
	case op == Repair:
		return inReplacingDir(file, ".tried")
	case op != Reload:
		return beside + ".before"
	case path.Dir(file) == manifests:
		return beside + ".previous"
	}
	return inReplacingDir(file, ".previous")
}

// Copy is the previous content of a file whose replacement has not ended. Package replace says whether it may be put back.
type Copy struct {
	Record
	Path string
	// Time is when it was made.
	Time time.Time
	// Data is nil if there was no such file.
	Data []byte
	// Edited says that someone else has changed the file since.
	Edited bool
	// Unreadable says why the copy or its record cannot be trusted.
	Unreadable string
}

// copyLasts is how long a copy counts. Afterwards, the file in use counts as the previous content, whether it
// works at the moment or not: a failure then has likelier reasons.
const copyLasts = 24 * time.Hour

// ExpiredAt reports whether the copy is too old for a rollback at a moment.
func (c *Copy) ExpiredAt(moment time.Time) bool { return moment.Sub(c.Time) > copyLasts }

// ReadCopy returns nil if there is no copy at a path.
func ReadCopy(ctx context.Context, files host.Reader, at string) (*Copy, error) {
	r := &reader{ctx: ctx, files: files}
	data, err := Content(ctx, files, at)
	if data == nil || err != nil {
		return nil, err
	}
	c := &Copy{Path: at, Time: r.written(at), Data: data}
	record, err := Content(ctx, files, RecordFile(at))
	switch {
	case err != nil:
		return nil, err
	case record == nil:
		r.judgeByTimes(c)
		return c, nil
	case json.Unmarshal(record, &c.Record) != nil || c.Format != RecordFormat || !path.IsAbs(c.File):
		c.Record, c.Unreadable = Record{File: fileBeside(at)}, isDamaged
		return c, nil
	}
	if !c.Made.IsZero() {
		c.Time = c.Made
	}
	now, err := Content(ctx, files, c.File)
	if err != nil {
		return nil, err
	}
	if c.Old == absent && len(data) == 0 {
		c.Data = nil
	}
	c.Edited = Digest(now) != c.Old && !slices.Contains(c.Written, Digest(now))
	if !c.Edited && Digest(c.Data) != c.Old {
		c.Unreadable = isDamaged
	}
	return c, nil
}

// fileBeside returns the file of a copy that lies beside it, "" for any other copy.
func fileBeside(at string) string {
	name, hidden := strings.CutPrefix(path.Base(at), ".")
	if !hidden {
		return ""
	}
	return path.Join(path.Dir(at), strings.TrimSuffix(name, path.Ext(name)))
}

// judgeByTimes judges a copy of an earlier release, which has no record. That release wrote the file right after
// the copy, except that a control plane may first have waited for its turn.
func (r *reader) judgeByTimes(c *Copy) {
	c.File = fileBeside(c.Path)
	c.Old = Digest(c.Data)
	pause := 2 * time.Second
	if path.Dir(c.Path) == manifests && path.Ext(c.Path) == ".before" {
		pause = time.Hour
	}
	switch {
	case c.File == "":
		c.Unreadable = isDamaged
	case len(bytes.TrimSpace(c.Data)) == 0: // it may stand for no file, or have lost its content
		c.Unreadable = isEmpty
	default:
		c.Edited = !r.exists(c.File) || r.written(c.File).Sub(r.written(c.Path)) > pause
	}
}

// Content returns nil only for a file that does not exist.
func Content(ctx context.Context, files host.Reader, file string) ([]byte, error) {
	data, err := files.ReadHead(ctx, file, markLimit)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, nil
	case err != nil:
		return nil, fmt.Errorf("read %s: %w", file, err)
	}
	return append([]byte{}, data...), nil
}
