package database

import (
	"cmp"
	"fmt"
	"hash/maphash"
	"math/rand/v2"
	"os"
	"slices"

	"go.etcd.io/bbolt"
	"go.etcd.io/etcd/server/v3/storage/mvcc"
	"go.etcd.io/etcd/server/v3/storage/schema"
	"google.golang.org/protobuf/encoding/protowire"
)

// record is one revision of a key. Its bytes are valid only in their transaction.
type record struct {
	revision   int64
	key, value []byte
	deleted    bool
}

// The fields of mvccpb.KeyValue that a record has.
const keyField, valueField = 1, 5

// scan calls visit for each record, oldest first. Unlike etcd's own store, it builds no index
// and copies no value, so it needs no memory.
func scan(tx *bbolt.Tx, visit func(record) error) error {
	return tx.Bucket(schema.Key.Name()).ForEach(func(revision, data []byte) error {
		r := record{revision: mvcc.BytesToRev(revision).Main, deleted: mvcc.IsTombstone(revision)}
		for len(data) > 0 {
			field, kind, size := protowire.ConsumeField(data)
			if size < 0 {
				return fmt.Errorf("revision %d: %w", r.revision, protowire.ParseError(size))
			}
			switch content := data[protowire.SizeTag(field):size]; {
			case kind != protowire.BytesType:
			case field == keyField:
				r.key, _ = protowire.ConsumeBytes(content)
			case field == valueField:
				r.value, _ = protowire.ConsumeBytes(content)
			}
			data = data[size:]
		}
		return visit(r)
	})
}

// Summary describes a database.
type Summary struct {
	// Revision is the last one. Keys counts as etcdutl snapshot status does.
	Revision int64
	Keys     int
	// Served is how many keys etcd serves: a restore leaves an empty key, which no client sees.
	Served int
	// Splits are sorted keys that divide the data into ranges of about rangeSize.
	Splits []string
}

const (
	// rangeSize is in bytes, and counts recordCost for decoding each record.
	rangeSize  = 512 << 10
	recordCost = 256
)

// Summarize verifies that etcd can use the copy of a database, and describes it.
func Summarize(f *os.File) (s Summary, err error) {
	seeds := [2]maphash.Seed{maphash.MakeSeed(), maphash.MakeSeed()}
	id := func(key []byte) [2]uint64 {
		return [2]uint64{maphash.Bytes(seeds[0], key), maphash.Bytes(seeds[1], key)}
	}
	live := map[[2]uint64]bool{} // a fraction of the memory for the keys themselves
	err = view(pathOf(f), func(tx *bbolt.Tx) error {
		if err := checkPages(tx); err != nil {
			return err
		}
		return scan(tx, func(r record) error {
			s.Revision = r.revision
			if r.deleted {
				delete(live, id(r.key))
				return nil
			}
			live[id(r.key)] = true
			// Records are not in the order of their keys, so only a sample spaces them evenly.
			if len(r.key) > 0 && rand.IntN(rangeSize) < len(r.key)+len(r.value)+recordCost {
				s.Splits = append(s.Splits, string(r.key))
			}
			return nil
		})
	})
	s.Keys = len(live)
	delete(live, id(nil))
	s.Served = len(live)
	slices.Sort(s.Splits)
	return s, err
}

// checkPages returns the first inconsistency of the file.
func checkPages(tx *bbolt.Tx) (first error) {
	for err := range tx.Check() { // it must end before the transaction does
		first = cmp.Or(first, err)
	}
	return first
}
