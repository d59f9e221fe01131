// Package datastore is the phase family of datastores other than etcd: SQLite on the only
// control plane, or a PostgreSQL or MySQL server for several. On each control plane, kine
// has the API of etcd for the API server. The family owns kine's service and its settings.
// It refuses a database with the data of another cluster, and never removes data.
package datastore

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"regexp"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/release"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/controlplane/apiprobe"
	"github.com/hactl/hactl/internal/etcd/dataowner"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/machine/crashlog"
	"github.com/hactl/hactl/internal/machine/units"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/wait"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/templates/staticpod"
)

// Program is the name of the program that must be installed.
const Program = "kine"

const (
	// prefix is how all keys of a cluster begin.
	prefix = "/registry/"
	// maxRestarts is how often kine may end before it counts as broken.
	maxRestarts = 3
	again       = "then run the same command again"
)

// Task is the input of the phases.
type Task struct {
	Host host.Host
	// Datastore is nil if the data is in etcd. CertDir is the certificates directory.
	Datastore *config.Datastore
	CertDir   string
	// Program is the path of kine, "" if it is not installed.
	Program string
	// Store opens what kine serves on this node. The caller calls the returned function to
	// close it.
	Store func(context.Context) (etcd.Store, func() error, error)
	// Connect reaches a database server.
	Connect apiprobe.Dial
	// Listen tries whether an address is free.
	Listen func(address string) error
	// Joining says that the cluster exists, and must be what the database holds.
	Joining bool
	// IsNew says that this run creates the cluster, and does not bring one back.
	IsNew bool
	// Resume, unless it is nil, lets an init go on with the data of this node's cluster, if it accepts that.
	Resume func(ctx context.Context, store etcd.Store, prefix string) error
	// Restoring says that an interrupted restore may have written a part of the data.
	Restoring bool
	// Current returns a fault if the cluster may use another datastore by now. It is nil unless
	// Joining.
	Current func(context.Context) error
	Limit   time.Duration
	Now     func() time.Time
	// Imagined says that no service is really started: a dry run.
	Imagined bool

	// Backup is where ResetPhase has moved the data of SQLite, "" for nowhere. Server is the
	// kind of database server that keeps the data, "" for none.
	Backup string
	Server config.DatastoreType
}

// Phase starts kine.
func Phase() workflow.Phase[Task] {
	return workflow.Phase[Task]{
		Name: "datastore", Title: "connect to the datastore",
		Flags:  []string{"datastore", "datastore-cafile", "datastore-certfile", "datastore-endpoint", "datastore-keyfile", "datastore-password-file", "datastore-user"},
		Reads:  []string{path.Join(config.DefaultCertsDir, "etcd/{server.crt,server.key,ca.crt}")},
		Writes: []string{unitFile, nodefiles.KineSettings, nodefiles.SQLiteDir},
		Skip: func(t *Task) string {
			if t.Datastore == nil {
				return "the data is in etcd"
			}
			return ""
		},
		Observe: observe, Apply: apply,
	}
}

func observe(ctx context.Context, t *Task) (workflow.State, error) {
	for file, render := range map[string]func(context.Context) ([]byte, error){unitFile: t.unit, nodefiles.KineSettings: t.settings} {
		want, err := render(ctx)
		if err != nil {
			return workflow.Missing, err
		}
		if have, err := nodefiles.ReadIfExists(ctx, t.Host, file); err != nil || !bytes.Equal(have, want) {
			return workflow.Missing, err
		}
	}
	status, err := t.Host.Services().Status(ctx, nodefiles.KineUnit)
	if err != nil || !status.Active || !status.Enabled || t.Imagined {
		return workflow.DoneIf(status.Active && status.Enabled, err)
	}
	err = t.judge(ctx)
	if errors.Is(err, etcd.ErrUnreachable) {
		return workflow.Missing, nil
	}
	return workflow.DoneIf(err == nil, err)
}

