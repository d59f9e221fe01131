package etcd

import (
	"cmp"
	"context"
	"errors"
	"io"
	"maps"
	"os"
	"path"
	"slices"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/controlplane/atrest"
	"github.com/hactl/hactl/internal/controlplane/roster"
	"github.com/hactl/hactl/internal/etcd/database"
	"github.com/hactl/hactl/internal/etcd/etcdmember"
	"github.com/hactl/hactl/internal/etcd/membership"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/machine/disk"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/report"
	"github.com/hactl/hactl/phases/etcd/recovery"
	"github.com/hactl/hactl/phases/etcd/snapshot"
	"github.com/hactl/hactl/templates/staticpod"
)

// InventoryResult is the result of Inventory.
type InventoryResult struct {
	Inventory nodeinfo.Inventory `json:"inventory"`
}

// Text writes the result for people.
func (r *InventoryResult) Text(w io.Writer) error {
	p := report.To(w)
	for _, name := range slices.Sorted(maps.Keys(r.Inventory.Nodes)) {
		p.Line("%s: %d", textfile.Foreign(name), len(r.Inventory.Nodes[name]))
	}
	if n := len(r.Inventory.Unreadable); n > 0 {
		p.Line("cannot be decrypted or decoded: %d", n)
	}
	return p.Err
}

// Inventory returns the Nodes and pods in the data of this machine's member, or in its SQL datastore. It needs neither an
// API server nor a quorum.
func Inventory(ctx context.Context, a *app.App) (*InventoryResult, error) {
	m := app.NewMachine(a.Ports, false)
	defer m.Close()
	keys, err := EncryptionConfiguration(ctx, m.Host)
	if err != nil {
		return nil, err
	}
	db, err := openData(ctx, m)
	if err != nil {
		return nil, err
	}
	defer db.Close()
	inventory, err := snapshot.InventoryOf(ctx, db, keys)
	if err != nil {
		return nil, err
	}
	return &InventoryResult{Inventory: *inventory}, nil
}

// EncryptionConfiguration returns the file with which this machine's API server encrypts objects, nil if there is none.
func EncryptionConfiguration(ctx context.Context, machine host.Host) ([]byte, error) {
	server, err := staticpod.Read(ctx, machine, config.ManifestsDir, roster.APIServer)
	if err != nil { // as on an etcd host
		return nil, nil
	}
	mode, file := atrest.OfPod(server)
	if mode == atrest.Disabled {
		return nil, nil
	}
	return machine.ReadFile(ctx, file)
}

// openData returns a database with this machine's data, which the caller closes.
func openData(ctx context.Context, m *app.Machine) (*os.File, error) {
	flags, isRecovering, err := flagsOfAnyMember(ctx, m.Host)
	if err != nil {
		return nil, err
	}
	if flags == nil {
		return askDatastore(ctx, m, nil)
	}
	dirs := database.Dirs{Data: cmp.Or(flags("data-dir"), config.DefaultEtcdDir), Log: flags("wal-dir")}
	if isRecovering { // its new data is complete, but may not be in place
		if db, err := database.Open(recovery.StagingDir(dirs.Data)); err == nil {
			return db, nil
		}
	}
	info, _ := m.Host.Stat(ctx, path.Join(dirs.Data, "member", "snap", "db")) // the copy reports a missing one
	if err := disk.CheckSpace(ctx, m.Host, "a copy of etcd's data", 0, disk.Need{Dir: database.ScratchDir, Bytes: info.Size}); err != nil {
		return nil, err
	}
	db, err := scratchWith(func(to *os.File) error { return database.Copy(ctx, dirs, to) })
	if errors.Is(err, database.ErrChanging) { // so it has a quorum, and serves clients
		return askDatastore(ctx, m, flags.ClientURLs())
	}
	return db, err
}

// flagsOfAnyMember is MemberFlags, but also knows a member that an interrupted recovery or replacement has taken away.
func flagsOfAnyMember(ctx context.Context, machine host.Host) (flags membership.Flags, isRecovering bool, err error) {
	if flags, err = MemberFlags(ctx, machine); err != nil || flags != nil {
		return flags, false, err
	}
	for _, source := range []etcdmember.Source{etcdmember.Unit(), etcdmember.Pod()} {
		if flags, err = source.ReadFlags(ctx, machine, source.BeforeRecovery); err != nil || flags != nil {
			return flags, true, err
		}
		if flags, err = source.ReadFlags(ctx, machine, source.BeforeReplacement); err != nil || flags != nil {
			return flags, false, err
		}
	}
	return nil, false, nil
}

// askDatastore copies the database of a datastore that serves clients, from the first of some URLs that gives it. None means
// those of all members.
func askDatastore(ctx context.Context, m *app.Machine, urls []string) (*os.File, error) {
	n, err := openDatastore(ctx, m, nil)
	if err != nil {
		return nil, err
	}
	defer func() { _ = n.hangUp() }()
	if len(urls) == 0 {
		health, err := etcd.AwaitHealth(ctx, n.source)
		if err != nil {
			return nil, err
		}
		for _, member := range health.Members {
			urls = append(urls, member.ClientURLs...)
		}
	}
	var errs []error
	for _, url := range urls {
		db, err := scratchWith(func(to *os.File) error { return n.source.Snapshot(ctx, url, to) })
		if err == nil {
			return db, nil
		}
		errs = append(errs, err)
	}
	return nil, faults.CodeFailed.Fault("the datastore gives no copy of its database", errors.Join(errs...), "try again in some seconds")
}

func scratchWith(fill func(*os.File) error) (*os.File, error) {
	db, err := database.NewScratch()
	if err != nil {
		return nil, err
	}
	if err := fill(db); err != nil {
		return nil, errors.Join(err, db.Close())
	}
	return db, nil
}
