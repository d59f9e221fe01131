package node

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"runtime"
	"strconv"
	"strings"
	"time"

	"sigs.k8s.io/yaml"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/repair"
	"github.com/hactl/hactl/config/ranges"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/etcd/membership"
	"github.com/hactl/hactl/internal/machine/firewall"
	"github.com/hactl/hactl/internal/node/cnifiles"
	"github.com/hactl/hactl/internal/node/registries"
	"github.com/hactl/hactl/internal/node/requirements"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/report"
	"github.com/hactl/hactl/internal/state"
	"github.com/hactl/hactl/phases/certs/autorenew"
	"github.com/hactl/hactl/phases/etcd/autosnapshot"
	"github.com/hactl/hactl/phases/etcd/snapshot"
	"github.com/hactl/hactl/phases/node/maintenance"
)

// probeLimit is how long a program may take to state a fact.
const probeLimit = 10 * time.Second

// FactsInput is what Facts needs from its caller.
type FactsInput struct {
	// Files are absolute paths whose sums are wanted.
	Files []string
	// EtcdLog asks for the end of etcd's log, which means reading it, and for the members of its cluster.
	EtcdLog bool
	// EtcdData asks how far the data of a member without a quorum reaches, which means copying it.
	EtcdData bool
	// Software asks for the versions of containerd, runc and the CNI plugins, which means running them.
	Software bool
	// Room is a directory of which the space for snapshots is wanted, or "".
	Room string
	// Diagnose asks for the damage of that scope, "" for none.
	Diagnose nodeinfo.Scope
	// IgnorePreflight are the checks that this machine's settings ignore.
	IgnorePreflight []string
}

// FactsResult is the result of Facts.
type FactsResult nodeinfo.Facts

// Text writes the facts as YAML.
func (r *FactsResult) Text(w io.Writer) error {
	data, err := yaml.Marshal(r)
	if err == nil {
		_, err = report.Unwrapped(w).Write(data)
	}
	return err
}

// Facts describes this machine without its lock, and uses the network only for Diagnose and EtcdLog. What cannot be read is
// listed in the result; the only error is the end of ctx.
func Facts(ctx context.Context, a *app.App, in FactsInput) (*FactsResult, error) {
	m := app.NewMachine(a.Ports, false)
	defer m.Close()
	s := inspect(ctx, m)
	s.readSystem(ctx)
	s.readBootTime(ctx)
	s.readRebootRequired(ctx)
	s.Busy = m.LockHolder(ctx)
	s.Held = isHeld(ctx, m, holdFile)
	s.readKubeletVersions(ctx)
	s.readKubeletExpiry(ctx)
	s.readEtcdVersion(ctx)
	s.readEtcdClients(ctx)
	s.readStalledPeers(ctx)
	s.readEtcdTuning(ctx)
	s.readHistory(ctx)
	s.readAdmin(ctx)
	s.readInstalled(ctx)
	s.readKubeVIP(ctx)
	s.readLeaving(ctx)
	if in.Room != "" {
		s.Room = snapshot.Room(ctx, m.Host, in.Room)
		s.KeylessRoom = snapshot.KeylessRoom(ctx, m.Host)
	}
	if s.Role == nodeinfo.None {
		s.Resources = requirements.Measure(ctx, m.Host)
	}
	s.Resources.Ignored = in.IgnorePreflight
	if in.EtcdLog {
		s.readLogEnd()
		s.readMembership(ctx)
	}
	if in.EtcdData {
		s.readExtent(ctx)
	}
	if in.Software {
		s.Software = s.preparation(ctx).Survey(ctx)
	}
	s.Snapshots, s.Renewal = autosnapshot.Flags(ctx, m.Host), autorenew.Flags(ctx, m.Host)
	s.Defaults = m.Defaults(ctx, s.certDir)
	s.Disks = m.Disks(ctx, s.certDir)
	for _, file := range in.Files {
		s.ok(s.sum(ctx, file))
	}
	s.findReaders(ctx, in.Files)
	if p := s.pending.Of(state.Move); p != nil && p.Unreadable == "" {
		moves, _ := m.Host.ReadFile(ctx, p.Mark) // it has just been read
		s.ok(json.Unmarshal(moves, &s.Moves))
	}
	if in.Diagnose != "" && s.Busy == "" {
		repair.Examine(ctx, a, in.Diagnose, &s.Facts)
		s.readFailingServices(ctx)
		s.IgnoredRegistries = registries.Ignored(ctx, m.Host, m.Programs)
	}
	return (*FactsResult)(&s.Facts), context.Cause(ctx)
}

