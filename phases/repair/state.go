package repair

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/fnv"
	"io/fs"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/controlplane/roster"
	"github.com/hactl/hactl/internal/etcd/database"
	"github.com/hactl/hactl/internal/etcd/etcdmember"
	"github.com/hactl/hactl/internal/etcd/membership"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/machine/crashlog"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/port/cri"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/wait"
)

// EtcdDataDir returns the directory that this machine's member uses, or has used.
func (t *inspector) EtcdDataDir(ctx context.Context) string {
	return cmp.Or(t.etcdFlags(ctx)("data-dir"), t.Journal.EtcdDataDir, config.DefaultEtcdDir)
}

// etcdName is the unit or the component that runs this machine's member.
func (t *inspector) etcdName() string {
	if t.EtcdService {
		return etcdUnit
	}
	return roster.Etcd
}

// etcdFails reports whether this machine's member has exited with an error, and its last log lines.
func (t *inspector) etcdFails(ctx context.Context) (bool, []string) {
	if t.EtcdService {
		if status, _ := t.steadyStatus(ctx, etcdUnit); status.Failed {
			return true, crashlog.Journal(ctx, t.Host, etcdUnit)
		}
	} else if dead := t.crashed(ctx, roster.Etcd); dead != nil {
		return true, crashlog.LastWords(ctx, t.Runtime, *dead)
	}
	return false, nil
}

func (t *Task) examineEtcdData(ctx context.Context, causes findings) *finding {
	if !t.Member || slices.ContainsFunc(causes, func(f *finding) bool { return f.Kind == nodeinfo.KindDisk }) {
		return nil
	}
	dir, flags := t.EtcdDataDir(ctx), t.etcdFlags(ctx)
	v := verdict{nodeinfo.Interrupted, "the replacement of the member has not ended"}
	if !t.exists(ctx, etcdmember.Pod().BeforeReplacement, etcdmember.Unit().BeforeReplacement) {
		if flags("name") == "" { // without its manifest, it is not known where the data is
			return nil
		}
		v = t.judgeEtcdData(ctx, dir, flags)
	}
	if v.condition == "" {
		return nil
	}
	misplaced := cmp.Or(t.examineDataDir(ctx, dir), t.examineMount(ctx, t.etcdName(), dir), t.examineMount(ctx, t.etcdName(), flags.LogDir(dir)))
	if misplaced != nil {
		return misplaced.breaking(t.etcdName(), roster.APIServer, controllerManager, scheduler)
	}
	f := t.found(nodeinfo.KindEtcdData, "the data of its etcd member in "+dir, v.condition, v.why)
	if _, lines := t.etcdFails(ctx); len(lines) > 0 {
		f.Evidence = append(f.Evidence, quote(lines)...)
	}
	f.breaking(t.etcdName(), roster.APIServer, controllerManager, scheduler)
	// A new member needs its certificates, and a kubelet that starts it.
	if causes.explain(t.etcdName()) || causes.explain(nodeinfo.AnyPod) {
		return f.with(nodeinfo.Rebuild, nil)
	}
	return f.with(nodeinfo.Rebuild, t.replaceMember)
}

// examineDataDir is for data that looks lost. It finds that etcd is only told to look elsewhere. The data
// in the former place may be from before a deliberate move, so only the user can choose.
func (t *inspector) examineDataDir(ctx context.Context, dir string) *finding {
	changes := t.changesOf(ctx, t.etcdName())
	var places []string
	for _, text := range readRecord(ctx, t.Host, t.etcdName()).Files {
		places = append(places, dataDirIn(text))
	}
	if places == nil {
		places = []string{t.Journal.EtcdDataDir, config.DefaultEtcdDir}
	}
	for _, former := range places {
		if former == "" || former == dir || len(t.names(ctx, nodefiles.WAL(former))) == 0 {
			continue
		}
		evidence := append(evidenceOf(changes, ""), "it finds no usable data in "+textfile.Foreign(dir)+", but "+former+" has some")
		return t.found(nodeinfo.KindFile, "the data directory of etcd", nodeinfo.Changed, evidence...).orElse(
			"if the data in "+former+" is the latest, name that directory again in etcd's manifest or unit",
			"otherwise, rename that directory, and repair again")
	}
	return nil
}

