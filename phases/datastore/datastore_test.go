package datastore

import (
	"context"
	"encoding/pem"
	"errors"
	"net"
	"runtime/debug"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/etcd/etcdtest"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/host/hosttest"
	"github.com/hactl/hactl/internal/state"
	"github.com/hactl/hactl/internal/workflow"
)

const (
	password     = `p@ss/w:rd "$HOME" \%23`
	passwordFile = "/etc/kubernetes/database-password"
	manifest     = "/etc/kubernetes/manifests/kube-apiserver.yaml"
)

var certificate = string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: []byte("the CA of this cluster")}))

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// plane is a control plane whose kine serves a store in memory.
func plane(t *testing.T, d config.Datastore) (*Task, *hosttest.Memory, *etcdtest.MemoryStore) {
	h, s := hosttest.NewMemory(), &etcdtest.MemoryStore{}
	for file, data := range map[string]string{"/etc/kubernetes/pki/ca.crt": certificate, passwordFile: password + "\n", "/etc/ca.crt": "x"} {
		check(t, h.WriteFile(t.Context(), file, []byte(data), 0o600))
	}
	h.SetService(nodefiles.KineUnit, host.ServiceStatus{})
	s.Put("/registry/health", []byte("{}"))
	h.HandleService(nodefiles.KineUnit, func(a host.ServiceAction) error {
		if a == host.RestartService {
			s.Answer(config.KineURL, etcd.Probed{HasLeader: true})
		}
		return nil
	})
	return &Task{
		Host: h, Datastore: &d, CertDir: "/etc/kubernetes/pki", Program: "/usr/local/bin/kine",
		Store: func(context.Context) (etcd.Store, func() error, error) { return s, func() error { return nil }, nil },
		Connect: func(context.Context, string, string) (net.Conn, error) {
			a, b := net.Pipe()
			return a, b.Close()
		},
		Listen: func(string) error { return nil }, Limit: time.Second, Now: func() time.Time { return time.Unix(0, 0) },
	}, h, s
}

func run(t *testing.T, task *Task, p workflow.Phase[Task]) (workflow.Kind, error) {
	var last workflow.Kind
	err := workflow.Run(t.Context(), []workflow.Phase[Task]{p}, task, workflow.Options{Notify: func(e workflow.Event) { last = e.Kind }})
	return last, err
}

var postgres = config.Datastore{Type: config.Postgres, Endpoint: "db.example.com/cluster_1", User: "hactl", PasswordFile: passwordFile, CAFile: "/etc/ca.crt"}

func of(kind config.DatastoreType) config.Datastore {
	d := postgres
	d.Type = kind
	if kind == config.SQLite {
		d = config.Datastore{Type: kind}
	}
	return d
}

// TestAddress: the password arrives as it is, and only in the settings.
func TestAddress(t *testing.T) {
	for kind, want := range map[config.DatastoreType]string{
		config.SQLite:   `"sqlite:///var/lib/kine/state.db?_journal_mode=WAL&_busy_timeout=30000&_synchronous=FULL&_txlock=immediate&cache=shared"`,
		config.Postgres: `"postgres://hactl:p%40ss%2Fw%3Ard%20%22\$HOME%22%20%5C%2523@db.example.com:5432/cluster_1?target_session_attrs=read-write"`,
		config.MySQL:    `"mysql://hactl:p@ss/w:rd \"\$HOME\" \\%23@tcp(db.example.com:3306)/cluster_1?rejectReadOnly=true"`,
	} {
		task, h, _ := plane(t, of(kind))
		if _, err := run(t, task, Phase()); err != nil {
			t.Fatalf("%s: %v", kind, err)
		}
		settings, err := h.ReadFile(t.Context(), nodefiles.KineSettings)
		check(t, err)
		_, got, _ := strings.Cut(strings.TrimSpace(string(settings)), "=")
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("%s: -want +got\n%s", kind, diff)
		}
		info, err := h.Stat(t.Context(), nodefiles.KineSettings)
		check(t, err)
		unit, err := h.ReadFile(t.Context(), unitFile)
		check(t, err)
		if strings.Contains(string(unit), "--datastore-connection-max-lifetime=1m") != (kind != config.SQLite) {
			t.Errorf("%s: only connections to a server must expire:\n%s", kind, unit)
		}
		if info.Mode.Perm() != 0o600 || strings.Contains(string(unit), "p@ss") {
			t.Errorf("%s: others can read the password: mode %v\n%s", kind, info.Mode, unit)
		}
		if got, err := nodefiles.Datastore(t.Context(), h); got != kind || err != nil {
			t.Errorf("the settings say %q, %v, want %s", got, err, kind)
		}
	}
}

