package fleet

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"strconv"
	"strings"
	"time"

	"github.com/hactl/hactl/app/cluster/remote"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/state"
)

// ReconnectTimeout is how long hactl tries to get a lost connection back.
const ReconnectTimeout = 2 * time.Minute

const (
	// block is the unit in which an upload continues. A smaller file is sent in one piece.
	block = 64 << 10

	// findUpload makes the directory $0 private. It prints "kept" if the file $1 in it has that sum. Otherwise it
	// prints how much of the file has arrived, as it is and compressed; the latter is -1 without gzip.
	findUpload = `mkdir -p "$0"; [ -O "$0" ] && [ ! -L "$0" ] || { echo "$0 does not belong to root" >&2; exit 1; }; chmod 700 "$0"; cd "$0"; ` +
		`case $(openssl dgst -sha256 -r "$1" 2>/dev/null || sha256sum "$1" 2>/dev/null) in "$1"*) touch "$1"; echo kept; exit; esac; rm -f "$1"; ` +
		`size() { stat -c %s "$1" 2>/dev/null || echo 0; }; ` +
		`size "$1.part"; if command -v gzip >/dev/null; then size "$1.gz.part"; else echo -1; fi`
	// receive writes its input to the part $0 from block $1 on. Once that has $2 bytes, it becomes the file $3 with
	// the mode $4, if the sum is $5. The receiver of a lost connection may still run, and writes the same bytes.
	receive = `umask 077; trap '' PIPE; dd of="$0" bs=65536 seek="$1" conv=notrunc status=none || { rm -f "$0"; exit 1; }; ` +
		`[ "$(stat -c %s "$0")" -ge "$2" ]; new=$(mktemp "$0.XXXXXX"); trap 'rm -f "$new" "$0"' EXIT; ` +
		`case $0 in *.gz.part) gzip -d <"$0" >"$new";; *) mv -f "$0" "$new"; esac; ` +
		`case $(openssl dgst -sha256 -r "$new" 2>/dev/null || sha256sum "$new") in "$5"*) ;; *) echo "the content arrived damaged" >&2; exit 1; esac; ` +
		`chmod "$4" "$new"; sync "$new"; mkdir -p "${3%/*}"; mv -fT "$new" "$3"`
	// linkUpload gives the file $0 the further name $1.
	linkUpload = `mkdir -p "${1%/*}"; [ "$0" -ef "$1" ] || ln -f "$0" "$1" 2>/dev/null || cp -p "$0" "$1"`
	// moveUpload renames the file $0 to $1.
	moveUpload = `mkdir -p "${1%/*}"; mv -fT "$0" "$1"`
)

// Cargo is a file for hosts.
type Cargo struct {
	// Name is what the operator calls it.
	Name   string
	SHA256 string // hexadecimal
	Size   int64
	// Write writes the same content each time.
	Write func(io.Writer) error
	// Compresses says that compressing it is worth the time.
	Compresses bool
}

// writerOf returns the Write of a Cargo that can be opened.
func writerOf(open func() (io.ReadCloser, error)) func(io.Writer) error {
	return func(w io.Writer) error {
		content, err := open()
		if err != nil {
			return err
		}
		defer func() { _ = content.Close() }()
		_, err = io.Copy(w, content)
		return err
	}
}

// from returns the content after an offset. The caller closes it.
func (c Cargo) from(offset int64) (io.ReadCloser, error) {
	content, w := io.Pipe()
	go func() { w.CloseWithError(c.Write(w)) }()
	_, err := io.CopyN(io.Discard, content, offset)
	return content, err
}

// Supply writes a file that is no secret. The host keeps a large one by its sum, and does not get it again.
func (h *Host) Supply(ctx context.Context, c Cargo, file string) error {
	if c.Size < block {
		return h.putWhole(ctx, c, file, 0o600)
	}
	kept := path.Join(state.UploadsDir, c.SHA256)
	if err := h.send(ctx, upload{c, state.UploadsDir, kept, 0o600}); err != nil {
		return err
	}
	return h.place(ctx, linkUpload, kept, file)
}

// place runs linkUpload or moveUpload.
func (h *Host) place(ctx context.Context, script, upload, file string) error {
	_, err := h.Run(ctx, Call{Argv: []string{"sh", "-ec", script, upload, file}})
	if Exit(err).Status != 0 {
		return cannotWrite(file, err)
	}
	return err
}

