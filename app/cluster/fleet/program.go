package fleet

import (
	"cmp"
	"context"
	"path"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/state"
	"github.com/hactl/hactl/internal/workflow"
)

const (
	programName = "hactl"
	// SendStage is the stage in which hosts get this version of hactl.
	SendStage = "send hactl"
	// workersGrace is how long a fleet that is in a hurry sends hactl to workers.
	workersGrace = 15 * time.Second
)

// upload says where a build of hactl is sent. It lies beside the installed program, because /tmp and /var may be mounted noexec.
func (b Binary) upload() upload {
	c := Cargo{Name: programName, SHA256: b.SHA256, Size: b.Size, Write: writerOf(b.Open), Compresses: true}
	return upload{c, state.ProgramsDir, path.Join(state.ProgramsDir, b.SHA256), 0o755}
}

// findProgram notes whether the host has this version of hactl, installed or kept from an earlier run.
func (h *Host) findProgram(ctx context.Context, installedSum string) error {
	if strings.HasPrefix(installedSum, h.binary.SHA256) {
		return h.checkVersion(ctx)
	}
	u := h.binary.upload()
	h.program = u.file
	has, err := h.find(ctx, u)
	if h.lacksProgram = !has.kept; err != nil || h.lacksProgram {
		if h.mayBePlain() && !IsSilence(err) { // the upload will fail as well, as on a read-only disk
			return nil
		}
		return err
	}
	return h.checkVersion(ctx)
}

// mayBePlain reports whether a host is of use without hactl.
func (h *Host) mayBePlain() bool { return h.fleet.options.Hurries && h.Role == spec.Worker }

// sendPrograms gives hactl to the hosts that lack it, the control planes first, and tells done the outcome for each.
func (f *Fleet) sendPrograms(ctx context.Context, hosts []*Host, done func(*Host, error)) {
	hosts = slices.DeleteFunc(slices.Clone(hosts), func(h *Host) bool { return !h.lacksProgram })
	if len(hosts) == 0 {
		return
	}
	slices.SortStableFunc(hosts, func(a, b *Host) int { return cmp.Compare(urgency(a), urgency(b)) })
	f.BeginStage(SendStage, len(hosts))
	var unlisted atomic.Int64
	unlisted.Store(int64(len(hosts)))
	sendAll := func(ctx context.Context, hosts []*Host) {
		eachOf(hosts, mostTransfers, func(h *Host) {
			f.traffic.expect(int(unlisted.Add(-1)))
			done(h, f.Track(h.Name, SendStage, func() error {
				if err := cmp.Or(context.Cause(ctx), h.send(ctx, h.binary.upload())); err != nil {
					return cmp.Or(context.Cause(ctx), err)
				}
				return h.checkVersion(ctx)
			}))
		})
	}
	firstWorker := slices.IndexFunc(hosts, func(h *Host) bool { return h.Role == spec.Worker })
	if !f.options.Hurries || firstWorker < 0 {
		sendAll(ctx, hosts)
		return
	}
	unlisted.Store(int64(firstWorker))
	sendAll(ctx, hosts[:firstWorker])
	unlisted.Store(int64(len(hosts) - firstWorker))
	f.traffic.told = true // they will not take long
	ctx, cancel := context.WithTimeoutCause(ctx, workersGrace, faults.CodeFailed.Fault(
		"it lacks this version of hactl, and a recovery does not wait for that upload", nil, "afterwards: hactl cluster repair"))
	defer cancel()
	sendAll(ctx, hosts[firstWorker:])
}

var versionLine = regexp.MustCompile(`^[\w.+()-]{1,64}\n$`)

// checkVersion asks a build that the user has named for its version, which its file does not tell.
func (h *Host) checkVersion(ctx context.Context) error {
	file := h.binary.Named
	if file == "" {
		return nil
	}
	out, err := h.Query(ctx, Call{Argv: []string{h.Program(), "--output=short", "version"}})
	own := h.Build.Version
	if err != nil || own == "" || !versionLine.Match(out) {
		return err
	}
	h.Build.Version = strings.TrimSpace(string(out))
	what := file + " is hactl " + h.Build.Version + ", but this is " + own
	if (nodeinfo.Build{Version: own}).Compare(h.Build) != 0 {
		return faults.CodeUsage.Fault(what, nil, "name the Linux build of "+own+": --node-binary FILE")
	}
	if h.Build.Version != own { // without tags, both may be of one commit
		h.fleet.Notify(Event{Kind: workflow.Warning, Host: h.Name, Reason: what})
	}
	return nil
}

// Program returns the path of this version of hactl.
func (h *Host) Program() string {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.program
}

// Installed reports whether the host has this version of hactl at InstallPath.
func (h *Host) Installed() bool { return h.Program() == nodeinfo.InstallPath }

// Install makes the uploaded copy of hactl the installed one.
func (h *Host) Install(ctx context.Context) error {
	// A link, unlike a rename, can be repeated after a lost connection.
	if _, err := h.Run(ctx, Call{Argv: []string{"ln", "-fT", h.Program(), nodeinfo.InstallPath}}); err != nil {
		return err
	}
	h.mu.Lock()
	h.program = nodeinfo.InstallPath
	h.mu.Unlock()
	// The upload stays until it expires, because a command that began earlier may still run it. This removes what
	// killed runs have left over a day ago, which only takes up room.
	_, _ = h.Run(ctx, Call{Argv: []string{"find", "/usr/local/bin/", "-maxdepth", "2", "-name", ".hactl-*", "-type", "f", "-mtime", "+0", "-delete"}})
	return nil
}
