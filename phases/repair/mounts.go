package repair

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/machine/machinestate"
	"github.com/hactl/hactl/internal/machine/mounts"
	"github.com/hactl/hactl/internal/machine/units"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/port/host"
)

// mount identifies a file system by what a reboot keeps, which the name of its device is not.
type mount struct {
	Point string `json:"point"`
	// Root is the directory of the file system that is mounted there.
	Root string `json:"root"`
}

func isBelow(dir, point string) bool {
	return strings.HasPrefix(dir+"/", strings.TrimSuffix(point, "/")+"/")
}

// mountOf returns what holds a directory, as the machine's services see it.
func (t *inspector) mountOf(ctx context.Context, dir string) mount {
	// In a service with a sandbox, this process has further mounts of its own.
	m := mounts.Holding(mounts.Parse(t.text(ctx, "/proc/1/mountinfo")), dir)
	return mount{mounts.Escape(m.Point), mounts.Escape(m.Root)}
}

// plannedMount is an entry of fstab, or a mount unit.
type plannedMount struct{ source, point, file string }

func (t *inspector) plannedMounts(ctx context.Context) (list []plannedMount) {
	for line := range strings.Lines(t.text(ctx, "/etc/fstab")) {
		fields := strings.Fields(line)
		if len(fields) > 2 && fields[0][0] != '#' {
			list = append(list, plannedMount{fields[0], path.Clean(fields[1]), "/etc/fstab"})
		}
	}
	for _, name := range t.names(ctx, units.Dir) {
		if path.Ext(name) != ".mount" {
			continue
		}
		for _, point := range t.unitValues(ctx, []string{units.Dir + name}, "Where") {
			list = append(list, plannedMount{"", path.Clean(point), units.Dir + name})
		}
	}
	return list
}

func (t *inspector) isMounted(ctx context.Context, m plannedMount) bool {
	if t.mountOf(ctx, m.point).Point != m.point {
		return false
	}
	if !strings.HasPrefix(m.source, "/dev/") && !strings.Contains(m.source, "=") {
		return true
	}
	_, err := t.Host.Probe(ctx, "findmnt", "--source", m.source, "--mountpoint", m.point)
	_, isOther := errors.AsType[*host.ExitError](err)
	return !isOther
}

// examineHidden finds that all files below a mount point look lost, and that another file system was there when
// the check passed. New files would go to the wrong one.
func (t *inspector) examineHidden(ctx context.Context, files []File, damaged findings) *finding {
	if !slices.ContainsFunc(damaged, func(f *finding) bool { return f.Condition == nodeinfo.Missing }) {
		return nil
	}
	changed := machinestate.ChangedMounts(ctx, t.Host)
	for _, point := range slices.Sorted(maps.Keys(changed)) {
		lost := slices.DeleteFunc(slices.Clone(damaged), func(f *finding) bool { return !isBelow(f.Thing, point) })
		survives := func(f File) bool { return isBelow(f.Path, point) && t.exists(ctx, f.Path) && !f.Optional }
		if len(lost) == 0 || slices.ContainsFunc(files, survives) {
			continue
		}
		f := t.found(nodeinfo.KindDisk, "the file system of "+point, nodeinfo.NotMounted, "since the check passed, "+changed[point].String(),
			fmt.Sprintf("%d files are missing there. They may be intact on the former file system, so hactl writes none", len(lost)))
		for _, file := range lost {
			f.breaking(file.Breaks...)
		}
		return f.orElse("mount the former file system at "+point+" again; then reboot, and repair again").
			orRun("if the present one is right, remove that record", "rm "+machinestate.File)
	}
	return nil
}

// examineMount is for data that looks lost or damaged. It finds that the right file system is not there.
func (t *inspector) examineMount(ctx context.Context, reader, dir string) *finding {
	found := func(point, evidence string) *finding {
		point = textfile.Foreign(point)
		return t.found(nodeinfo.KindDisk, "the file system of "+point, nodeinfo.NotMounted, evidence,
			"the data of "+reader+" may be intact on it, so hactl rebuilds nothing").
			orLook("see the disks", "lsblk --fs").
			orElse("mount it at " + point + ", or a new disk in its place; then reboot, and repair again")
	}
	planned := t.plannedMounts(ctx)
	missing := slices.IndexFunc(planned, func(m plannedMount) bool {
		return m.point != "/" && isBelow(dir, m.point) && !t.isMounted(ctx, m)
	})
	if missing >= 0 {
		m := planned[missing]
		return found(m.point, m.file+" expects "+textfile.Foreign(cmp.Or(m.source, "one"))+" there").
			orElse("to do without it, remove it from " + m.file)
	}
	then, now := readRecord(ctx, t.Host, reader).Mount, t.mountOf(ctx, dir)
	if then == now || then.Point == "" || now.Point == "" || !isBelow(dir, then.Point) || then.Point == "/" && now.Point == "/" {
		return nil
	}
	return found(max(then.Point, now.Point), "another one was there when "+reader+" last worked").
		orRun("if the present one is right, remove that record", "rm "+recordFile(reader))
}
