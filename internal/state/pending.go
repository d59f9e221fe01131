package state

import (
	"bytes"
	"context"
	"errors"
	"io/fs"
	"path"
	"slices"
	"strings"
	"time"

	"sigs.k8s.io/yaml"

	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/port/host"
)

// markLimit is the size of the largest mark or copy that is read, in bytes.
const markLimit = 8 << 20

// Pending is an operation that has begun on a host, and has not ended. Its rule is completed from its mark.
type Pending struct {
	Rule
	// Mark is the file that shows it.
	Mark string
	// Unreadable says why the mark cannot be used, if it is empty, damaged or from a later release.
	Unreadable string
	// Stopped says that services were stopped on purpose, and must stay so.
	Stopped bool
	// Copy is set if the mark is the copy of a file.
	Copy *Copy
}

// List has the unfinished operations of a host, the most far-reaching first.
type List []Pending

// Unfinished reads the marks of a host whose certificates are in certDir; "" is the usual directory. It leaves
// out the marks that the caller may not read.
func Unfinished(ctx context.Context, files host.Reader, certDir string) (list List) {
	r := &reader{ctx: ctx, files: files}
	for _, item := range Items() {
		if item.Kind != File || item.Marks == "" {
			continue
		}
		for _, pattern := range item.Patterns {
			if name, isKey := strings.CutPrefix(pattern, pki+"/"); isKey && certDir != "" {
				pattern = path.Join(certDir, name)
			}
			for _, mark := range r.glob(pattern) {
				p := Pending{Rule: item.Marks.Rule(), Mark: mark}
				if item.read == nil || item.read(r, &p) {
					list = append(list, p.settled())
				}
			}
		}
	}
	return list
}

// settled gives a mark that cannot be read the command that ends it. Only the user can tell whether the keys
// in the mark of a rotation are still needed.
func (p Pending) settled() Pending {
	switch {
	case p.Unreadable == "", p.Op == Maintenance:
	case p.Op == CARotation:
		p.Finish = "mv " + p.Mark + " " + p.Mark + ".before-repair"
	default:
		p.Finish, p.Touches = repairCommand, nil
	}
	return p
}

// Of returns the first of these operations that is unfinished, or nil.
func (list List) Of(ops ...Op) *Pending {
	for i := range list {
		if slices.Contains(ops, list[i].Op) {
			return &list[i]
		}
	}
	return nil
}

// Advised returns the operations whose ends may be advised. Only a recovery may resume a host that it has stopped.
func (list List) Advised() List {
	if list.Of(ClusterRecovery) == nil {
		return list
	}
	return slices.DeleteFunc(slices.Clone(list), func(p Pending) bool { return p.Op == Maintenance })
}

// endsFromFile reports whether a command on the operator's machine ends the operation.
func (p Pending) endsFromFile() bool { return p.Finish == applyCommand || p.Finish == recoverCommand }

// Touch reports whether the operation may have left a file, a unit or a static pod half changed.
func (p Pending) Touch(thing string) bool {
	return slices.ContainsFunc(p.Touches, func(pattern string) bool {
		namesPod := !strings.ContainsAny(pattern, "/.")
		return !(namesPod && path.IsAbs(thing)) && matchesAny([]string{pattern}, thing)
	})
}

// Changing reports whether an operation may have left the host half changed. Between its stages, a CA rotation has not.
func (list List) Changing() bool {
	return slices.ContainsFunc(list, func(p Pending) bool { return p.Stopped || len(p.Touches) > 0 && p.Op != CARotation })
}

// Failure is a command that has failed on a host.
type Failure struct {
	Command string
	Began   time.Time
	// Refused says that it has stopped before it changed anything.
	Refused bool
}

// Hints returns further fixes for a failure: to end the operations that were unfinished before it began, and to repair
// a node that its own operation only waits for.
func Hints(ctx context.Context, files host.Reader, failed Failure) (fixes []faults.Action) {
	r := &reader{ctx: ctx, files: files}
	for _, p := range Unfinished(ctx, files, "").Advised() {
		if failed.Refused && p.Op == CARotation { // it can last for days, and the commands that wait for it say so
			continue
		}
		mayBeCause := p.isOtherThan(failed.Command) || p.Unreadable != "" || p.Copy != nil // the same command may have been for another file
		if mayBeCause && !p.endsFromFile() && !r.written(p.Mark).After(failed.Began) {
			fixes = append(fixes, p.Action().Under(p.What()))
		}
		if waitsForNode := p.Op == Maintenance || p.Op == AddressChange; waitsForNode && !mayBeCause && !failed.Refused {
			fixes = append(fixes, faults.Here.Run("if something on this host is broken", repairCommand))
		}
	}
	return slices.Compact(fixes)
}