// survey is the facts of a machine, and what other use cases need beside them.
type survey struct {
	nodeinfo.Facts
	m *app.Machine

	member    membership.Flags // nil without etcd
	owner     *etcd.Owner      // of its data, nil without any
	unit      string           // that runs the node or etcd
	balancers []string         // units
	pending   state.List
	certDir   string
	logDir    string // of etcd
}

// inspect finds out what the machine is. It runs no program.
func inspect(ctx context.Context, m *app.Machine) *survey {
	s := &survey{m: m, Facts: nodeinfo.Facts{Arch: runtime.GOARCH, Role: nodeinfo.None, Files: map[string]string{}, Modes: map[string]string{}}}
	var err error
	s.Hostname, err = m.Hostname()
	s.ok(err)
	s.BootID = s.text(ctx, "/proc/sys/kernel/random/boot_id")
	s.readCluster(ctx)
	s.readBalancer(ctx)
	return s
}

// readPending reads the unfinished operations. A mark that cannot be read is no problem that stops a command.
func (s *survey) readPending(ctx context.Context, certDir string) {
	s.pending = state.Unfinished(ctx, s.m.Host, certDir)
	for _, p := range s.pending {
		s.Pending = append(s.Pending, p.Fact())
	}
	has := func(op state.Op) bool { return s.pending.Of(op) != nil }
	s.OnTrial, s.Etcd.Recovering, s.ResumePending = has(state.ManifestSwap), has(state.Recovery), has(state.Maintenance)
	if s.ResumePending {
		note, _ := maintenance.ReadNote(ctx, s.m.Host) // Pending says why not
		s.Rebooted = note.BootID != s.BootID
		s.StoppedByRecovery = note.MayBeOfRecovery()
	}
}

// ok reports whether err is nil. It notes any error but that of a missing file.
func (s *survey) ok(err error) bool {
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		s.Problems = append(s.Problems, textfile.Foreign(err.Error()))
	}
	return err == nil
}

func (s *survey) text(ctx context.Context, file string) string {
	data, err := s.m.Host.ReadFile(ctx, file)
	s.ok(err)
	return strings.TrimSpace(string(data))
}

func (s *survey) probe(ctx context.Context, argv ...string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, probeLimit)
	defer cancel()
	out, err := s.m.Host.Probe(ctx, argv...)
	return strings.TrimSpace(string(out)), err
}

func (s *survey) readSystem(ctx context.Context) {
	s.MachineID = s.text(ctx, "/etc/machine-id")
	for line := range strings.Lines(s.text(ctx, "/etc/os-release")) {
		if name, found := strings.CutPrefix(line, "PRETTY_NAME="); found {
			s.OS = strings.Trim(name, "\"'\r\n")
		}
	}
	prefixes, err := s.m.Addresses()
	s.ok(err)
	for _, p := range prefixes {
		if p.Addr().IsGlobalUnicast() {
			s.Addresses = append(s.Addresses, p.Addr().Unmap().String())
			s.Networks = append(s.Networks, p.String())
		}
	}
	if s.Role == nodeinfo.None {
		s.Routes = ranges.Read(ctx, s.m.Host, prefixes)
	}
	s.CNIFiles = cnifiles.List(ctx, s.m.Host)
	s.Guard = s.m.Guard(ctx)
	s.Firewall = string(firewall.Active(ctx, s.m.Host))
}

// readBootTime takes the start of process 1, because a container has the uptime of its host.
func (s *survey) readBootTime(ctx context.Context) {
	const startField, tick = 19, 10 * time.Millisecond // after the name; proc_pid_stat(5)
	seconds, _, _ := strings.Cut(s.text(ctx, "/proc/uptime"), " ")
	s.Time = s.m.Now().UTC()
	up, err := time.ParseDuration(seconds + "s")
	if err != nil {
		return
	}
	stat := s.text(ctx, "/proc/1/stat")
	if fields := strings.Fields(stat[strings.LastIndex(stat, ")")+1:]); len(fields) > startField {
		ticks, _ := strconv.ParseInt(fields[startField], 10, 64)
		if start := time.Duration(ticks) * tick; start <= up {
			up -= start
		}
	}
	s.BootTime = s.Time.Add(-up)
}

func (s *survey) sum(ctx context.Context, file string) error {
	info, err := s.m.Host.Stat(ctx, file)
	if err != nil {
		return err
	}
	if !info.Mode.IsRegular() {
		return errors.New(file + " is not a regular file")
	}
	f, err := s.m.Host.Open(ctx, file)
	if err != nil {
		return err
	}
	defer f.Close()
	hash := sha256.New()
	if _, err := io.Copy(hash, f); err != nil {
		return err
	}
	s.Files[file], s.Modes[file] = hex.EncodeToString(hash.Sum(nil)), fmt.Sprintf("%04o", info.Mode.Perm())
	return nil
}
