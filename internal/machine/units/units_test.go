package units_test

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/hactl/hactl/config/cmdline"
	"github.com/hactl/hactl/internal/machine/units"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/host/hosttest"
)

// TestCommand: each word comes back as it was, and none ends its line.
func TestCommand(t *testing.T) {
	cases := map[string]struct {
		reason string
		words  []string
		fails  bool
	}{
		"Plain":     {"nothing is to be quoted", []string{"/usr/bin/etcd", "--name=etcd-1"}, false},
		"Space":     {"a word stays one", []string{"/opt/my tools/etcd", "--data-dir=/var/lib/my etcd", ""}, false},
		"Specifier": {"systemd replaces %H and $HOME", []string{"/usr/bin/etcd", "--name=%H", "$HOME", "${HOME}"}, false},
		"Quotes":    {"quotes and backslashes are escaped", []string{"/usr/bin/etcd", `a"b\c'd`, `\"`, `;`}, false},
		"Long":      {"one line for each word", []string{"/e", "1", "2", "3", "4", "5", "6", "7", "8", "9", `"10" %`}, false},
		"Unicode":   {"a name in another script is a name", []string{"/usr/bin/etcd", "--name=größe"}, false},
		"Comment":   {"systemd knows no comment inside a line", []string{"/usr/bin/etcd", "#", "a#b"}, false},
		"Prefix":    {"only the program's path can have a prefix", []string{"/usr/bin/etcd", "-@:+!a"}, false},
		"Return":    {"some readers end the line here", []string{"/usr/bin/etcd", "a\rExecStartPre=/bin/sh"}, true},
		"Null":      {"systemd does not read on", []string{"/usr/bin/etcd", "a\x00b"}, true},
		"Escape":    {"a terminal would show another line", []string{"/usr/bin/etcd", "a\x1b[1A"}, true},
		"NextLine":  {"a line break of Unicode", []string{"/usr/bin/etcd", "a\u0085b"}, true},
		"Bytes":     {"systemd refuses what is not UTF-8", []string{"/usr/bin/etcd", "a\xff"}, true},
		"Prefixed":  {"the prefix + would drop the sandbox", []string{"+/usr/bin/etcd"}, true},
		"Newline":   {"the line would end", []string{"/usr/bin/etcd", "a\nExecStartPre=/bin/sh"}, true},
		"Backslash": {"the next line is no part of it", []string{"/usr/bin/etcd", `a\`}, false},
		"Relative":  {"systemd would search for it", []string{"etcd"}, true},
		"Dollar":    {"the path of the program cannot be escaped", []string{"/opt/$HOME/etcd"}, true},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			data, err := units.Service{Comment: "# Test", Command: c.words, After: []string{"a.service"}}.Render()
			if (err != nil) != c.fails {
				t.Fatalf("%s: %v, want an error: %v", c.reason, err, c.fails)
			}
			if got := cmdline.OfUnit(data); !c.fails && !slices.Equal(got, c.words) {
				t.Errorf("%s: %q, want %q in\n%s", c.reason, got, c.words, data)
			}
		})
	}
}

// TestSandbox: paths are quoted, and a path in a directory for temporary files stays
// in reach.
func TestSandbox(t *testing.T) {
	render := func(s units.Sandbox, words ...string) string {
		t.Helper()
		data, err := units.Service{Comment: "# Test", Command: words, Sandbox: s}.Render()
		if err != nil {
			t.Fatal(err)
		}
		return string(data)
	}
	got := render(units.Sandbox{Strict: true, Write: []string{"/var/lib/my etcd", `/srv/100%/"$HOME"\x`}, Hide: []string{"/etc/kubernetes"}}, "/usr/bin/etcd")
	for _, line := range []string{
		"NoNewPrivileges=yes", "ProtectSystem=strict", "ProtectHome=read-only", "PrivateTmp=yes", "InaccessiblePaths=-/etc/kubernetes",
		`ReadWritePaths="-/var/lib/my etcd" "-/srv/100%%/\"$HOME\"\\x"`, "SystemCallFilter=@system-service",
	} {
		if !strings.Contains(got, "\n"+line+"\n") {
			t.Errorf("no line %s in\n%s", line, got)
		}
	}
	if got := render(units.Sandbox{}, "/usr/bin/etcd", "--data-dir=/tmp/etcd"); !strings.Contains(got, "ProtectSystem=full\n") || strings.Contains(got, "PrivateTmp") {
		t.Errorf("the service does not find its directory:\n%s", got)
	}
	if got := render(units.Sandbox{Restarts: true}, "/usr/bin/hactl"); !strings.Contains(got, "CAP_KILL") {
		t.Errorf("the service cannot end an API server that does not run as root:\n%s", got)
	}
	if _, err := (units.Service{Command: []string{"/e"}, Sandbox: units.Sandbox{Write: []string{"/a\nExecStartPre=/b"}}}).Render(); err == nil {
		t.Error("a path ends its line")
	}
}

func TestValue(t *testing.T) {
	data, err := units.DropIn("# Test", []units.Setting{{Name: "EnvironmentFile", Value: "/etc/100%"}, {Name: "ExecStart", Words: []string{"/k", units.Variable("ARGS")}}})
	if want := "# Test\n[Service]\nEnvironmentFile=/etc/100%%\nExecStart=/k $ARGS\n"; err != nil || string(data) != want {
		t.Errorf("%q, %v, want %q", data, err, want)
	}
	for _, value := range []string{"a.service\n[Install]", `a.service\`} {
		_, err = units.DropIn("# Test", []units.Setting{{Name: "After", Value: value}})
		if err == nil || !strings.Contains(err.Error(), "After=") {
			t.Errorf("a value that goes on in another line, %q: %v", value, err)
		}
	}
}

// FuzzCommand: any word comes back as it was, in a file of as many lines, or is
// refused. Such a word can be the name of an etcd member.
func FuzzCommand(f *testing.F) {
	for _, word := range []string{"--name=etcd-1", "a\nExecStartPre=/bin/sh", `\`, `"`, "%H", "$HOME", "a \\\n  b", "\u0085", "#", ";"} {
		f.Add(word)
	}
	render := func(word string) ([]byte, error) {
		return units.Service{Comment: "# Test", Command: []string{"/usr/bin/etcd", word}, Sandbox: units.Sandbox{Write: []string{word}}}.Render()
	}
	plain, err := render("--name=etcd-1")
	if err != nil {
		f.Fatal(err)
	}
	f.Fuzz(func(t *testing.T, word string) {
		data, err := render(word)
		if err != nil {
			return
		}
		lines := strings.Count(string(plain), "\n")
		if strings.Contains(word, "/tmp/") {
			lines-- // PrivateTmp
		}
		if got := cmdline.OfUnit(data); !slices.Equal(got, []string{"/usr/bin/etcd", word}) || strings.Count(string(data), "\n") != lines {
			t.Errorf("%q became %q in\n%s", word, got, data)
		}
	})
}

// TestSetFlag: the result is what Render makes of the other flags.
func TestSetFlag(t *testing.T) {
	render := func(cluster string, state ...string) string {
		words := append([]string{"/usr/bin/etcd", "--a=1", "--b=2", "--c=3", "--d=4", "--e=5", "--f=6", "--g=7", "--h=8", "--initial-cluster=" + cluster}, state...)
		data, err := units.Service{Comment: "#", Command: append(words, "--name=a")}.Render()
		if err != nil {
			t.Fatal(err)
		}
		return string(data)
	}
	for _, own := range []string{"a=https://10.0.0.1:2380", "a=https://[fd00::1]:2380"} {
		got := units.SetFlag(units.SetFlag([]byte(render(own+",b=https://b:2380", "--initial-cluster-state=existing")), "initial-cluster", own), "initial-cluster-state", "")
		if want := render(own); string(got) != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

// TestKilled: a timer that has new files and still runs with the earlier ones is not installed.
func TestKilled(t *testing.T) {
	h := hosttest.NewMemory()
	h.SetService("a.timer", host.ServiceStatus{})
	daily, hourly := units.Scheduled{Name: "a", Calendar: "daily"}, units.Scheduled{Name: "a", Calendar: "hourly"}
	for _, s := range []*units.Scheduled{&daily, &hourly} {
		s.Service.Command = []string{"/usr/bin/a"}
	}
	if err := daily.Install(t.Context(), h); err != nil {
		t.Fatal(err)
	}
	h.HandleService("a.timer", func(host.ServiceAction) error { return errors.New("killed") })
	if err := hourly.Install(t.Context(), h); err == nil {
		t.Fatal("not killed")
	}
	if done, err := hourly.Installed(t.Context(), h); done || err != nil {
		t.Errorf("the earlier schedule counts as the new one: %v", err)
	}
	h.HandleService("a.timer", nil)
	if err := hourly.Install(t.Context(), h); err != nil {
		t.Fatal(err)
	}
	if done, err := hourly.Installed(t.Context(), h); !done || err != nil {
		t.Errorf("not installed: %v", err)
	}
}

// TestTemporaryDirectories: a service can always write to /var/tmp.
func TestTemporaryDirectories(t *testing.T) {
	const private, shared = "\nPrivateTmp=yes\n", "\nReadWritePaths=-/tmp -/var/tmp\n"
	for dir, want := range map[string]string{"/mnt/tmp/x": private, "s3://b/tmp/x": private, "/tmpfs": private, "/tmp": shared, "/var/tmp/x": shared} {
		data, err := units.Service{Command: []string{"/hactl", "--directory=" + dir}, Sandbox: units.Sandbox{Strict: true}}.Render()
		if err != nil || !strings.Contains(string(data), want) {
			t.Errorf("%s: %v\n%s", dir, err, data)
		}
	}
}
