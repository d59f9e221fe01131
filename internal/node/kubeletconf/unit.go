package kubeletconf

import (
	"bytes"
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
	"github.com/hactl/hactl/internal/port/host"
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

// Unit is the unit file, nil if there is none, and its drop-ins by file name.
type Unit struct {
	Main    []byte
	DropIns map[string][]byte

	origin map[string]string // the path of each file name
}

func (d Unit) paths() []string { return slices.Sorted(maps.Values(d.origin)) }

// ReadUnit reads the kubelet's unit from the directories of systemd.
func ReadUnit(ctx context.Context, files host.Files) (Unit, error) {
	d := Unit{DropIns: map[string][]byte{}, origin: map[string]string{}}
	for _, dir := range slices.Backward(unitDirs) {
		file := path.Join(dir, config.KubeletUnit)
		main, err := files.ReadHead(ctx, file, fileLimit)
		if err == nil {
			d.Main = append([]byte{}, main...) // that of a masked unit is empty
			d.origin[config.KubeletUnit] = file
		} else if !errors.Is(err, fs.ErrNotExist) {
			return d, fmt.Errorf("read the kubelet's unit: %w", err)
		}
		list, _ := files.Stat(ctx, file+".d") // most directories have no drop-ins
		for _, name := range list.Names {
			if path.Ext(name) != ".conf" || strings.HasPrefix(name, ".") {
				continue
			}
			d.origin[name] = path.Join(file+".d", name)
			d.DropIns[name], err = files.ReadHead(ctx, d.origin[name], fileLimit)
			if err != nil && !errors.Is(err, fs.ErrNotExist) {
				return d, fmt.Errorf("read the kubelet's unit: %w", err)
			}
		}
	}
	return d, nil
}

// values returns the assignments to a list setting of the service, of which an empty one
// discards all before it. Drop-ins named in without do not count.
func (d Unit) values(setting string, without []string) []string {
	texts := [][]byte{d.Main}
	for _, name := range slices.Sorted(maps.Keys(d.DropIns)) {
		if !slices.Contains(without, name) {
			texts = append(texts, d.DropIns[name])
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

// CommandLine is a program and its arguments. It is empty if nothing is started.
type CommandLine []string

// ExecStart returns the setting as it is written, "" if there is none.
func (d Unit) ExecStart(without ...string) string {
	starts := d.values("ExecStart", without)
	if len(starts) == 0 {
		return ""
	}
	return starts[len(starts)-1]
}

// Command returns what the unit starts, with variables expanded.
func (d Unit) Command(ctx context.Context, files host.Files, without ...string) CommandLine {
	start := d.ExecStart(without...)
	if start == "" {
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
	line := strings.TrimLeft(start, "-+!:")
	return strings.Fields(unquote.Replace(os.Expand(line, func(name string) string { return variables[name] })))
}

// IsKubelet is false for a wrapper, of which nothing more can be known.
func (c CommandLine) IsKubelet() bool { return len(c) > 0 && path.Base(c[0]) == program }

// Unconfigured reports whether a kubelet is started without a configuration file.
func (c CommandLine) Unconfigured() bool {
	return c.IsKubelet() && !slices.ContainsFunc(c, func(arg string) bool {
		return arg == "--config" || strings.HasPrefix(arg, "--config=")
	})
}

// Flag returns the last value of a flag, which is "" for a switch without one.
func (c CommandLine) Flag(name string) (value string, set bool) {
	for i, word := range slices.Backward(c) {
		flag, value, joined := strings.Cut(word, "=")
		if strings.ReplaceAll(flag, "_", "-") != "--"+name {
			continue
		}
		if !joined && i+1 < len(c) && !strings.HasPrefix(c[i+1], "-") {
			value = c[i+1]
		}
		return value, true
	}
	return "", false
}
