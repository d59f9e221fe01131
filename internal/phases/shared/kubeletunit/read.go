// Package kubeletunit reads what systemd starts as the kubelet, and writes the unit and the
// drop-in that make a kubelet use the files of init and join. It changes no unit of others.
package kubeletunit

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/coreos/go-systemd/v22/unit"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/phases/port/host"
	"github.com/hactl/hactl/phases/shared/nodefiles"
)

const (
	program = "kubelet"
	// fileLimit is how much of a unit or an environment file is read.
	fileLimit = 1 << 20
)

// unitDirs are where systemd looks for units. Of files with one name, the first counts
// (systemd.unit(5)).
var unitDirs = []string{
	"/etc/systemd/system", "/run/systemd/system", "/usr/local/lib/systemd/system",
	"/usr/lib/systemd/system", "/lib/systemd/system",
}

// ProgramDirs returns the directories in which a node's binaries are installed. The PATH of
// sudo and that of systemd each lack some of them.
func ProgramDirs() []string {
	return []string{"/usr/local/sbin", "/usr/local/bin", "/usr/sbin", "/usr/bin", "/sbin", "/bin", "/opt/bin"}
}

// definition is the unit file, nil if there is none, and its drop-ins by file name.
type definition struct {
	main    []byte
	dropIns map[string][]byte
}

func read(ctx context.Context, files host.Files) (definition, error) {
	d := definition{dropIns: map[string][]byte{}}
	for _, dir := range slices.Backward(unitDirs) {
		file := path.Join(dir, config.KubeletUnit)
		main, err := files.ReadHead(ctx, file, fileLimit)
		if err == nil {
			d.main = append([]byte{}, main...) // that of a masked unit is empty
		} else if !errors.Is(err, fs.ErrNotExist) {
			return d, fmt.Errorf("read the kubelet's unit: %w", err)
		}
		list, _ := files.Stat(ctx, file+".d") // most directories have no drop-ins
		for _, name := range list.Names {
			if path.Ext(name) != ".conf" || strings.HasPrefix(name, ".") {
				continue
			}
			d.dropIns[name], err = files.ReadHead(ctx, path.Join(file+".d", name), fileLimit)
			if err != nil && !errors.Is(err, fs.ErrNotExist) {
				return d, fmt.Errorf("read the kubelet's unit: %w", err)
			}
		}
	}
	return d, nil
}

// values returns the assignments to a list setting of the service, of which an empty one
// discards all before it. Drop-ins named in without do not count.
func (d definition) values(setting string, without []string) []string {
	texts := [][]byte{d.main}
	for _, name := range slices.Sorted(maps.Keys(d.dropIns)) {
		if !slices.Contains(without, name) {
			texts = append(texts, d.dropIns[name])
		}
	}
	var list []string
	for _, text := range texts {
		text = bytes.ReplaceAll(text, []byte("\r\n"), []byte("\n"))
		options, _ := unit.DeserializeOptions(bytes.NewReader(text)) // like systemd, use what is readable
		for _, o := range options {
			switch {
			case o.Section != "Service" || o.Name != setting:
			case o.Value == "":
				list = nil
			default:
				list = append(list, strings.ReplaceAll(o.Value, "\\\n", " "))
			}
		}
	}
	return list
}

var (
	// quotedWord matches one word, in which blanks may be quoted.
	quotedWord = regexp.MustCompile(`(?:"[^"]*"|'[^']*'|[^\s"'])+`)
	// assignment matches a variable of an environment file, whose value may span lines.
	assignment = regexp.MustCompile(`(?m)^[ \t]*(\w+)=("[^"]*"|'[^']*'|(?:\\\n|.)*)`)
	unquote    = strings.NewReplacer(`"`, "", "'", "", "\\\n", " ")
)

// commandLine is a program and its arguments. It is empty if nothing is started.
type commandLine []string

// command returns what the unit starts, with variables expanded.
func (d definition) command(ctx context.Context, files host.Files, without ...string) commandLine {
	starts := d.values("ExecStart", without)
	if len(starts) == 0 {
		return nil
	}
	variables := map[string]string{}
	for _, word := range quotedWord.FindAllString(strings.Join(d.values("Environment", without), " "), -1) {
		name, value, _ := strings.Cut(unquote.Replace(word), "=")
		variables[name] = value
	}
	for _, file := range d.values("EnvironmentFile", without) {
		text, _ := files.ReadHead(ctx, strings.TrimPrefix(file, "-"), fileLimit) // a missing file sets nothing
		for _, found := range assignment.FindAllStringSubmatch(string(text), -1) {
			variables[found[1]] = found[2]
		}
	}
	line := strings.TrimLeft(starts[len(starts)-1], "-+!:")
	return strings.Fields(unquote.Replace(os.Expand(line, func(name string) string { return variables[name] })))
}

// isKubelet is false for a wrapper, of which nothing more can be known.
func (c commandLine) isKubelet() bool { return len(c) > 0 && path.Base(c[0]) == program }

// unconfigured reports whether a kubelet is started without a configuration file.
func (c commandLine) unconfigured() bool {
	return c.isKubelet() && !slices.ContainsFunc(c, func(arg string) bool {
		return arg == "--config" || strings.HasPrefix(arg, "--config=")
	})
}

// Program returns the path of the kubelet that the unit starts, whether or not it exists. If
// no unit names one, it returns that of an installed kubelet, or "".
func Program(ctx context.Context, files host.Files) string {
	if d, err := read(ctx, files); err == nil {
		if c := d.command(ctx, files); c.isKubelet() && path.IsAbs(c[0]) {
			return c[0]
		}
	}
	return nodefiles.Program(ctx, files, program, ProgramDirs())
}

// Version returns the version of the kubelet that the unit starts: "v1.37.1". The error is
// exec.ErrNotFound if there is no kubelet.
func Version(ctx context.Context, h host.Host) (string, error) {
	out, err := h.Probe(ctx, cmp.Or(Program(ctx, h), program), "--version")
	if err != nil {
		return "", err
	}
	version, found := strings.CutPrefix(strings.TrimSpace(string(out)), "Kubernetes ")
	if !found {
		return "", fmt.Errorf("kubelet --version says %.200q", out)
	}
	return version, nil
}

// HasArgument reports whether the unit starts the kubelet with this word.
func HasArgument(ctx context.Context, files host.Files, word string) bool {
	d, err := read(ctx, files)
	return err == nil && slices.Contains(d.command(ctx, files), word)
}
