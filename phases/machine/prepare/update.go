package prepare

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"path"
	"regexp"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/util/version"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/machine/units"
	"github.com/hactl/hactl/internal/node/drain"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/state"
	"github.com/hactl/hactl/internal/workflow"
)

// previousName is the directory, beside the binaries, that has those from before the last update.
const previousName = ".hactl-previous"

// Update is the input of UpdatePhases. Task.Versions names what is to change.
type Update struct {
	*Task
	// Node is nil on a machine that has none.
	Node *drain.Node
	// SkipDrain keeps the pods even for another minor version.
	SkipDrain bool
	// Rollback brings back the binaries from before the last update.
	Rollback bool

	// Updated are the changes, and RolledBack says that previous binaries are back.
	Updated    []Updated
	RolledBack bool

	due      []release
	progress updateProgress
}

// Updated is software that has got another version.
type Updated struct {
	Name string `json:"name"`
	From string `json:"from"`
	To   string `json:"to"`
}

// updateProgress is the content of nodeinfo.UpdateFile.
type updateProgress struct {
	// Cordoned says that this update may have cordoned the node, and Switched that it may have
	// replaced binaries, all of which it has kept.
	Cordoned bool `json:"cordoned,omitempty"`
	Switched bool `json:"switched,omitempty"`
}

// NeedsDrain reports whether pods must leave a node for a change of version. Within a minor version,
// containerd and runc take over the containers that run.
func NeedsDrain(name, from, to string) bool {
	return name != nodeinfo.CNIPlugins && config.Minor(from) != config.Minor(to)
}

// nextLongTerm has the next release with long-term support for each such release of containerd 2
// (containerd v2.4.2, RELEASES.md, "Upgrade Path").
var nextLongTerm = map[uint]uint{0: 3, 3: 6}

// skippedContainerd returns the minor version that an update must pass first, "" if there is none.
func skippedContainerd(from, to string) string {
	have, unknown := version.ParseGeneric(from)
	want, err := version.ParseGeneric(to)
	if unknown != nil || err != nil || have.Major() != 2 || want.Major() != 2 {
		return ""
	}
	next := have.Minor() + 1
	if longTerm, has := nextLongTerm[have.Minor()]; has && longTerm <= want.Minor() {
		next = longTerm
	}
	if want.Minor() <= next {
		return ""
	}
	return fmt.Sprint("v2.", next)
}

var versionNumber = regexp.MustCompile(`\d+\.\d+\.\d+(-(rc|beta|alpha)\.\d+)?`)

// versionOf returns "" if a binary does not run, or does not say.
func (t *Task) versionOf(ctx context.Context, binary string) string {
	var said string
	if strings.HasPrefix(binary, cniDir) { // a plugin says it on standard error
		ctx, cancel := context.WithTimeout(ctx, probeLimit)
		defer cancel()
		out, _ := t.Host.Probe(ctx, "sh", "-c", `"$0" --version 2>&1`, binary)
		said, _, _ = strings.Cut(string(out), "\n")
	} else {
		words, _ := t.printVersion(ctx, binary)
		said = strings.Join(words, " ")
	}
	return versionIn(said)
}

// versionIn returns the first version in what a binary has printed, or "".
func versionIn(said string) string {
	if number := versionNumber.FindString(said); number != "" {
		return "v" + number
	}
	return ""
}

// Survey returns the software that Update knows, as far as it is installed.
func (t *Task) Survey(ctx context.Context) map[string]nodeinfo.Program {
	found := map[string]nodeinfo.Program{}
	for _, r := range t.updatable() {
		own := path.Join(r.dir, r.binaries[0])
		binary, installed := t.find(ctx, r.binaries[0]), t.ownsContainerd(ctx)
		if r.dir == cniDir {
			binary, installed = own, t.exists(ctx, state.PreparedSysctls) && !t.isPackaged(ctx, own)
		}
		if info, err := t.Host.Stat(ctx, binary); binary != "" && err == nil {
			found[r.name] = nodeinfo.Program{Version: t.versionOf(ctx, binary), Foreign: !installed || binary != own || info.Link}
		}
	}
	return found
}

func (t *Task) isPackaged(ctx context.Context, file string) bool {
	return t.packageManager(ctx).Owns(ctx, t.Host, file)
}

