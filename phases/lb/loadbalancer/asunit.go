package loadbalancer

import (
	"context"
	"os"
	"regexp"
	"slices"
	"strings"
)

// testCommand returns the command that checks a configuration file. HAProxy
// evaluates conditions in it, such as ".if defined(CONFIG)". So that no part is left
// out of the check, HAProxy gets the mode and the environment that its unit gives it.
func (t *Task) testCommand(ctx context.Context, file string) []string {
	test := append(slices.Clone(t.Program.details().test), file)
	// Keepalived calls a script insecure that it finds through a link, and RHEL's sudo puts /bin before /usr/bin.
	if bin, _ := t.Host.Stat(ctx, "/bin"); t.Program == Keepalived && bin.Link {
		return slices.Concat([]string{"env", "PATH=" + strings.TrimSuffix(unitPath+":"+os.Getenv("PATH"), ":")}, test)
	}
	if t.Program != HAProxy {
		return test
	}
	for _, word := range strings.Fields(t.property(ctx, "ExecStart")) {
		if word == "-W" || word == "-Ws" {
			test = slices.Insert(test, 1, word)
		}
	}
	if env := t.environment(ctx); len(env) > 0 {
		test = slices.Concat([]string{"env"}, env, test)
	}
	return test
}

// unitPath is where systemd lets a service look for programs; see systemd.exec(5).
const unitPath = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin"

var (
	// shellWord is a word as systemctl show prints it.
	shellWord = regexp.MustCompile(`"(?:\\.|[^"\\])*"|\S+`)
	// assignment is a variable in a unit or in its environment file, which may be
	// quoted. See systemd.exec(5).
	assignment = regexp.MustCompile(`^[A-Za-z_]\w*=`)
	escaped    = regexp.MustCompile(`\\(.)`)
)

// environment returns the variables that the program's unit sets, as NAME=VALUE.
// Those of its files, which systemd reads later, come last.
func (t *Task) environment(ctx context.Context) []string {
	var env []string
	add := func(word string) {
		if unquoted, ok := strings.CutPrefix(word, `"`); ok {
			word = escaped.ReplaceAllString(strings.TrimSuffix(unquoted, `"`), "$1")
		}
		if assignment.MatchString(word) {
			env = append(env, word)
		}
	}
	for _, word := range shellWord.FindAllString(t.property(ctx, "Environment"), -1) {
		add(word)
	}
	for line := range strings.Lines(t.property(ctx, "EnvironmentFiles")) {
		file, _, _ := strings.Cut(line, " (ignore_errors=")
		data, err := t.Host.ReadFile(ctx, file)
		if err != nil {
			continue // the unit may do without it
		}
		for line := range strings.Lines(string(data)) {
			name, value, _ := strings.Cut(strings.TrimSpace(line), "=")
			add(name + "=" + strings.Trim(value, `"'`))
		}
	}
	return env
}