func apply(ctx context.Context, t *Task) error {
	unit, err := t.unit(ctx)
	if err != nil {
		return err
	}
	settings, err := t.settings(ctx)
	if err != nil {
		return err
	}
	isNew := t.Datastore.Type == config.SQLite && !nodefiles.Any(ctx, t.Host, nodefiles.SQLiteFile)
	if t.Datastore.Type == config.SQLite {
		if err := t.Host.Mkdir(ctx, nodefiles.SQLiteDir, 0o700); err != nil {
			return err
		}
	}
	if err := t.Host.WriteFile(ctx, nodefiles.KineSettings, settings, 0o600); err != nil {
		return err
	}
	status, err := t.Host.Services().Status(ctx, nodefiles.KineUnit)
	if err != nil {
		return err
	}
	if err := units.Start(ctx, t.Host, unitFile, unit); err != nil || t.Imagined {
		return err
	}
	err = wait.For(ctx, t.Limit, wait.Condition{What: "kine answers with the data of " + t.name(), LimitName: "timeouts.etcdAPICall", Check: func(ctx context.Context) (bool, string, error) {
		err := t.judge(ctx)
		if !errors.Is(err, etcd.ErrUnreachable) {
			return err == nil, "", err
		}
		return false, t.lastError(ctx), crashlog.ServiceCrashed(ctx, t.Host, Program, nodefiles.KineUnit, status.Restarts, maxRestarts)
	}})
	if err != nil && !t.inUse(ctx) {
		// Nothing on this node has used it. The password must not stay, nor a service that
		// keeps trying.
		err = errors.Join(err, t.remove(context.WithoutCancel(ctx)))
		if isNew { // or the next run would take it for the data of a cluster
			err = errors.Join(err, t.Host.RemoveAll(context.WithoutCancel(ctx), nodefiles.SQLiteFile, nodefiles.SQLiteFile+"-shm", nodefiles.SQLiteFile+"-wal"))
		}
	}
	var late *wait.TimeoutError
	if errors.As(err, &late) {
		return faults.CodeTimeout.Fault("kine does not reach "+t.name(), err, "see its log: journalctl -u hactl-kine -n 50", again)
	}
	return err
}

// name is the datastore for people.
func (t *Task) name() string {
	if t.Datastore.Type == config.SQLite {
		return nodefiles.SQLiteFile
	}
	return string(t.Datastore.Type) + " at " + t.Datastore.Endpoint
}

// lastError is the end of kine's log: it never gives up on a database server.
func (t *Task) lastError(ctx context.Context) string {
	lines := crashlog.Journal(ctx, t.Host, nodefiles.KineUnit)
	if len(lines) == 0 {
		return ""
	}
	plain := colors.ReplaceAllString(lines[len(lines)-1], "")
	return strings.Map(func(r rune) rune {
		if unicode.IsPrint(r) {
			return r
		}
		return -1
	}, plain)
}

// colors match what kine adds for terminals.
var colors = regexp.MustCompile(`\x1b\[[0-9;]*m`)

// inUse reports whether an API server of this node uses kine.
func (t *Task) inUse(ctx context.Context) bool {
	return nodefiles.Any(ctx, t.Host, staticpod.Path(config.ManifestsDir, "kube-apiserver"))
}

func (t *Task) remove(ctx context.Context) error {
	return errors.Join(units.Remove(ctx, t.Host, unitFile), t.Host.Remove(ctx, nodefiles.KineSettings))
}

// judge refuses a database that this cluster must not use.
func (t *Task) judge(ctx context.Context) error {
	if err := t.checkCurrent(ctx); err != nil {
		return err
	}
	store, hangUp, err := t.Store(ctx)
	if err != nil {
		return err
	}
	defer func() { _ = hangUp() }()
	keys, whose, err := dataowner.Look(ctx, store, prefix, func(ctx context.Context) ([]byte, error) {
		return t.Host.ReadFile(ctx, path.Join(t.CertDir, "ca.crt"))
	})
	switch {
	case err != nil:
		return err
	case t.Joining && (whose == dataowner.Nobody || whose == dataowner.Another):
		return refuse(t.name()+" does not have the data of this cluster", errors.New("the other control planes must use another database"),
			"compare datastore with ConfigMap kube-system/hactl-config, and with "+nodefiles.KineSettings+" on a control plane")
	case t.Resume != nil && (whose == dataowner.Ours || whose == dataowner.Unknown):
		return t.Resume(ctx, store, prefix)
	case whose == dataowner.Another || whose != dataowner.Nobody && !t.Joining && !t.Restoring && !t.inUse(ctx):
		return t.occupied(keys, whose)
	case whose == dataowner.Nobody && t.Datastore.Type == config.MySQL:
		return steps(ctx, store)
	}
	return nil
}