// UpdatePhases is node update, for the software of one machine.
func UpdatePhases() []workflow.Phase[Update] {
	unlessDue := func(u *Update) string {
		if len(u.due) > 0 {
			return ""
		}
		return "no version differs"
	}
	return []workflow.Phase[Update]{
		{Name: "roll-back", Title: "bring back the previous binaries", Observe: observeRollback, Apply: rollBack},
		{Name: "download", Title: "download and verify the releases that differ", Apply: stageUpdate, Undo: dropStaged},
		{Name: "switch", Title: "replace the binaries, and start a pod with them", Skip: unlessDue, Apply: switchBinaries},
	}
}

func previousDirs() []string {
	return []string{path.Join(binDir, previousName), path.Join(cniDir, previousName)}
}

func observeRollback(ctx context.Context, u *Update) (workflow.State, error) {
	return workflow.DoneIf(!u.exists(ctx, nodeinfo.UpdateFile) && !(u.Rollback && u.exists(ctx, previousDirs()...)), nil)
}

// rollBack also ends an interrupted update, whose binaries may not work.
func rollBack(ctx context.Context, u *Update) error {
	data, err := nodefiles.ReadIfExists(ctx, u.Host, nodeinfo.UpdateFile)
	if err != nil {
		return err
	}
	if data == nil {
		u.progress.Switched = true
		err = u.note(ctx)
	} else if err = json.Unmarshal(data, &u.progress); err != nil {
		err = faults.CodeFailed.Fault(nodeinfo.UpdateFile+" is damaged", err, "remove it", sameAgain)
	}
	if err != nil {
		return err
	}
	u.drainForRollback(ctx)
	return u.restore(ctx)
}

func (u *Update) note(ctx context.Context) error {
	data, err := json.Marshal(u.progress)
	if err != nil {
		return err
	}
	return u.Host.WriteFile(ctx, nodeinfo.UpdateFile, data, 0o600)
}

// restore leaves the machine as it was before the update.
func (u *Update) restore(ctx context.Context) error {
	if u.progress.Switched {
		for _, dir := range previousDirs() {
			if err := u.replaceFrom(ctx, dir, path.Dir(dir)); err != nil {
				return err
			}
		}
		if err := u.activate(ctx, u.exists(ctx, path.Join(binDir, previousName, "containerd"))); err != nil {
			return err
		}
		u.progress.Switched, u.RolledBack = false, true
		if err := u.note(ctx); err != nil {
			return err
		}
	}
	if err := u.Host.RemoveAll(ctx, previousDirs()...); err != nil {
		return err
	}
	return u.finish(ctx)
}

func (u *Update) finish(ctx context.Context) error {
	if u.progress.Cordoned && u.Node != nil {
		if err := u.Node.Undo(ctx); err != nil {
			return err
		}
	}
	if p := u.Survey(ctx)[nodeinfo.Containerd]; p.Version != "" && !p.Foreign {
		if err := u.noteContainerd(ctx, p.Version); err != nil {
			return err
		}
	}
	u.progress = updateProgress{}
	return u.Host.Remove(ctx, nodeinfo.UpdateFile)
}

func stageUpdate(ctx context.Context, u *Update) error {
	installed := u.Survey(ctx)
	for _, r := range u.updatable() {
		switch p, has := installed[r.name]; {
		case u.Versions[r.name] == "" || p.Version == r.version:
		case !has || p.Foreign:
			return faults.CodeUnsafe.Fault("hactl has not installed "+r.name+" on this machine, so it does not replace it", nil,
				"update it as it was installed, such as with the package manager")
		case u.Node != nil && r.name == nodeinfo.Containerd && skippedContainerd(p.Version, r.version) != "":
			return faults.CodeUnsafe.Fault("containerd supports no update from "+p.Version+" to "+r.version,
				errors.New("it supports those to the next minor version, and to the next one with long-term support"),
				"first update to a release of "+skippedContainerd(p.Version, r.version))
		default:
			u.due, u.Updated = append(u.due, r), append(u.Updated, Updated{r.name, p.Version, r.version})
		}
	}
	if err := dropStaged(ctx, u); err != nil {
		return err
	}
	for _, r := range u.due {
		if err := diskFault(r.dir, u.stage(ctx, r)); err != nil {
			return err
		}
		if said := u.versionOf(ctx, r.staged(r.binaries[0])); said != r.version {
			return u.wrongVersion(r, said)
		}
	}
	return nil
}

func dropStaged(ctx context.Context, u *Update) error {
	return u.Host.RemoveAll(ctx, u.stagingDirs(ctx)...)
}

