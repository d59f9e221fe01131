package nodefiles

import (
	"context"
	"strings"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/port/host"
)

// The service of kine, which has the API of etcd for another datastore, and its files.
const (
	KineUnit     = "hactl-kine.service"
	KineSettings = config.KubernetesDir + "/kine.env" // has the password of a database
	KineEndpoint = "KINE_ENDPOINT"                    // is the address of the database there
	SQLiteDir    = "/var/lib/kine"
	SQLiteFile   = SQLiteDir + "/state.db"
)

// MigrationDir has the manifest of etcd until a migration from kine ends.
const MigrationDir = "/var/lib/hactl/migration"

// Datastore returns the kind of datastore that this node has instead of etcd, "" if it has
// none.
func Datastore(ctx context.Context, files host.Files) (config.DatastoreType, error) {
	data, err := ReadIfExists(ctx, files, KineSettings)
	_, address, _ := strings.Cut(string(data), "\n"+KineEndpoint+`="`)
	kind, _, _ := strings.Cut(address, "://")
	return config.DatastoreType(kind), err
}
