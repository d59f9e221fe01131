package snapshot

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"hash"
	"io"
	"path"

	"github.com/hactl/hactl/internal/certs/sealed"
	"github.com/hactl/hactl/internal/machine/disk"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/s3"
	"github.com/hactl/hactl/internal/workflow"
)

// Receiver passes an archive on to a writer, and checks it without a key and in constant memory.
type Receiver struct {
	to             io.Writer
	size, received int64
	content        hash.Hash
	sum            []byte
}

// NewReceiver returns one for an archive of so many bytes.
func NewReceiver(to io.Writer, size int64) *Receiver {
	return &Receiver{to: to, size: size, content: sha256.New()}
}

func (r *Receiver) Write(p []byte) (int, error) {
	if r.received+int64(len(p)) > r.size {
		return 0, damaged("it is longer than announced")
	}
	hashed := min(int64(len(p)), max(r.size-sumSize-r.received, 0))
	_, _ = r.content.Write(p[:hashed]) // a hash takes everything
	r.sum, r.received = append(r.sum, p[hashed:]...), r.received+int64(len(p))
	return r.to.Write(p)
}

// Check returns an error unless the whole archive has arrived unchanged.
func (r *Receiver) Check() error {
	if r.received < r.size {
		return damaged("only %d of its %d bytes have arrived", r.received, r.size)
	}
	if fmt.Sprintf("%x\n", r.content.Sum(nil)) != string(r.sum) {
		return damaged("its SHA-256 differs")
	}
	return nil
}

// Copy is the task of CopyPhase. From and To can be in a bucket.
type Copy struct {
	Host     host.Host
	From, To string
	// Lock is asked only for a plain archive. It returns nil to leave the copy plain, too.
	Lock func() (*sealed.Lock, error)
	// Stored is the copy.
	Stored Stored
}

// CopyPhase copies an archive to a new file, which appears only if the archive is whole.
func CopyPhase() workflow.Phase[Copy] {
	return workflow.Phase[Copy]{
		Name: "copy", Title: "copy the snapshot and check it",
		Apply: func(ctx context.Context, t *Copy) error {
			return with(ctx, t.Host, t.From, func(a *archive, size int64) error { return t.copy(ctx, a, size) })
		},
	}
}

func (t *Copy) copy(ctx context.Context, a *archive, size int64) (err error) {
	var lock *sealed.Lock
	if !a.Encrypted {
		if lock, err = t.Lock(); err != nil {
			return err
		}
	}
	t.Stored = Stored{Name: t.To, Size: size, Head: a.Head}
	if lock == nil {
		return t.Host.Create(ctx, t.To, 0o600, func(w io.Writer) error {
			r := NewReceiver(metered(ctx, w, "copied", size), size)
			_, err := io.CopyBuffer(r, io.NewSectionReader(a.file, 0, size), make([]byte, 1<<20))
			return errors.Join(err, r.Check())
		})
	}
	if !s3.IsObject(t.To) {
		if err := CheckEviction(ctx, t.Host, disk.Need{Dir: path.Dir(t.To), Bytes: size}); err != nil {
			return err
		}
	}
	t.Stored.Encrypted = true
	return t.Host.Create(ctx, t.To, 0o600, func(w io.Writer) error {
		counted := metered(ctx, w, "encrypted", size)
		err := a.encrypt(ctx, counted, *lock)
		t.Stored.Size = counted.done
		return err
	})
}
