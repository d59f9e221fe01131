package datastore

import (
	"context"
	"fmt"
	"net/url"
	"path"
	"strings"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/machine/units"
	"github.com/hactl/hactl/internal/node/nodefiles"
)

const (
	unitFile = units.Dir + nodefiles.KineUnit
	comment  = "# Written by hactl init or join; hactl reset removes it. What is to differ: systemctl edit " + nodefiles.KineUnit

	// Only this node may connect. The API servers of others have their own kine.
	listenAddress  = "127.0.0.1:2379" // as in config.KineURL
	metricsAddress = "127.0.0.1:2381"

	// etcdVersion is the one that kine pretends to be, and the last from which an API server does
	// not expect to hear how far its watches are. What kine says about that can be out of date for
	// good once other control planes write to the database: the caches of a starting API server
	// then never end, and it is never ready (kine v0.17.8, pkg/logstructured/sqllog:
	// currentRev). It also keeps Kubernetes v1.38 from sending updates and deletions without an Else
	// branch, which kine refuses (k8s.io/apiserver v0.38.0, pkg/storage/etcd3/store.go and
	// cacher/delegator.go). kine v0.17.10 mends both, but hosts keep the kine that they have.
	etcdVersion = "3.5.12"

	// connections is how many each kine may have to a database server. PostgreSQL accepts
	// 100 by default, MySQL 151.
	connections = 20
	// After a switchover, kine must leave the former primary. Connections are replaced
	// regularly; the MySQL driver also drops one on which a write is refused as read-only,
	// and the PostgreSQL driver accepts no new one to a standby.
	connectionLifetime = "1m"
	mysqlOptions       = "rejectReadOnly=true"
	postgresOptions    = "target_session_attrs=read-write"
	// sqliteOptions let SQLite write through a log, and make each write safe before it is
	// acknowledged. kine has none of them if there is a path.
	sqliteOptions = "?_journal_mode=WAL&_busy_timeout=30000&_synchronous=FULL&_txlock=immediate&cache=shared"
)

// unit is the unit file. Secrets are in the settings.
func (t *Task) unit(context.Context) ([]byte, error) {
	if t.Program == "" {
		return nil, notInstalled()
	}
	in := func(name string) string { return path.Join(t.CertDir, "etcd", name) }
	d := t.Datastore
	command := []string{
		t.Program, "--listen-address=" + listenAddress,
		"--server-cert-file=" + in("server.crt"), "--server-key-file=" + in("server.key"), "--trusted-ca-file=" + in("ca.crt"),
		// Without an address, all networks could read the metrics.
		"--metrics-bind-address=" + metricsAddress, "--metrics-ignore-tls-config",
		"--emulated-etcd-version=" + etcdVersion,
	}
	sandbox := units.Sandbox{Strict: true}
	if d.Type == config.SQLite {
		sandbox.Write = []string{nodefiles.SQLiteDir}
	} else {
		// Changes through the other control planes are seen after this time.
		command = append(command, "--datastore-poll-interval=100ms", fmt.Sprintf("--datastore-max-open-connections=%d", connections))
		command = append(command, "--datastore-connection-max-lifetime="+connectionLifetime)
		for _, f := range []struct{ flag, file string }{{"ca-file", d.CAFile}, {"cert-file", d.CertFile}, {"key-file", d.KeyFile}} {
			if f.file != "" {
				command = append(command, "--"+f.flag+"="+f.file)
			}
		}
	}
	return units.Service{
		Comment: comment, Description: "Datastore of this node's API server", Documentation: "https://github.com/hactl/hactl/blob/main/docs/datastores.md",
		Command: command, RestartSec: "1s",
		Unit: []units.Setting{{Name: "Before", Value: config.KubeletUnit}, {Name: "StartLimitIntervalSec", Value: "0"}},
		Service: []units.Setting{
			{Name: "EnvironmentFile", Value: nodefiles.KineSettings}, {Name: "LimitNOFILE", Value: "65536"}, {Name: "OOMScoreAdjust", Value: "-999"},
			// While it waits for a database server, kine does not end by itself.
			{Name: "TimeoutStopSec", Value: "5s"},
		},
		Sandbox: sandbox,
	}.Render()
}

// settings is the environment file, which alone holds the password.
func (t *Task) settings(ctx context.Context) ([]byte, error) {
	address, err := t.address(ctx)
	if err != nil {
		return nil, err
	}
	return []byte("# Written by hactl.\n" + nodefiles.KineEndpoint + "=\"" + escapes.Replace(address) + "\"\n"), nil
}

// escapes are those of a quoted value in an environment file, see systemd.exec(5).
var escapes = strings.NewReplacer(`\`, `\\`, `"`, `\"`, "$", `\$`, "`", "\\`")

// address is the datastore as kine takes it, with the password.
func (t *Task) address(ctx context.Context) (string, error) {
	d := t.Datastore
	if d.Type == config.SQLite {
		return "sqlite://" + nodefiles.SQLiteFile + sqliteOptions, nil
	}
	server, database, err := d.Address()
	if err != nil {
		return "", err
	}
	password, err := t.password(ctx)
	if err != nil {
		return "", err
	}
	if d.Type == config.MySQL { // takes the password as it is, up to the last @
		return fmt.Sprintf("mysql://%s:%s@tcp(%s)/%s?%s", d.User, password, server, database, mysqlOptions), nil
	}
	u := url.URL{Scheme: "postgres", Host: server.String(), Path: "/" + database, User: url.User(d.User), RawQuery: postgresOptions}
	if password != "" {
		u.User = url.UserPassword(d.User, password)
	}
	return u.String(), nil
}