// TestPhase: a database is used if it is empty or has this cluster's data.
func TestPhase(t *testing.T) {
	const witness = "/registry/configmaps/kube-system/kube-root-ca.crt"
	other := strings.Replace(certificate, "dGhl", "dGhf", 1)
	cases := map[string]struct {
		reason  string
		kind    config.DatastoreType
		data    string
		running bool // the API server of this node uses it
		change  func(*Task, *etcdtest.MemoryStore)
		code    faults.Code
		keeps   bool // the service
	}{
		"Empty":        {reason: "a new cluster", kind: config.Postgres, keeps: true},
		"Ours":         {reason: "the phase again", kind: config.Postgres, data: certificate, running: true, keeps: true},
		"OursNotBegun": {reason: "another machine has the CA's cluster", kind: config.Postgres, data: certificate, code: faults.CodePreflight},
		"Another":      {reason: "both clusters would break", kind: config.Postgres, data: other, code: faults.CodePreflight},
		"AnotherLater": {reason: "the settings were changed", kind: config.Postgres, data: other, running: true, code: faults.CodePreflight, keeps: true},
		"Join":         {reason: "the cluster's own", kind: config.MySQL, data: certificate, change: func(t *Task, _ *etcdtest.MemoryStore) { t.Joining = true }, keeps: true},
		"JoinEmpty":    {reason: "another database than that of the cluster", kind: config.MySQL, change: func(t *Task, _ *etcdtest.MemoryStore) { t.Joining = true }, code: faults.CodePreflight},
		"JoinAnother":  {reason: "the same, and nobody must drop that data", kind: config.Postgres, data: other, change: func(t *Task, _ *etcdtest.MemoryStore) { t.Joining = true }, code: faults.CodePreflight},
		"JoinMoved": {reason: "the cluster moves to etcd", kind: config.Postgres, data: certificate, change: func(t *Task, _ *etcdtest.MemoryStore) {
			t.Joining, t.Current = true, func(context.Context) error { return faults.CodeUnsafe.Fault("it moves", nil, "wait") }
		}, code: faults.CodeUnsafe},
		"Galera":        {reason: "revisions would have gaps", kind: config.MySQL, change: func(_ *Task, s *etcdtest.MemoryStore) { s.Stride = 2 }, code: faults.CodePreflight},
		"MySQL":         {reason: "a single server", kind: config.MySQL, keeps: true},
		"NoPassword":    {reason: "the file is missing", kind: config.Postgres, change: func(t *Task, _ *etcdtest.MemoryStore) { t.Datastore.PasswordFile = "/none" }, code: faults.CodePreflight},
		"NotInstalled":  {reason: "kine is missing", kind: config.SQLite, change: func(t *Task, _ *etcdtest.MemoryStore) { t.Program = "" }, code: faults.CodePreflight},
		"SQLiteAnother": {reason: "the file of an earlier cluster", kind: config.SQLite, data: other, code: faults.CodePreflight},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			task, h, s := plane(t, of(c.kind))
			if c.data != "" {
				s.Put(witness, []byte(c.data))
			}
			if c.running {
				check(t, h.WriteFile(t.Context(), manifest, nil, 0o600))
			}
			if c.change != nil {
				c.change(task, s)
			}
			_, err := run(t, task, Phase())
			var fault *faults.Fault
			if (err == nil) != (c.code == 0) || err != nil && (!errors.As(err, &fault) || fault.Exit != c.code || len(fault.Fixes) == 0) {
				t.Fatalf("%s: %v, want code %d", c.reason, err, c.code)
			}
			if err != nil && strings.Contains(err.Error(), "p@ss") {
				t.Errorf("the error shows the password: %v", err)
			}
			if Installed(t.Context(), h) != c.keeps {
				t.Errorf("%s: the service is there: %v", c.reason, !c.keeps)
			}
			if err != nil {
				return
			}
			if kind, err := run(t, task, Phase()); kind != workflow.Unchanged || err != nil {
				t.Errorf("again: %s, %v", kind, err)
			}
		})
	}
}