func (t *Task) checkCurrent(ctx context.Context) error {
	if t.Current == nil {
		return nil
	}
	return t.Current(ctx)
}

// occupied is the fault for a database with other data.
func (t *Task) occupied(keys int64, whose dataowner.Owner) error {
	fixes := []faults.Action{
		faults.Say("use another database: datastore.endpoint"),
		faults.Say("if nobody needs the data, drop the table kine there, " + again),
	}
	if whose == dataowner.Ours {
		fixes = slices.Insert(fixes, 0, faults.Say("if all control planes are lost, and this one is to go on with the data: --allow-existing-etcd-data"))
	}
	if t.Datastore.Type == config.SQLite {
		fixes = []faults.Action{
			faults.Here.Run("keep the data, and begin without", setAside),
			faults.Say(again),
		}
	}
	what := fmt.Sprintf("%s has the data of a cluster: %d keys", t.name(), keys)
	return faults.CodePreflight.Fault(what, errors.New(whose.String())).With(fixes...)
}

const setAside = "mkdir " + nodefiles.SQLiteDir + "/before && mv " + nodefiles.SQLiteFile + "* " + nodefiles.SQLiteDir + "/before"

// steps refuses a MySQL server that leaves numbers out, as those of a cluster of such servers
// do: kine's revisions are these numbers, and watches would wait for each that is missing.
func steps(ctx context.Context, store etcd.Store) error {
	const key = prefix + "health" // kine's own
	value, found, err := store.Read(ctx, key)
	if err != nil || !found {
		return err
	}
	var before int64
	for i := range 4 {
		revision, err := store.Write(ctx, key, value)
		if err != nil {
			return err
		}
		if i > 0 && revision == before+1 {
			return nil
		}
		before = revision
	}
	return refuse("the database server leaves numbers out when it counts rows", errors.New("auto_increment_increment is not 1, as with Galera and other clusters of several primary servers"),
		"set auto_increment_increment=1 on the server", "with Galera, also set wsrep_auto_increment_control=OFF, and let all control planes use the same server", again)
}

func refuse(what string, why error, fixes ...string) error {
	return faults.CodePreflight.Fault(what, why, fixes...)
}

// Checks are those of preflight. They connect to the server, but do not log in: only kine
// can, and it would create its table.
func (t *Task) Checks() []faults.Check {
	if t.Datastore == nil {
		return nil
	}
	return []faults.Check{{Name: "Datastore", Run: t.preflight}, {Name: "DatastoreTLS", Run: t.checkTLS}}
}