// againstData matches what etcd 3.5 to 3.7 log when they refuse their data, for which they have no exit code.
var againstData = regexp.MustCompile(`.{0,60}(is out of range \[lastIndex|permanently removed from the cluster|` +
	`failed to recover v3 backend|failed to find database snapshot file|found data inconsistency|snapshot not found|crc mismatch).{0,80}`)

// etcdLog returns enough of a failing member's log to reach beyond the stack of a panic.
func (t *inspector) etcdLog(ctx context.Context) string {
	if t.EtcdService {
		text, _ := t.Host.Probe(ctx, "journalctl", "-u", etcdUnit, "-n", "100", "--since", "-30s", "-o", "cat", "--no-pager")
		return string(text)
	}
	dead := t.crashed(ctx, roster.Etcd)
	if dead == nil {
		return ""
	}
	lines, _ := t.Runtime.Logs(ctx, *dead, 100)
	return strings.Join(lines, "\n")
}

func (t *Task) judgeEtcdData(ctx context.Context, dir string, flags membership.Flags) verdict {
	logDir, db := flags.LogDir(dir), path.Join(dir, "member/snap/db")
	_, log, err := membership.ReadOwner(ctx, t.Host, logDir)
	switch {
	case errors.Is(err, etcd.ErrNoLog):
		return corrupt(log + " is not a log of etcd")
	case err != nil:
		return verdict{}
	case log == "":
		return verdict{nodeinfo.Missing, logDir + " has no log"}
	}
	if v := t.judgeDatabase(ctx, db); v.condition != "" {
		return v
	}
	if fails, _ := t.etcdFails(ctx); fails {
		if err := t.VerifyDatabase(ctx, db); errors.Is(err, database.ErrDamaged) {
			return corrupt(db + ": " + textfile.Foreign(err.Error()))
		}
		if err := t.VerifyLog(logDir); err != nil && !errors.Is(err, fs.ErrPermission) && !errors.Is(err, fs.ErrNotExist) {
			return corrupt(logDir + ": " + textfile.Foreign(err.Error()))
		}
		refusal := againstData.FindString(t.etcdLog(ctx))
		if refusal != "" {
			return corrupt("etcd refuses it: " + textfile.Foreign(refusal))
		}
	}
	// Only a founder starts without the data of others.
	if flags.Initial().State != etcd.StateExisting && t.Role == nodeinfo.ControlPlane && t.EmptyCluster(ctx) {
		return verdict{nodeinfo.Empty, "etcd has started without its data, and has founded a new cluster"}
	}
	return verdict{}
}

func (t *Task) replaceMember(ctx context.Context) error {
	_ = t.releaseKubelet(ctx) // without that, the new member only starts later
	err := t.ReplaceMember(ctx)
	if fault, is := errors.AsType[*faults.Fault](err); is && fault.Code() == faults.CodeUsage {
		return err // it lacks an input, which says nothing about the other members
	}
	if err != nil {
		advice := new(finding).orElse("if the other members can be brought back, do that, and repair again").
			orAct(faults.Action{Text: "otherwise", Command: "hactl cluster recover", Place: faults.Operator}).
			orElse("or, without the cluster's file, see: hactl help recovery.md")
		return &faults.Fault{What: "the member was not replaced", Why: err, Fixes: advice.Fix}
	}
	return nil
}

