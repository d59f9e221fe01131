// Package capacity says how much a command may write to the datastore: what etcd's quota and
// this machine's disk allow. It changes nothing.
package capacity

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/etcd/membership"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/machine/disk"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/report"
)

// DefaultQuota is that of a member without --quota-backend-bytes (etcd v3.7, server/storage/quota.go).
const DefaultQuota = 2 << 30

// LargestQuota returns zero if no member has reported one.
func LargestQuota(r etcd.Report) (quota int64) {
	for _, m := range r.Members {
		quota = max(quota, m.Quota)
	}
	return quota
}

// Usable returns the part of a quota that hactl may fill. The rest is for the cluster's own writes.
func Usable(quota int64) int64 { return quota - quota/20 }

// Room returns by how many bytes the database of the fullest member may grow; math.MaxInt64 if
// there is no quota, as with kine. Free pages do not count, because etcd compares the size of the file.
func Room(r etcd.Report) int64 {
	return least(r, func(m etcd.MemberHealth, quota int64) int64 { return Usable(quota) - m.Size })
}

// RoomLeft is Room for work that has begun. It leaves the cluster's own writes to the free pages,
// as far as there are some.
func RoomLeft(r etcd.Report) int64 {
	const request = 2 << 20 // etcd refuses one that would not fit behind the end of the file
	return max(Room(r), least(r, func(m etcd.MemberHealth, quota int64) int64 {
		return min(Usable(quota)-m.InUse, quota-m.Size-request)
	}))
}

// least returns the least room among the members that answer and have a quota.
func least(r etcd.Report, roomOf func(m etcd.MemberHealth, quota int64) int64) int64 {
	room := int64(math.MaxInt64)
	for _, m := range r.Members {
		quota := m.Quota
		if quota == 0 && m.ID != 0 && m.Size < DefaultQuota { // a member before 3.6 whose metrics were not read
			quota = DefaultQuota
		}
		if m.Err == nil && quota > 0 {
			room = min(room, max(0, roomOf(m, quota)))
		}
	}
	return room
}

// Stored estimates how many bytes of etcd's database a key and its value take. A leaf of the
// database holds at least two entries, is filled to 90 % and has whole pages (bbolt v1.4, node.go).
func Stored(keyAndValue int) int64 {
	const page, header = 4096, 64
	entry := int64(keyAndValue) + header
	perLeaf := max(2, page*9/10/entry)
	return (perLeaf*entry + page - 1) / page * page / perLeaf
}

// The ways to more room. A larger quota needs no API server.
const (
	deleteObjects = "if that is not enough, delete objects that are not needed, such as old Helm releases, and repeat it"
	raiseQuota    = "or raise --quota-backend-bytes in the manifest or unit of each etcd member, one after the other"
)

// Short returns the refusal of an action, such as "rewrite the Secrets", for which Room is too small.
func Short(action string, room, need int64) error {
	return faults.CodeUnsafe.Fault("etcd has too little room to "+action,
		fmt.Errorf("its database may grow by %s, and %s are needed", report.Size(room), report.Size(need))).With(
		faults.Here.Run("free the unused space", "hactl etcd defrag --force"),
		faults.Say(deleteObjects),
		faults.Say(raiseQuota),
		faults.Say("then run the same command again"))
}

// Full returns the fault for an etcd that has reached its quota.
func Full() error {
	return faults.CodeUnsafe.Fault("etcd is full", etcd.ErrNoSpace,
		"make it accept writes: hactl etcd alarm disarm", deleteObjects, raiseQuota, "then run the same command again")
}

// CheckAlarm returns Full if a member raises the alarm NOSPACE.
func CheckAlarm(r etcd.Report) error {
	if slices.ContainsFunc(r.Members, func(m etcd.MemberHealth) bool { return slices.Contains(m.Alarms, etcd.NoSpace) }) {
		return Full()
	}
	return nil
}

// CheckDisk returns a fault if this machine's etcd member or SQLite database has no space for that
// many more bytes, in the database and in its log. Purpose completes "has not enough space for".
func CheckDisk(ctx context.Context, h host.Host, purpose string, bytes int64) error {
	flags, err := membership.ReadFlags(ctx, h, config.ManifestsDir)
	if err != nil || bytes == 0 {
		return err
	}
	data, log := nodefiles.SQLiteDir, nodefiles.SQLiteDir
	if flags != nil {
		data, log = flags("data-dir"), flags.LogDir("")
	} else if kind, err := nodefiles.Datastore(ctx, h); err != nil || kind != config.SQLite {
		return err
	}
	err = disk.CheckSpace(ctx, h, purpose, 0, disk.Need{Dir: data, Bytes: bytes}, disk.Need{Dir: log, Bytes: bytes + disk.EtcdLog})
	if fault, ok := errors.AsType[*faults.Fault](err); ok {
		fault.Exit = faults.CodeUnsafe
	}
	return err
}