// Upload streams a large local file to a private one on the host, which keeps no further copy.
func (h *Host) Upload(ctx context.Context, source, file string) error {
	sum, err := SumFile(source)
	if err != nil {
		return err
	}
	info, err := os.Stat(source)
	if err != nil {
		return err
	}
	c := Cargo{Name: path.Base(source), SHA256: sum, Size: info.Size(), Write: writerOf(func() (io.ReadCloser, error) { return os.Open(source) })}
	if c.Size < block {
		return h.putWhole(ctx, c, file, 0o600)
	}
	// An upload can take hours, so only a command of its own gives it the name under which runs use it.
	arrived := path.Join(state.UploadsDir, sum)
	if err = h.send(ctx, upload{c, state.UploadsDir, arrived, 0o600}); err == nil {
		err = h.place(ctx, moveUpload, arrived, file)
	}
	if err != nil {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanupTimeout)
		defer cancel()
		_, _ = h.Run(ctx, Call{Argv: []string{"rm", "-f", arrived + ".part", arrived}}) // otherwise it expires
	}
	return err
}

func (h *Host) putWhole(ctx context.Context, c Cargo, file string, mode fs.FileMode) error {
	content, _ := c.from(0)
	defer func() { _ = content.Close() }()
	return h.Put(ctx, remote.File{Path: file, Mode: mode, Content: content, SHA256: c.SHA256})
}

// upload is a cargo on its way to a file. Its parts are collected in a private directory.
type upload struct {
	Cargo
	dir, file string
	mode      fs.FileMode
}

// arrived is what a host has of an upload.
type arrived struct {
	kept bool
	// plain and gzipped count bytes. gzipped is negative if the host cannot unpack.
	plain, gzipped int64
}

func (h *Host) find(ctx context.Context, u upload) (a arrived, _ error) {
	out, err := h.Query(ctx, Call{Argv: []string{"sh", "-ec", findUpload, u.dir, u.SHA256}})
	if Exit(err).Status != 0 {
		return a, cannotWrite(u.dir, err)
	}
	if a.kept = strings.TrimSpace(string(out)) == "kept"; !a.kept {
		_, _ = fmt.Sscan(string(out), &a.plain, &a.gzipped) // without an answer, the upload begins anew
	}
	return a, err
}

func cannotWrite(file string, err error) error {
	return faults.CodeFailed.Fault("cannot write "+file, Exit(err).Fault.Why, "check that its file system is writable and has room: df -h "+path.Dir(file))
}

// send carries out an upload unless the host has kept it. It continues after a lost connection, for as long as
// each attempt gets further.
func (h *Host) send(ctx context.Context, u upload) error {
	t := h.fleet.traffic.add(h, u.Name)
	defer t.end()
	var furthest int64
	var lostAt time.Time
	for mayRestart := true; ; {
		offset, err := h.continueUpload(ctx, u, t)
		if offset > furthest || lostAt.IsZero() {
			furthest, lostAt = max(furthest, offset), time.Now()
		}
		switch {
		case err == nil || ctx.Err() != nil:
			return err
		case Exit(err).Status != 0 && offset > 0 && mayRestart: // the host has discarded a damaged part
			mayRestart = false
			continue
		case Exit(err).Status != 0:
			return cannotWrite(u.file, err)
		case !IsSilence(err) || time.Since(lostAt) > ReconnectTimeout:
			return err
		}
		t.report("the connection was lost; trying again")
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-time.After(time.Second):
		}
	}
}

// continueUpload sends what the host lacks, and returns the offset at which it began.
func (h *Host) continueUpload(ctx context.Context, u upload, t *transfer) (offset int64, _ error) {
	has, err := h.find(ctx, u)
	if err != nil || has.kept {
		return 0, err
	}
	if u.Size < block {
		return 0, h.putWhole(ctx, u.Cargo, u.file, u.mode)
	}
	payload := u.Cargo
	part := u.SHA256 + ".part"
	offset = has.plain
	if u.Compresses && has.gzipped >= 0 {
		if payload, err = h.fleet.packed.of(u.Cargo); err != nil {
			return 0, err
		}
		part = u.SHA256 + ".gz.part"
		offset = has.gzipped
	}
	offset = max(min(offset, payload.Size), 0) / block * block
	if err := t.begin(ctx, offset, payload.Size); err != nil {
		return offset, err
	}
	content, err := payload.from(offset)
	defer func() { _ = content.Close() }()
	if err != nil && !errors.Is(err, io.EOF) {
		return offset, err
	}
	_, err = h.Run(ctx, Call{Stdin: io.TeeReader(content, t), Harmless: true, Argv: []string{
		"sh", "-ec", receive, path.Join(u.dir, part), strconv.FormatInt(offset/block, 10), strconv.FormatInt(payload.Size, 10),
		u.file, fmt.Sprintf("%o", u.mode), u.SHA256,
	}})
	return offset, err
}