// judgeDatabase reads the headers of a bbolt file, which is safe while a program uses it
// (go.etcd.io/bbolt v1.4, internal/common/meta.go).
func (t *inspector) judgeDatabase(ctx context.Context, file string) verdict {
	const largestPage, pageHeader, checked, slack = 64 << 10, 16, 56, 16
	head, err := t.Host.ReadHead(ctx, file, largestPage+pageHeader+checked+8)
	if errors.Is(err, fs.ErrNotExist) {
		return verdict{nodeinfo.Missing, file + " does not exist"}
	}
	info, unknown := t.Host.Stat(ctx, file) // after the header, because the file only grows
	if err != nil || unknown != nil {
		return verdict{}
	}
	if len(head) == 0 {
		return verdict{nodeinfo.Empty, file + " has no bytes"}
	}
	for _, page := range []int{0, 4 << 10, 16 << 10, largestPage} { // either of the first two pages will do
		if len(head) < page+pageHeader+checked+8 {
			break
		}
		meta, sum := head[page+pageHeader:], fnv.New64a()
		sum.Write(meta[:checked])
		if binary.NativeEndian.Uint64(meta[checked:]) != sum.Sum64() {
			continue
		}
		pageSize, pages := int64(binary.NativeEndian.Uint32(meta[8:])), int64(binary.NativeEndian.Uint64(meta[40:]))
		if info.Size < (pages-slack)*pageSize || info.Size < 4*pageSize {
			return cutOff(fmt.Sprintf("%s has %d of %d bytes", file, info.Size, pages*pageSize))
		}
		return verdict{}
	}
	return corrupt(file + " has no valid header")
}

const (
	containerdConfig = "/etc/containerd/config.toml"
	containerdState  = "/run/containerd"
	// taskDir has a directory for each container that runs, and runcRoot runc's own state of it.
	taskDir  = containerdState + "/io.containerd.runtime.v2.task/k8s.io"
	runcRoot = containerdState + "/runc/k8s.io"
)

var rootSetting = regexp.MustCompile(`(?m)^root *= *["'](/[^"']+)["']`)

func (t *inspector) containerdRoot(ctx context.Context) string {
	if match := rootSetting.FindStringSubmatch(t.text(ctx, containerdConfig)); match != nil {
		return match[1]
	}
	return "/var/lib/containerd"
}

// rebuildingMark exists while the state of containerd is being moved aside.
func (t *inspector) rebuildingMark(ctx context.Context) string {
	return path.Join(t.containerdRoot(ctx), ".hactl-rebuilding")
}

func (t *Task) examineRuntimeData(ctx context.Context) *finding {
	if !t.RunsPods() || t.runtimeUnit() != ContainerdUnit {
		return nil
	}
	root := t.containerdRoot(ctx)
	v := t.judgeRuntimeData(ctx, root)
	if v.condition == "" {
		return nil
	}
	unmounted := t.examineMount(ctx, ContainerdUnit, root)
	if unmounted != nil {
		return unmounted.breaking(t.dependents(ContainerdUnit)...)
	}
	f := t.found(nodeinfo.KindRuntimeData, "the database of containerd in "+root, v.condition, v.why)
	f.Evidence = append(f.Evidence, "rebuilding it restarts all pods of this host, and pulls their images again")
	return f.breaking(t.dependents(ContainerdUnit)...).with(nodeinfo.Rebuild, t.rebuildRuntime)
}

func (t *Task) judgeRuntimeData(ctx context.Context, root string) verdict {
	if t.exists(ctx, t.rebuildingMark(ctx)) {
		return verdict{nodeinfo.Interrupted, "an earlier repair has begun to move it aside"}
	}
	status, err := t.Host.Services().Status(ctx, ContainerdUnit)
	if err != nil {
		return verdict{}
	}
	fails := status.Failed || t.runtimeProblem(ctx, ContainerdUnit, status.Active, status.Started) != nil
	for _, name := range []string{"io.containerd.metadata.v1.bolt/meta.db", "io.containerd.snapshotter.v1.overlayfs/metadata.db"} {
		file := path.Join(root, name)
		v := t.judgeDatabase(ctx, file)
		lost := v.condition == nodeinfo.Missing || v.condition == nodeinfo.Empty
		if lost && len(t.names(ctx, path.Join(root, "io.containerd.snapshotter.v1.overlayfs/snapshots"))) == 0 {
			continue // it has had nothing to record, or uses another snapshotter
		}
		if v.condition != "" {
			return v
		}
		if !fails {
			continue
		}
		if err := t.VerifyDatabase(ctx, file); errors.Is(err, database.ErrDamaged) {
			return corrupt(file + " has broken pages")
		}
	}
	// With other settings, it may only be looking in another directory.
	if status.Active && t.hasForgottenContainers(ctx) && len(t.changesOf(ctx, ContainerdUnit)) == 0 {
		return verdict{nodeinfo.Empty, "containerd knows none of the containers that ran before it started"}
	}
	return verdict{}
}

