package repair

import (
	"context"
	"encoding/json"
	"path"
	"slices"
	"strings"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/controlplane/roster"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/machine/replace"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/state"
	"github.com/hactl/hactl/templates/staticpod"
)

// pending returns the operations that have not ended on this machine.
func (t *Task) pending(ctx context.Context) state.List {
	return state.Unfinished(ctx, t.Host, t.CertDir)
}

// unlessUnfinished puts an unfinished operation in the place of what it has left half done. All other damage stays.
func (t *Task) unlessUnfinished(ctx context.Context, list findings, pending state.List) (rest findings) {
	commands := map[state.Op]*finding{}
	for _, f := range list {
		if f.isMark && slices.ContainsFunc(pending, func(p state.Pending) bool { return t.needsCopy(ctx, p, f) }) {
			continue
		}
		i := slices.IndexFunc(pending, func(p state.Pending) bool { return t.explains(p, f) })
		if i < 0 {
			rest.add(f)
			continue
		}
		if f.Doubtful {
			continue
		}
		p := pending[i]
		if commands[p.Op] == nil {
			commands[p.Op] = t.interrupted(p)
			rest.add(commands[p.Op])
		}
		command := commands[p.Op].breaking(f.Breaks...)
		command.Evidence = append(command.Evidence, strings.TrimPrefix(f.What(), t.Name+": "))
	}
	return rest
}

// interrupted returns the finding of an operation that only its own command can end.
func (t *Task) interrupted(p state.Pending) *finding {
	f := t.found(nodeinfo.KindCommand, p.Title, nodeinfo.Interrupted)
	if p.Op == state.Creation && t.Journal.Use != "" {
		f.Thing = "hactl " + t.Journal.Use
	}
	f.Fix = faults.Offer(p.Action())
	return f
}

// explains reports whether an operation may itself have caused what looks like damage.
func (t *inspector) explains(p state.Pending, f *finding) bool {
	ofMachine := slices.Contains([]nodeinfo.DamageKind{nodeinfo.KindDisk, nodeinfo.KindKernel, nodeinfo.KindRuntimeData}, f.Kind) ||
		f.Thing == t.runtimeUnit() || strings.HasPrefix(f.Thing, "/etc/containerd/")
	// hactl replaces a file in one step, so it leaves none like this.
	isTorn := f.Kind == nodeinfo.KindFile && slices.Contains([]nodeinfo.Condition{nodeinfo.Empty, nodeinfo.CutOff, nodeinfo.WrongMode}, f.Condition)
	switch {
	case f.isMark:
		return false
	case p.Touch(state.WholeNode):
		return !ofMachine
	case p.Stopped && f.Kind == nodeinfo.KindService:
		return isStoppedForMaintenance(f.Thing)
	case p.Stopped:
		return !ofMachine && f.Kind != nodeinfo.KindFile
	case f.Kind == nodeinfo.KindEtcdData:
		return p.Touch(state.EtcdData)
	case p.Op == state.CARotation: // prescribe says more
		return false
	}
	return p.Touch(f.Thing) && !isTorn && f.Condition != nodeinfo.Outdated
}

// isStoppedForMaintenance reports whether hactl node stop or reboot may have stopped a unit or a static pod.
func isStoppedForMaintenance(reader string) bool {
	return reader == config.KubeletUnit || reader == etcdUnit || balancerFileOf(reader) != "" || slices.Contains(nodefiles.StaticPods(), reader)
}

// stopper returns the operation that keeps a unit or a static pod stopped, or nil.
func (t *Task) stopper(ctx context.Context, reader string) *state.Pending {
	if !isStoppedForMaintenance(reader) {
		return nil
	}
	if p := t.pending(ctx).Of(state.Maintenance); p != nil && p.Stopped {
		return p
	}
	return nil
}