func (t *Task) preflight(ctx context.Context) error {
	if err := t.checkCurrent(ctx); err != nil {
		return err
	}
	if t.Program == "" {
		return notInstalled()
	}
	if err := t.checkVersion(ctx); err != nil {
		return err
	}
	if status, err := t.Host.Services().Status(ctx, nodefiles.KineUnit); err == nil && !status.Active {
		for _, address := range []string{listenAddress, metricsAddress} {
			if err := t.Listen(address); err != nil {
				return refuse("kine cannot listen on "+address, err, "see what does: ss -ltnp", "stop it, "+again)
			}
		}
	}
	if t.Datastore.Type == config.SQLite {
		// With settings, an interrupted run has started kine. The phase then reads the database.
		if nodefiles.Any(ctx, t.Host, nodefiles.SQLiteFile) && !t.inUse(ctx) && !nodefiles.Any(ctx, t.Host, nodefiles.KineSettings) {
			return faults.CodePreflight.Fault("there is the data of a cluster in "+nodefiles.SQLiteFile, nil).With(
				faults.Here.Run("keep it, and begin without", setAside),
				faults.Say(again))
		}
		return nil
	}
	var errs []error
	for _, file := range t.Datastore.Files() {
		info, err := t.Host.Stat(ctx, file)
		switch {
		case errors.Is(err, fs.ErrNotExist) && t.Joining: // comes with the certificates
		case err != nil:
			errs = append(errs, refuse("the datastore needs "+file, err, "copy it here", "or correct datastore in HighAvailability"))
		case (file == t.Datastore.PasswordFile || file == t.Datastore.KeyFile) && info.Mode.Perm()&0o077 != 0:
			errs = append(errs, refuse(fmt.Sprintf("other users can read %s: its mode is %04o", file, info.Mode.Perm()), nil, "chmod 600 "+file))
		default:
			errs = append(errs, t.checkContent(ctx, file))
		}
	}
	server, _, err := t.Datastore.Address()
	if err != nil {
		return errors.Join(append(errs, err)...)
	}
	ctx, cancel := context.WithTimeout(ctx, connectLimit)
	defer cancel()
	conn, err := t.Connect(ctx, "tcp", server.String())
	if err != nil {
		return errors.Join(append(errs, refuse("the database server "+server.String()+" does not answer", err,
			"see whether it runs, and listens on that address", "open its port to this machine"))...)
	}
	return errors.Join(append(errs, conn.Close())...)
}

const connectLimit = 5 * time.Second

func notInstalled() error {
	return refuse("kine is not installed on this machine", errors.New("API servers need it to use another datastore than etcd"), install...)
}

var install = []string{
	"where there is no kine, init and join install it with --prepare, and so does: hactl node prepare --config FILE",
	"or build it, on a machine with Go: CGO_ENABLED=0 go install " + module + "@" + release.Kine.Default() + ", and copy $(go env GOPATH)/bin/kine to /usr/local/bin here",
	"or get it from https://" + module + "/releases, " + again,
}

// NotShared is the fault for a further control plane of a cluster that keeps its data in
// SQLite.
func NotShared() error {
	return refuse("the cluster keeps its data in SQLite, in a file of its only control plane", nil,
		"move the data to etcd, on that control plane: hactl datastore migrate --to etcd", "or join this machine as a worker: without --control-plane")
}

// Keep gives the configuration the datastore that an earlier init of this node has recorded,
// and returns a warning for each setting that it replaces.
func Keep(r *nodefiles.Record, c *config.Cluster) []string {
	const setting = "highAvailability.datastore."
	has := func(name string) string { return r.Config[setting+name] }
	now := config.Datastore{
		Type: config.DatastoreType(cmp.Or(has("type"), string(config.EtcdStore))), Endpoint: has("endpoint"), User: has("user"),
		PasswordFile: has("passwordFile"), CAFile: has("caFile"), CertFile: has("certFile"), KeyFile: has("keyFile"),
	}
	given := c.Datastore
	if given == nil && now.Type == config.EtcdStore {
		return nil
	}
	c.Datastore, c.Etcd = &now, config.Etcd{} // the latter follows from the former
	if given == nil {
		return nil
	}
	var ignored []string
	for _, s := range []struct{ name, given, now string }{
		{"type", string(given.Type), string(now.Type)}, {"endpoint", given.Endpoint, now.Endpoint}, {"user", given.User, now.User},
		{"passwordFile", given.PasswordFile, now.PasswordFile}, {"caFile", given.CAFile, now.CAFile},
		{"certFile", given.CertFile, now.CertFile}, {"keyFile", given.KeyFile, now.KeyFile},
	} {
		if s.given != "" && s.given != s.now {
			ignored = append(ignored, fmt.Sprintf("datastore.%s %q is ignored: this node already has its data in %s", s.name, s.given, now.Type))
		}
	}
	return ignored
}