// isOtherThan reports whether the operation may be in the way of a command that does not end it. On a machine that is
// half made or half removed, each command says so itself.
func (p Pending) isOtherThan(command string) bool {
	if p.Finish != "" {
		return !strings.HasPrefix(p.Finish, command)
	}
	return len(p.Touches) > 0 && !p.Touch(WholeNode) && p.Title != command
}

// What says in one line what is unfinished.
func (p Pending) What() string { return describe(p.Fact()) }

// Action returns the fix that ends the operation.
func (p Pending) Action() faults.Action {
	switch {
	case p.Finish == "":
		return faults.Say("run that command again, or the command of hactl cluster that has run it")
	case p.Unreadable != "" && p.Op == CARotation:
		return faults.Here.Run("restore it, or use the hactl that wrote it; if no CA is being rotated", p.Finish)
	case p.Unreadable != "":
		return faults.Here.Run("settle it", p.Finish)
	case p.endsFromFile():
		return faults.Operator.Run("finish it", p.Finish)
	case p.Finish == statusOfCA:
		return faults.Here.Run("see how to continue", p.Finish)
	case p.Op == Maintenance:
		return faults.Here.Run("put the host back into service", p.Finish)
	}
	return faults.Here.Run("finish it", p.Finish)
}

// Fact returns the operation as hactl node facts reports it.
func (p Pending) Fact() nodeinfo.Pending {
	return nodeinfo.Pending{Operation: string(p.Op), Mark: p.Mark, Unreadable: p.Unreadable, Finish: p.Action()}
}

// describe says in one line what a host reports as unfinished.
func describe(p nodeinfo.Pending) string {
	title := Op(p.Operation).Rule().Title
	if p.Unreadable != "" {
		return textfile.Foreign(p.Mark + ", the mark of " + title + ", " + p.Unreadable)
	}
	return textfile.Foreign(title + " is not finished")
}

// reader reads the files of one host for one call.
type reader struct {
	ctx   context.Context
	files host.Reader
}

// glob returns the existing paths that match an absolute pattern.
func (r *reader) glob(pattern string) (list []string) {
	if !strings.Contains(pattern, "*") {
		if r.exists(pattern) {
			return []string{pattern}
		}
		return nil
	}
	for _, dir := range r.glob(path.Dir(pattern)) {
		info, _ := r.files.Stat(r.ctx, dir) // it has just been found
		for _, name := range info.Names {
			if matches, _ := path.Match(path.Base(pattern), name); matches {
				list = append(list, path.Join(dir, name))
			}
		}
	}
	return list
}

func (r *reader) exists(file string) bool {
	_, err := r.files.Stat(r.ctx, file)
	return err == nil
}

// written returns the zero time for a file that does not exist.
func (r *reader) written(file string) time.Time {
	info, _ := r.files.Stat(r.ctx, file)
	return info.Changed
}

func (r *reader) read(file string) ([]byte, error) { return r.files.ReadHead(r.ctx, file, markLimit) }

const (
	isEmpty   = "is empty"
	isDamaged = "is damaged, or from a later hactl"
)

// decode reads a mark in JSON or YAML, and notes in p if that fails. It returns the zero value then. Found is
// false if the mark has gone, or if the caller may not read it.
func decode[T any](r *reader, p *Pending) (content T, found bool) {
	data, err := r.read(p.Mark)
	switch {
	case errors.Is(err, fs.ErrNotExist), errors.Is(err, fs.ErrPermission), r.ctx.Err() != nil:
		return content, false
	case err == nil && len(bytes.TrimSpace(data)) == 0:
		p.Unreadable = isEmpty
	case err != nil || yaml.Unmarshal(data, &content) != nil:
		p.Unreadable, content = isDamaged, *new(T)
	}
	return content, true
}

// require notes that a mark lacks what each release writes into it.
func (p *Pending) require(has bool) {
	if !has && p.Unreadable == "" {
		p.Unreadable = isDamaged
	}
}
