package history

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
)

// Disk has the files of a host.
type Disk interface {
	ReadHead(ctx context.Context, path string, most int) ([]byte, error)
	WriteFile(ctx context.Context, path string, data []byte, perm fs.FileMode) error
}

// Store is an etcd with a quorum.
type Store interface {
	Read(ctx context.Context, key string) (value []byte, found bool, err error)
	Write(ctx context.Context, key string, value []byte) (revision int64, err error)
}

// Read returns the history in a host's file.
func Read(ctx context.Context, disk Disk) History {
	data, err := disk.ReadHead(ctx, HistoryFile, sizeLimit)
	if errors.Is(err, fs.ErrNotExist) {
		return History{}
	}
	return Decode(data)
}

// add writes records into a host's file. It replaces a damaged one.
func add(ctx context.Context, disk Disk, records ...RecoveryRecord) error {
	data, err := Records(Read(ctx, disk).Records).With(records...).Encode()
	if err == nil {
		err = disk.WriteFile(ctx, HistoryFile, data, 0o600)
	}
	if err != nil {
		return fmt.Errorf("record the recovery: %w", err)
	}
	return nil
}

// Append writes the record of a rebuild into a host's file, as its last one. Run may be nil.
func Append(ctx context.Context, disk Disk, record RecoveryRecord, run *Recovery) error {
	record.Time = Records(Read(ctx, disk).Records).Next(record.Time)
	return add(ctx, disk, Completed(record, run))
}

// Share gives a host and the etcd with an ID the records of that cluster which only the other has.
func Share(ctx context.Context, disk Disk, store Store, id string) error {
	stored, _, err := store.Read(ctx, Key)
	if err != nil {
		return fmt.Errorf("read the records of recoveries from etcd: %w", err)
	}
	own := Records(Read(ctx, disk).Records)
	lineage := own.With(Decode(stored).Records...).Lineage(id)
	if len(lineage) > len(own.Lineage(id)) {
		if err := add(ctx, disk, lineage...); err != nil {
			return err
		}
	}
	data, err := lineage.Encode()
	if err != nil || len(lineage) == 0 || bytes.Equal(data, stored) {
		return err
	}
	if _, err := store.Write(ctx, Key, data); err != nil {
		return fmt.Errorf("write the records of recoveries to etcd: %w", err)
	}
	return nil
}

// ReadRecovery returns the recovery of hactl cluster that a host takes part in. It returns nil if there is none, or if
// its file is damaged.
func ReadRecovery(ctx context.Context, disk Disk) *Recovery {
	data, _ := disk.ReadHead(ctx, RecoveryFile, sizeLimit) // the table of state reports a damaged file
	return DecodeRecovery(data)
}

// DecodeRecovery is ReadRecovery for the content of the file.
func DecodeRecovery(data []byte) *Recovery {
	var r Recovery
	if json.Unmarshal(data, &r) != nil || r.Kind == "" || r.Began.IsZero() {
		return nil
	}
	return &r
}
