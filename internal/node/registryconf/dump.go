package registryconf

import (
	"context"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/hactl/hactl/internal/port/host"
)

const (
	mainFile = "/etc/containerd/config.toml"
	// mostLines is how many lines of one file a message names.
	mostLines = 5
)

var (
	// registryTable matches the heading of the CRI's registry settings in containerd 1.x and 2.x, and
	// captures the tables below it.
	registryTable = regexp.MustCompile(`^\[plugins\.['"]io\.containerd\.(?:grpc\.v1\.cri|cri\.v1\.images)['"]\.registry(.*)\]$`)
	quoted        = regexp.MustCompile(`['"]([^'"]*)['"]`)
	mirrorsLine   = regexp.MustCompile(`^[^#]*registry\.mirrors|^\s*mirrors\b`)
)

// dump is what matters in the output of containerd config dump, which has one key on each line.
type dump struct {
	configPath string
	// hasMirrors excludes a configPath (containerd v2.4.2, internal/cri/config/config.go, ValidateImageConfig).
	hasMirrors bool
	// imports are paths or patterns.
	imports []string
}

func parse(text string) (d dump) {
	inRegistry := false
	for line := range strings.Lines(text) {
		line = strings.TrimSpace(line)
		if strings.HasPrefix(line, "[") {
			table := registryTable.FindStringSubmatch(line)
			inRegistry = table != nil && table[1] == ""
			d.hasMirrors = d.hasMirrors || table != nil && strings.HasPrefix(table[1], ".mirrors.")
			continue
		}
		key, value, _ := strings.Cut(line, " = ")
		for _, word := range quoted.FindAllStringSubmatch(value, -1) {
			if key == "imports" {
				d.imports = append(d.imports, word[1])
			} else if key == "config_path" && inRegistry {
				d.configPath = word[1]
			}
		}
	}
	return d
}

// find says where the configuration has matching lines, as " in FILE, line 3"; "" if it finds none.
func (d dump) find(ctx context.Context, files host.Reader, wanted *regexp.Regexp) string {
	var places []string
	for _, file := range d.files(ctx, files) {
		data, _ := files.ReadFile(ctx, file) // the message is right without it
		var numbers []string
		for i, line := range strings.Split(string(data), "\n") {
			if wanted.MatchString(line) && len(numbers) < mostLines {
				numbers = append(numbers, strconv.Itoa(i+1))
			}
		}
		if len(numbers) > 0 {
			places = append(places, " in "+file+", line "+strings.Join(numbers, ", "))
		}
	}
	return strings.Join(places, " and")
}

// files returns those that containerd has read.
func (d dump) files(ctx context.Context, files host.Reader) []string {
	list := []string{mainFile}
	for _, pattern := range d.imports {
		if !path.IsAbs(pattern) {
			pattern = path.Join(path.Dir(mainFile), pattern)
		}
		dir, _ := files.Stat(ctx, path.Dir(pattern)) // a pattern need not match anything
		for _, name := range dir.Names {
			file := path.Join(path.Dir(pattern), name)
			if matches, _ := path.Match(pattern, file); matches && !slices.Contains(list, file) {
				list = append(list, file)
			}
		}
	}
	return list
}
