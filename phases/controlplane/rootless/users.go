package rootless

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strconv"
	"strings"
)

// The files with users and groups, see passwd(5), group(5) and login.defs(5).
const (
	passwdFile = "/etc/passwd"
	groupFile  = "/etc/group"
	limitsFile = "/etc/login.defs"
)

// noShell is the shell of users that cannot log in.
const noShell = "/bin/false"

// userNames lists the users in the order in which they get IDs.
var userNames = []string{etcdUser, apiServerUser, managerUser, schedulerUser}

// entry is a line of /etc/passwd or /etc/group.
type entry struct {
	name string
	id   int64
	gid  int64  // of a user
	last string // the shell of a user, the members of a group
}

// wantedGroups returns the groups without their IDs.
func wantedGroups() []entry {
	var list []entry
	for _, name := range userNames {
		list = append(list, entry{name: name, last: name})
	}
	return append(list, entry{name: readers, last: apiServerUser + "," + managerUser})
}

// parse reads the lines that have this number of fields. It ignores others, such
// as those of NIS.
func parse(text string, fields int) []entry {
	var list []entry
	for line := range strings.Lines(text) {
		f := strings.Split(strings.TrimSpace(line), ":")
		if len(f) != fields {
			continue
		}
		id, err := strconv.ParseInt(f[2], 10, 64)
		if err != nil {
			continue
		}
		e := entry{name: f[0], id: id, last: f[fields-1]}
		if fields == 7 {
			if e.gid, err = strconv.ParseInt(f[3], 10, 64); err != nil {
				continue
			}
		}
		list = append(list, e)
	}
	return list
}

// idRange is a range of IDs, both ends included.
type idRange struct{ min, max int64 }

// limits reads the ranges of system users and groups from login.defs(5). The
// default is 100 to 999, as in kubeadm.
func limits(text string) (uids, gids idRange) {
	uids, gids = idRange{100, 999}, idRange{100, 999}
	into := map[string]*int64{
		"SYS_UID_MIN": &uids.min, "SYS_UID_MAX": &uids.max, "SYS_GID_MIN": &gids.min, "SYS_GID_MAX": &gids.max,
	}
	for line := range strings.Lines(text) {
		f := strings.Fields(line)
		if len(f) < 2 || into[f[0]] == nil {
			continue
		}
		if n, err := strconv.ParseInt(f[1], 0, 64); err == nil {
			*into[f[0]] = n
		}
	}
	return uids, gids
}

// table is one of the two files with the entries to add.
type table struct {
	kind, file, text string
	entries, added   []entry
	ids              idRange
}

func (t *table) find(name string) (entry, bool) {
	i := slices.IndexFunc(t.entries, func(e entry) bool { return e.name == name })
	if i < 0 {
		return entry{}, false
	}
	return t.entries[i], true
}

// id returns the ID of a name, which must be in the table.
func (t *table) id(name string) int64 { e, _ := t.find(name); return e.id }

// complete adds the entry with the lowest free ID unless its name is in the table.
// It returns a *faults.Fault if kubeadm would not accept the entry there; wrong
// returns what is wrong with it apart from its ID.
func (t *table) complete(want entry, wrong func(have entry) error) error {
	have, ok := t.find(want.name)
	if ok {
		why := wrong(have)
		if have.id < t.ids.min || have.id > t.ids.max {
			why = fmt.Errorf("its ID %d is not that of a system %s (%d to %d, %s)", have.id, t.kind, t.ids.min, t.ids.max, limitsFile)
		}
		if why != nil {
			return foreign(t.kind, have.name, why)
		}
		return nil
	}
	for want.id = t.ids.min; want.id <= t.ids.max; want.id++ {
		if !slices.ContainsFunc(t.entries, func(e entry) bool { return e.id == want.id }) {
			t.entries, t.added = append(t.entries, want), append(t.added, want)
			return nil
		}
	}
	return noFreeID(want.name, t.ids)
}

// database is the users and groups of a machine.
type database struct {
	users, groups table
}

// read reads the files, and adds missing users and groups to the tables. The file
// login.defs is optional.
func (a *Accounts) read(ctx context.Context) (*database, error) {
	var text [3]string
	for i, name := range []string{passwdFile, groupFile, limitsFile} {
		data, err := a.Host.ReadFile(ctx, name)
		if err != nil && !(name == limitsFile && errors.Is(err, fs.ErrNotExist)) {
			return nil, fmt.Errorf("find the users of the control plane: %w", err)
		}
		text[i] = string(data)
	}
	d := &database{
		users:  table{kind: "user", file: passwdFile, text: text[0], entries: parse(text[0], 7)},
		groups: table{kind: "group", file: groupFile, text: text[1], entries: parse(text[1], 4)},
	}
	d.users.ids, d.groups.ids = limits(text[2])
	return d, d.complete()
}

func (d *database) complete() error {
	for _, want := range wantedGroups() {
		err := d.groups.complete(want, func(have entry) error {
			if have.last != want.last {
				return fmt.Errorf("its members are %q, not %q", have.last, want.last)
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	for _, name := range userNames {
		want := entry{name: name, gid: d.groups.id(name), last: noShell}
		err := d.users.complete(want, func(have entry) error {
			switch {
			case have.last != noShell:
				return fmt.Errorf("its shell is %q, not %s", have.last, noShell)
			case have.gid != want.gid:
				return fmt.Errorf("its group has ID %d, which is not that of group %s", have.gid, name)
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// make adds missing groups and users to the files. Groups come first, so that
// every user in the file has its group, even if make is interrupted.
func (a *Accounts) make(ctx context.Context) (*database, error) {
	d, err := a.read(ctx)
	if err != nil {
		return nil, err
	}
	err = a.add(ctx, d.groups, func(g entry) string { return fmt.Sprintf("%s:x:%d:%s", g.name, g.id, g.last) })
	if err != nil {
		return nil, err
	}
	return d, a.add(ctx, d.users, func(u entry) string { return fmt.Sprintf("%s:x:%d:%d:::%s", u.name, u.id, u.gid, u.last) })
}

// add appends the new entries to the table's file. It returns a *faults.Fault if
// another program has locked the file (passwd.lock), or if the file is a symbolic
// link, because another tool then writes its target.
func (a *Accounts) add(ctx context.Context, t table, line func(entry) string) error {
	if len(t.added) == 0 {
		return nil
	}
	var lines []string
	for _, e := range t.added {
		lines = append(lines, line(e))
	}
	if _, err := a.Host.Stat(ctx, t.file+".lock"); err == nil {
		return locked(t.file)
	}
	info, err := a.Host.Stat(ctx, t.file)
	if err != nil {
		return fmt.Errorf("add the users of the control plane: %w", err)
	}
	if info.Link {
		return linked(t.file, lines)
	}
	if t.text != "" && !strings.HasSuffix(t.text, "\n") {
		t.text += "\n"
	}
	t.text += strings.Join(lines, "\n") + "\n"
	if err := a.Host.WriteFile(ctx, t.file, []byte(t.text), info.Mode.Perm()); err != nil {
		return fmt.Errorf("add the users of the control plane: %w", err)
	}
	return nil
}
