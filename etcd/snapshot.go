package etcd

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"hash"
	"io"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// ErrSnapshot says that a copy of a database is not what etcd sent.
var ErrSnapshot = errors.New("the copy of etcd's database is incomplete or was changed")

// Snapshot copies the database of the member behind a client URL to w, in the format
// of etcdctl snapshot save. It works without quorum. It returns ErrSnapshot if the
// copy has another size or hash than the member says, and ErrUnreachable if the member
// sends nothing for as long as other methods may take.
func (c *Client) Snapshot(ctx context.Context, clientURL string, w io.Writer) error {
	m, err := c.at(clientURL)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	silent := time.AfterFunc(c.limit, func() {
		cancel(fmt.Errorf("%w: %s sent nothing for %s", ErrUnreachable, clientURL, c.limit))
	})
	defer silent.Stop()
	stream, err := pb.NewMaintenanceClient(m.conn).Snapshot(ctx, &pb.SnapshotRequest{})
	if err != nil {
		return translate(ctx, m, err)
	}
	var sum SnapshotSum
	size := int64(-1)
	for {
		r, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return translate(ctx, m, err)
		}
		silent.Stop() // a slow disk is not the member's fault
		if size < 0 {
			size = int64(r.RemainingBytes) + int64(len(r.Blob)) + sha256.Size
		}
		if _, err := io.MultiWriter(w, &sum).Write(r.Blob); err != nil {
			return fmt.Errorf("copy the database of etcd: %w", err)
		}
		silent.Reset(c.limit)
	}
	if sum.size != size {
		return fmt.Errorf("%w: %d of %d bytes arrived", ErrSnapshot, sum.size, size)
	}
	return sum.Check()
}

// SnapshotSum checks a copy of a database that is written to it. etcd adds the SHA-256
// of the database at its end (etcd v3.7, api/v3rpc/maintenance.go).
type SnapshotSum struct {
	hash hash.Hash
	size int64
	end  []byte // the last bytes, which may be the sum
}

// Write implements io.Writer.
func (s *SnapshotSum) Write(p []byte) (int, error) {
	if s.hash == nil {
		s.hash = sha256.New()
	}
	s.size += int64(len(p))
	if n := len(p) - sha256.Size; n >= 0 { // without a copy of p
		s.hash.Write(s.end)
		s.hash.Write(p[:n])
		s.end = append(s.end[:0], p[n:]...)
		return len(p), nil
	}
	s.end = append(s.end, p...)
	if n := len(s.end) - sha256.Size; n > 0 {
		s.hash.Write(s.end[:n])
		s.end = append(s.end[:0], s.end[n:]...)
	}
	return len(p), nil
}

// Check returns ErrSnapshot if the copy does not end with its sum.
func (s *SnapshotSum) Check() error {
	if s.hash == nil || !bytes.Equal(s.hash.Sum(nil), s.end) {
		return fmt.Errorf("%w: its SHA-256 differs", ErrSnapshot)
	}
	return nil
}