// hasForgottenContainers reports whether containerd has started with a new database beside running containers.
func (t *inspector) hasForgottenContainers(ctx context.Context) bool {
	status, _ := t.Host.Services().Status(ctx, ContainerdUnit)
	var earlier []string
	for _, id := range t.names(ctx, taskDir) {
		pid := path.Join(taskDir, id, "init.pid")
		info, err := t.Host.Stat(ctx, pid)
		if err == nil && info.Changed.Before(status.Started) && t.exists(ctx, path.Join("/proc", t.text(ctx, pid), "stat")) {
			earlier = append(earlier, id)
		}
	}
	if len(earlier) < 2 { // a pod has at least two
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, wait.Prompt)
	defer cancel()
	pods, err := t.Runtime.Sandboxes(ctx)
	return err == nil && !slices.ContainsFunc(pods, func(p cri.Sandbox) bool { return p.CreatedAt.Before(status.Started) })
}

// rebuildRuntime ends all containers, which containerd can no longer do, and gives it empty
// directories. The next examinations start the services.
func (t *Task) rebuildRuntime(ctx context.Context) error {
	mark := t.rebuildingMark(ctx)
	if !t.exists(ctx, mark) {
		if err := t.MayStop(ctx); err != nil {
			return err
		}
	}
	services := t.Host.Services()
	err := errors.Join(t.Host.WriteFile(ctx, mark, []byte("\n"), 0o600), services.Stop(ctx, config.KubeletUnit), services.Stop(ctx, ContainerdUnit))
	if err != nil {
		return err
	}
	if err := t.endContainers(ctx); err != nil {
		return err
	}
	// Both may be mount points, so their entries move.
	for _, dir := range []string{containerdState, t.containerdRoot(ctx)} {
		kept := path.Join(dir, t.suffix())
		if err := t.Host.Mkdir(ctx, kept, 0o700); err != nil {
			return err
		}
		for _, name := range t.names(ctx, dir) {
			if !strings.HasPrefix(name, "io.containerd.") && name != "runc" {
				continue
			}
			if err := t.Host.Rename(ctx, path.Join(dir, name), path.Join(kept, name)); err != nil {
				return err
			}
		}
	}
	t.noteKept(path.Join(t.containerdRoot(ctx), t.suffix()))
	if err := t.releaseLeases(ctx, t.leases(ctx)); err != nil {
		return err
	}
	return t.Host.Remove(ctx, mark)
}

// endContainers kills the containers and their shims, and releases their mounts and networks.
func (t *Task) endContainers(ctx context.Context) error {
	for _, id := range t.names(ctx, runcRoot) {
		if _, err := t.Host.Exec(ctx, "runc", "--root", runcRoot, "delete", "--force", id); err != nil && t.exists(ctx, path.Join(runcRoot, id)) {
			return fmt.Errorf("end the container %s: %w", id, err)
		}
	}
	_, _ = t.Host.Exec(ctx, "systemctl", "kill", "--signal=KILL", ContainerdUnit) // fails if no shim is left
	for _, dir := range []string{containerdState, t.containerdRoot(ctx), "/run/netns"} {
		points, err := t.Host.MountPoints(ctx, dir)
		if err != nil {
			return err
		}
		for _, point := range slices.Backward(points) {
			if point == dir || dir == "/run/netns" && !strings.HasPrefix(path.Base(point), "cni-") {
				continue
			}
			if err := t.Host.Unmount(ctx, point, host.UnmountDetach); err != nil {
				return err
			}
		}
	}
	return nil
}