func TestChecks(t *testing.T) {
	cases := map[string]struct {
		kind   config.DatastoreType
		change func(*testing.T, *Task, *hosttest.Memory)
		says   string // "" is fine
	}{
		"Good": {kind: config.Postgres},
		"OpenPassword": {config.Postgres, func(t *testing.T, _ *Task, h *hosttest.Memory) {
			check(t, h.WriteFile(t.Context(), passwordFile, nil, 0o644))
		}, "0644"},
		"Silent": {config.MySQL, func(_ *testing.T, task *Task, _ *hosttest.Memory) {
			task.Connect = func(_ context.Context, _, address string) (net.Conn, error) {
				return nil, errors.New("refused by " + address)
			}
		}, "refused by db.example.com:3306"},
		"Port": {config.SQLite, func(_ *testing.T, task *Task, _ *hosttest.Memory) {
			task.Listen = func(address string) error { return errors.New(address + " is taken") }
		}, "127.0.0.1:2379 is taken"},
		"OldData": {config.SQLite, func(t *testing.T, _ *Task, h *hosttest.Memory) {
			check(t, h.WriteFile(t.Context(), nodefiles.SQLiteFile, nil, 0o600))
		}, "mv /var/lib/kine/state.db*"},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			task, h, _ := plane(t, of(c.kind))
			if c.change != nil {
				c.change(t, task, h)
			}
			err := task.Checks()[0].Run(t.Context())
			var text string
			if err != nil {
				text = err.Error()
				var fault *faults.Fault
				if errors.As(err, &fault) {
					text += strings.Join(fault.Fixes.Texts(), "\n")
				}
			}
			if (err == nil) != (c.says == "") || !strings.Contains(text, c.says) {
				t.Errorf("%v, want %q", err, c.says)
			}
		})
	}
}

func TestLosesData(t *testing.T) {
	for _, c := range []struct {
		path, version string
		want          bool
	}{
		{module, "v0.17.5", true},
		{module, "v0.17.6-0.20260901000000-0123456789ab", true},
		{module, "v0.17.6", false},
		{module, "v0.18.0", false},
		{module, "(devel)", false},
		{"example.com/other", "v0.1.0", false},
	} {
		if got := losesData(debug.Module{Path: c.path, Version: c.version}); got != c.want {
			t.Errorf("%s %s: %v, want %v", c.path, c.version, got, c.want)
		}
	}
}

// TestReset: the data of SQLite is moved, and a second reset has nothing to do.
func TestReset(t *testing.T) {
	task, h, _ := plane(t, of(config.SQLite))
	_, err := run(t, task, Phase())
	check(t, err)
	check(t, h.WriteFile(t.Context(), nodefiles.SQLiteFile, []byte("data"), 0o600))
	_, err = run(t, task, ResetPhase())
	check(t, err)
	if data, err := h.ReadFile(t.Context(), task.Backup+"/state.db"); string(data) != "data" || err != nil || Installed(t.Context(), h) {
		t.Errorf("%q in %s, %v", data, task.Backup, err)
	}
	if kind, err := run(t, task, ResetPhase()); kind != workflow.Unchanged || err != nil {
		t.Errorf("again: %s, %v", kind, err)
	}
}