func switchBinaries(ctx context.Context, u *Update) error {
	trial := u.chooseTrial(ctx)
	failed := u.prepareSwitch(ctx)
	if failed == nil {
		if failed = u.tryBinaries(ctx, trial); failed != nil && ctx.Err() == nil {
			failed = faults.CodeFailed.Fault("the node does not work with "+strings.Join(u.Versions.Entries(), " "), errors.New(failed.Error()),
				"see why: journalctl -u containerd -n 100")
			failed = &nodeinfo.ReasonError{Reason: nodeinfo.ReasonHarmful, Err: failed}
		}
	}
	if failed == nil {
		return errors.Join(u.finish(ctx), dropStaged(ctx, u))
	}
	if err := u.restore(context.WithoutCancel(ctx)); err != nil {
		return errors.Join(failed, fmt.Errorf("roll back: %w; to try that again: hactl node update --rollback", err))
	}
	if u.RolledBack {
		workflow.Warn(ctx, "the previous binaries are back, and containerd is ready")
	}
	return failed
}

// prepareSwitch drains the node if that is needed, and keeps the binaries that are to be replaced.
func (u *Update) prepareSwitch(ctx context.Context) error {
	drains := u.Node != nil && !u.SkipDrain && slices.ContainsFunc(u.Updated, func(c Updated) bool { return NeedsDrain(c.Name, c.From, c.To) })
	if drains {
		if err := u.noteCordon(ctx); err != nil {
			return err
		}
	}
	if err := u.note(ctx); err != nil {
		return err
	}
	if err := u.Host.RemoveAll(ctx, previousDirs()...); err != nil {
		return err
	}
	for _, r := range u.due {
		if err := diskFault(r.dir, u.keep(ctx, r)); err != nil {
			return err
		}
	}
	if drains {
		workflow.Report(ctx, "draining the node for another minor version")
		if err := u.Node.Evict(ctx); err != nil {
			return err
		}
	}
	u.progress.Switched = true
	return u.note(ctx)
}

func (u *Update) keep(ctx context.Context, r release) error {
	staged, err := u.Host.Stat(ctx, r.staged(""))
	for _, name := range staged.Names {
		if err == nil && u.exists(ctx, path.Join(r.dir, name)) {
			err = u.Host.Create(ctx, path.Join(r.dir, previousName, name), 0o755, func(w io.Writer) error { return u.copyTo(ctx, w, path.Join(r.dir, name)) })
		}
	}
	return err
}

func (t *Task) copyTo(ctx context.Context, w io.Writer, file string) error {
	f, err := t.Host.Open(ctx, file)
	if err != nil {
		return err
	}
	_, err = io.Copy(w, f)
	return errors.Join(err, f.Close())
}

// replaceFrom copies the binaries of one directory to another. None is ever missing there, because
// containers are started and probed all the time.
func (u *Update) replaceFrom(ctx context.Context, from, to string) error {
	dir, _ := u.Host.Stat(ctx, from) // a missing one has nothing
	for _, name := range dir.Names {
		var content bytes.Buffer
		err := u.copyTo(ctx, &content, path.Join(from, name))
		if target := path.Join(to, name); err == nil && u.exists(ctx, target) {
			err = u.Host.ReplaceFiles(ctx, host.Content{Path: target, Data: content.Bytes()})
		} else if err == nil {
			err = u.Host.WriteFile(ctx, target, content.Bytes(), 0o755)
		}
		if err != nil {
			return diskFault(to, err)
		}
	}
	return nil
}

func (u *Update) tryBinaries(ctx context.Context, trial *podTrial) error {
	for _, r := range u.due {
		if err := u.replaceFrom(ctx, r.staged(""), r.dir); err != nil {
			return err
		}
	}
	if err := u.activate(ctx, u.due[0].name == nodeinfo.Containerd); err != nil || trial == nil {
		return err
	}
	return u.awaitTrial(ctx, trial)
}

// activate makes binaries that have been replaced take effect.
func (u *Update) activate(ctx context.Context, daemonChanged bool) error {
	if u.hasSELinux(ctx) && u.find(ctx, "restorecon") != "" {
		if err := u.run(ctx, "restorecon", "-R", "-i", binDir, cniDir); err != nil {
			return err
		}
	}
	if !daemonChanged {
		return nil
	}
	workflow.Report(ctx, "restarting containerd")
	return u.awaitRuntime(ctx, units.Restart(ctx, u.Host.Services(), containerdUnit)) // containers keep running
}