// isBeingRotated reports whether another host may have another version of a shared file.
func (t *Task) isBeingRotated(ctx context.Context, file string) bool {
	p := t.pending(ctx).Of(state.CARotation, state.KeySwitch)
	return p != nil && p.Touch(file) && !t.exists(ctx, nodeinfo.IncomingDir+file)
}

// inTheWayOfAMove returns the damage that would make hactl node set-address fail: marks and credentials that it
// cannot read. Anything else may only follow from the lost address.
func (t *Task) inTheWayOfAMove(ctx context.Context) findings {
	pending := t.pending(ctx)
	credentials := slices.DeleteFunc(t.Inventory(ctx), func(f File) bool { return f.Remedy != nodeinfo.Issue || f.Form == KubeletCertificate })
	return t.unlessUnfinished(ctx, append(t.examineMarks(pending), t.examineFiles(ctx, credentials)...), pending)
}

// examineMarks returns the marks that cannot be read, and those that only a repair ends.
func (t *Task) examineMarks(pending state.List) (list findings) {
	for _, p := range pending {
		var f *finding
		switch {
		case p.Unreadable != "":
			f = t.found(nodeinfo.KindFile, p.Mark, nodeinfo.Corrupt, p.What())
		case p.Op == state.Repair, p.Copy != nil && p.Finish == state.Repair.Rule().Finish:
			f = t.found(nodeinfo.KindCommand, replacementOf(p), nodeinfo.Interrupted)
		default:
			continue
		}
		if f.isMark = true; p.Finish == state.Repair.Rule().Finish {
			f.with(nodeinfo.Settle, func(ctx context.Context) error { return t.settleMark(ctx, p) })
		}
		list.add(f.orAct(p.Action()))
	}
	return list
}

func replacementOf(p state.Pending) string {
	if p.Copy == nil {
		return "the replacement of a file"
	}
	return "the replacement of " + textfile.Foreign(p.Copy.File)
}

// needsCopy reports whether the finding of a mark must wait, because its copy is a remedy for a component that fails.
func (t *inspector) needsCopy(ctx context.Context, p state.Pending, mark *finding) bool {
	isRemedy := p.Op == state.ManifestSwap && mark.Thing == replacementOf(p) && mayTryManifest(ctx, t.Host, p.Copy)
	return isRemedy && t.doesItsJob(ctx, componentOf(p.Copy)) != nil
}

// settleMark keeps a content that works, and puts the copy back otherwise. It deletes no mark that it cannot use.
func (t *Task) settleMark(ctx context.Context, p state.Pending) error {
	kept := p.Copy
	if p.Mark == state.TrialFile && p.Unreadable == "" {
		kept = t.readReleasedTrial(ctx)
	}
	fails := func(reader string) bool { return t.doesItsJob(ctx, reader) != nil }
	if replace.Usable(kept) && slices.ContainsFunc(kept.Readers, fails) {
		if err := t.put(ctx, candidateOf(kept, kept.Readers[0])); err != nil {
			return err
		}
		if isService(kept.Readers[0]) {
			_ = t.restartService(ctx, kept.Readers[0]) // the next examination has its state
		}
	}
	if err := t.moveAside(ctx, p.Mark); err != nil {
		return err
	}
	return t.moveAside(ctx, state.RecordFile(p.Mark))
}

// readReleasedTrial returns the copy that the mark of an earlier release names, nil if that is gone.
func (t *inspector) readReleasedTrial(ctx context.Context) *state.Copy {
	// Kept is "" if there was no file. SHA256 is the digest of the content on trial.
	var m struct{ File, Reader, Failing, Kept, SHA256 string }
	err := json.Unmarshal([]byte(t.text(ctx, state.TrialFile)), &m)
	if err != nil || m.Kept != "" && t.text(ctx, m.Kept) == "" {
		return nil
	}
	mark, _ := t.Host.Stat(ctx, state.TrialFile) // it has just been read
	return &state.Copy{
		Time:   mark.Changed,
		Record: state.Record{File: m.File, Readers: []string{m.Reader, m.Failing}},
		Data:   []byte(t.text(ctx, m.Kept)), Edited: state.Digest([]byte(t.text(ctx, m.File))) != m.SHA256,
	}
}

