package datastore

import (
	"context"
	"errors"
	"net/netip"
	"strings"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/nodefiles"
)

// checkTLS refuses a new cluster whose database server is not verified. An existing one only gets a warning, because
// it must still be able to grow and to recover.
func (t *Task) checkTLS(ctx context.Context) error {
	server, _, err := t.Datastore.Address()
	isLocal := t.Datastore.Type == config.SQLite || err == nil && isLoopback(server.Host)
	if isLocal || t.Datastore.CAFile != "" {
		return nil
	}
	const risk = "anybody between this node and the database server can read and change the cluster's data"
	hasBegun := t.inUse(ctx) || nodefiles.Any(ctx, t.Host, nodefiles.KineSettings)
	if !t.IsNew || hasBegun {
		return faults.Warningf("datastore.caFile is not set, so %s", risk)
	}
	return refuse("the connection to the database server would not be verified", errors.New(risk),
		"turn on TLS on the server, copy its CA to this machine, and name that file in datastore.caFile")
}

func isLoopback(host string) bool {
	address, err := netip.ParseAddr(host)
	return strings.EqualFold(host, "localhost") || err == nil && address.IsLoopback()
}
