package repair

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/controlplane/roster"
	"github.com/hactl/hactl/internal/machine/disk"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/port/wait"
	"github.com/hactl/hactl/internal/report"
)

// leastFree is the space below which a file system counts as full, in bytes.
const leastFree = 16 << 20

// volume is the file system of a directory.
type volume struct {
	dir, mount string
	free, size int64
	// noInodes says that it has no room for another file.
	noInodes bool
}

// volumes asks for the file systems of those directories that exist.
func (t *inspector) volumes(ctx context.Context, dirs []string) (list []volume) {
	dirs = slices.DeleteFunc(dirs, func(dir string) bool { return !t.exists(ctx, dir) })
	ctx, cancel := context.WithTimeout(ctx, wait.Prompt)
	defer cancel()
	out, err := t.Host.Probe(ctx, append([]string{"stat", "-f", "-c", "%f %b %S %d %c"}, dirs...)...)
	lines := strings.Split(strings.TrimSpace(string(out)), "\n")
	if err != nil || len(lines) != len(dirs) {
		return nil
	}
	for i, line := range lines {
		var free, blocks, blockSize, freeInodes, inodes int64
		if _, err := fmt.Sscan(line, &free, &blocks, &blockSize, &freeInodes, &inodes); err == nil && blocks > 0 {
			list = append(list, volume{dir: dirs[i], free: free * blockSize, size: blocks * blockSize, noInodes: inodes > 0 && freeInodes == 0})
		}
	}
	return list
}

func (t *inspector) examineDisks(ctx context.Context) (list findings) {
	users := map[string][]string{}
	var dirs []string
	add := func(dir string, breaks ...string) { dirs, users[dir] = append(dirs, dir), breaks }
	etcdDir := t.EtcdDataDir(ctx)
	if t.Member {
		add(etcdDir, t.etcdName(), roster.APIServer)
	}
	if t.Kine {
		add(nodefiles.SQLiteDir, nodefiles.KineUnit, roster.APIServer)
	}
	if t.RunsPods() {
		add(t.containerdRoot(ctx), ContainerdUnit, nodeinfo.AnyPod)
		add(t.Kubelet.RootDir, config.KubeletUnit, nodeinfo.AnyPod)
		add(config.KubernetesDir)
	}
	byMount := map[string]*finding{}
	for _, v := range t.volumes(ctx, dirs) {
		full := v.free < leastFree || v.noInodes
		var log []string
		if t.Member && v.dir == etcdDir && v.free < disk.EtcdLog { // etcd gives its spare log back when it exits
			fails, lines := t.etcdFails(ctx)
			full, log = full || fails, lines
		}
		if !full {
			continue
		}
		out, _ := t.Host.Probe(ctx, "stat", "-L", "-c", "%m", v.dir)
		v.mount = cmp.Or(strings.TrimSpace(string(out)), v.dir)
		if byMount[v.mount] == nil {
			byMount[v.mount] = t.fullDisk(ctx, v, log)
			list.add(byMount[v.mount])
		}
		byMount[v.mount].breaking(users[v.dir]...)
	}
	return list
}

func (t *inspector) fullDisk(ctx context.Context, v volume, log []string) *finding {
	f := t.found(nodeinfo.KindDisk, "the disk of "+v.dir, nodeinfo.Full,
		fmt.Sprintf("%s has %s of free space, of %s", v.mount, report.Size(v.free), report.Size(v.size)))
	if v.noInodes {
		f.Evidence = append(f.Evidence, "it has no free inodes; find the directories with the most files: du -x --inodes "+v.mount)
	}
	f.Evidence = slices.Concat(f.Evidence, t.largestFiles(ctx, v.mount), quote(log))
	return f.orLook("see what uses the space", "du -xh "+v.mount+" | sort -h | tail").
		orElse("delete or move what is not needed, but nothing in etcd's directory member; then repair again")
}

// largestFiles names those that a short search finds.
func (t *inspector) largestFiles(ctx context.Context, mount string) (evidence []string) {
	const most = 3
	type entry struct {
		size int64
		path string
	}
	// The exit code of timeout would lose what find has printed by then.
	const script = `timeout 1 find "$0" -xdev -type f -size +8M -printf '%s %p\n' || true`
	out, _ := t.Host.Probe(ctx, "sh", "-c", script, mount)
	var files []entry
	for line := range strings.Lines(string(out)) {
		var e entry
		if _, err := fmt.Sscan(line, &e.size); err == nil {
			_, e.path, _ = strings.Cut(line, " ")
			files = append(files, e)
		}
	}
	slices.SortStableFunc(files, func(a, b entry) int { return cmp.Compare(b.size, a.size) })
	for _, e := range files[:min(len(files), most)] {
		evidence = append(evidence, fmt.Sprintf("%s takes %s", textfile.Foreign(e.path), report.Size(e.size)))
	}
	return evidence
}