// candidateOf returns a copy as a content for its file, with one of its readers first.
func candidateOf(c *state.Copy, reader string) candidate {
	f := File{Path: c.File, Mode: 0o600, Readers: []string{reader}}
	if c.File == manifest(reader) {
		f.Form = Manifest
	}
	for _, other := range c.Readers {
		if other != reader && f.Form != Manifest {
			f.Readers = append(f.Readers, other)
		}
	}
	return candidate{f, string(c.Data)}
}

// copies returns the previous contents of the files whose replacement was interrupted.
func (t *Task) copies(ctx context.Context) (list []*state.Copy) {
	for _, p := range t.pending(ctx) {
		switch {
		case !replace.Usable(p.Copy) && !replace.OnlyOld(p.Copy):
			continue
		case p.Op == state.KubeletChange:
			p.Copy.Readers = []string{config.KubeletUnit}
		case p.Op == state.ManifestSwap && mayTryManifest(ctx, t.Host, p.Copy):
			p.Copy.Readers = []string{componentOf(p.Copy)}
		case p.Op != state.Reload:
			continue
		}
		list = append(list, p.Copy)
	}
	return list
}

func componentOf(manifest *state.Copy) string {
	return strings.TrimSuffix(path.Base(manifest.File), ".yaml")
}

// mayTryManifest reports whether a repair may try the copy of a component's manifest. Until that expires, it is left to
// its own command, which knows the order of the components. Another version might not understand the cluster's data.
func mayTryManifest(ctx context.Context, files host.Files, c *state.Copy) bool {
	if !replace.OnlyOld(c) || componentOf(c) == roster.Etcd {
		return false
	}
	content, _ := files.ReadFile(ctx, c.File) // it has just been read
	earlier, now := parsePod(c.Data), parsePod(content)
	return earlier != nil && now != nil && staticpod.Main(earlier).Image == staticpod.Main(now).Image
}

// prescribeCopy gives a file that cannot be used the content from before its interrupted replacement.
func (t *Task) prescribeCopy(ctx context.Context, found *finding, f File) {
	for _, c := range t.copies(ctx) {
		if c.File == f.Path && replace.Usable(c) && c.Data != nil && t.judgeData(ctx, f, c.Data).condition == "" {
			found.with(nodeinfo.Settle, func(ctx context.Context) error {
				if err := t.settleOn(ctx, candidate{f, string(c.Data)}); err != nil {
					return err
				}
				return replace.Forget(ctx, t.Host, c.Path)
			})
			return
		}
	}
}

// prescribeCopies lets a failing unit or component try the files from before an interrupted replacement. The new
// ones may have worked ever since, so the copies come after a restart, and stay only if they help.
func (t *Task) prescribeCopies(ctx context.Context, f *finding) {
	copies := slices.DeleteFunc(t.copies(ctx), func(c *state.Copy) bool { return !slices.Contains(c.Readers, f.Thing) })
	if len(copies) == 0 {
		return
	}
	var list []candidate
	for _, c := range copies {
		f.Evidence = append(f.Evidence, "the replacement of "+textfile.Foreign(c.File)+" was interrupted")
		list = append(list, candidateOf(c, f.Thing))
	}
	f.with(nodeinfo.Settle, func(ctx context.Context) error {
		for _, c := range list {
			if err := t.mayGoBack(ctx, f.Thing, c.Path, c.text); err != nil {
				return err
			}
		}
		err := t.trial(ctx, f.Thing, list...)
		for _, c := range copies {
			if err == nil {
				err = replace.Forget(ctx, t.Host, c.Path)
			}
		}
		return err
	})
}
