package datastore

import (
	"regexp"
	"testing"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/release"
)

// Hosts keep kine v0.17.8. Both of its bugs need an API server that takes it for etcd 3.5.13 or later.
func TestUnitAvoidsTheBugsOfAnEarlierKine(t *testing.T) {
	for _, kind := range []config.DatastoreType{config.SQLite, config.Postgres, config.MySQL} {
		task, _, _ := plane(t, of(kind))
		unit, err := task.unit(t.Context())
		check(t, err)
		claim := regexp.MustCompile(`--emulated-etcd-version=([\d.]+)`).FindSubmatch(unit)
		if claim == nil || !release.Older(string(claim[1]), "3.5.13") {
			t.Errorf("%s:\n%s", kind, unit)
		}
	}
}
