package clustertest

import (
	"slices"
	"strings"

	"github.com/hactl/hactl/internal/node/recreate"
)

// SavedNamespace is the only one that simulated snapshots have. Its YAML is larger than a host's other answers may be.
const SavedNamespace = "shop"

// getObjects is etcd snapshot get.
func (p *process) getObjects() error {
	if err := p.openSnapshot(); err != nil {
		return err
	}
	r := recreate.Result{YAML: "# read on " + p.m.Hostname + "\n" + strings.Repeat(" ", 17<<20), Objects: 1}
	if !slices.Contains(p.values("--namespace"), SavedNamespace) {
		r = recreate.Result{Problems: []recreate.Remark{{What: "the snapshot has no objects"}}, Missing: true}
		p.code = 1
	}
	p.result = `{"time":` + encode(p.describe(p.argv[4]).Time) + "," + encode(r)[1:]
	return nil
}