// killed is a machine on which a reset ends after some changes.
type killed struct {
	*hosttest.Memory
	left int
}

func (k *killed) Rename(ctx context.Context, from, to string) error {
	if k.left--; k.left < 0 {
		return errors.New("killed")
	}
	return k.Memory.Rename(ctx, from, to)
}

// TestResetKilled: wherever a reset is killed, the files of SQLite stay together.
func TestResetKilled(t *testing.T) {
	for left := range 3 {
		task, h, _ := plane(t, of(config.SQLite))
		for _, suffix := range []string{"", "-shm", "-wal"} {
			check(t, h.WriteFile(t.Context(), nodefiles.SQLiteFile+suffix, nil, 0o600))
		}
		task.Host = &killed{h, left}
		if _, err := run(t, task, ResetPhase()); err == nil {
			t.Fatal("it was not killed")
		}
		task.Host, task.Now = h, time.Now
		_, err := run(t, task, ResetPhase())
		check(t, err)
		if info, err := h.Stat(t.Context(), task.Backup); err != nil || len(info.Names) != 3 {
			t.Errorf("killed after %d files: the backup has %q, %v", left, info.Names, err)
		}
	}
}

// TestAgain: an init that ended while kine started can be repeated, although kine has made its database.
func TestAgain(t *testing.T) {
	for name, killed := range map[string]bool{"Killed": true, "Failed": false} {
		t.Run(name, func(t *testing.T) {
			task, h, s := plane(t, of(config.SQLite))
			h.HandleService(nodefiles.KineUnit, func(a host.ServiceAction) error {
				if a == host.RestartService {
					s.Answer(config.KineURL, etcd.Probed{HasLeader: true})
					check(t, h.WriteFile(t.Context(), nodefiles.SQLiteFile, nil, 0o600))
				}
				return nil
			})
			if !killed {
				task.Limit = time.Millisecond
				task.Store = func(context.Context) (etcd.Store, func() error, error) { return nil, nil, etcd.ErrUnreachable }
			}
			if _, err := run(t, task, Phase()); (err == nil) != killed {
				t.Fatal(err)
			}
			check(t, task.Checks()[0].Run(t.Context()))
		})
	}
}

// TestResetMigration: an interrupted migration leaves no password, and nothing that the next one would
// take for its own.
func TestResetMigration(t *testing.T) {
	task, h, _ := plane(t, of(config.Postgres))
	for _, file := range []string{state.KineBeforeMigration, nodefiles.MigrationDir + "/etcd.yaml"} {
		check(t, h.WriteFile(t.Context(), file, []byte(password), 0o600))
	}
	_, err := run(t, task, ResetPhase())
	if check(t, err); nodefiles.Any(t.Context(), h, state.KineBeforeMigration, nodefiles.MigrationDir) {
		t.Error("files of the migration are left")
	}
}

// TestKeep: what an earlier init has recorded counts, and each other setting is named.
func TestKeep(t *testing.T) {
	recorded := nodefiles.Record{Config: map[string]string{"highAvailability.datastore.type": "sqlite"}}
	c := &config.Cluster{HighAvailability: config.HighAvailability{Datastore: &postgres}}
	if ignored := Keep(&recorded, c); len(ignored) != 5 || *c.Datastore != (config.Datastore{Type: config.SQLite}) {
		t.Errorf("%+v, ignored %q", c.Datastore, ignored)
	}
	if ignored := Keep(&recorded, c); len(ignored) != 0 {
		t.Errorf("nothing differs, and is ignored: %q", ignored)
	}
	c = &config.Cluster{HighAvailability: config.HighAvailability{Datastore: &config.Datastore{Type: config.SQLite}}}
	ignored := Keep(&nodefiles.Record{}, c)
	c.Default()
	if len(ignored) != 1 || c.Datastore != nil || c.Etcd.Local == nil {
		t.Errorf("with data in etcd: %+v, ignored %q", c.Datastore, ignored)
	}
}
