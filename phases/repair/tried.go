package repair

import (
	"context"
	"encoding/json"
	"slices"

	"github.com/hactl/hactl/internal/nodeinfo"
)

const (
	// triedFile has the damage that repairs have left since the last boot. With it, status can say what
	// was tried, instead of advising the same repair again.
	triedFile = "/run/hactl-repair/tried.json"
	// triedLimit is how much of it is read, in bytes.
	triedLimit = 1 << 20
)

func (t *inspector) readTried(ctx context.Context) (list []nodeinfo.Damage) {
	data, _ := t.Host.ReadHead(ctx, triedFile, triedLimit)
	if json.Unmarshal(data, &list) != nil { // it only adds to the evidence
		return nil
	}
	return list
}

// RecordTried replaces the record of a scope with the damage that a repair has left.
func (t *Task) RecordTried(ctx context.Context, scope nodeinfo.Scope, left []nodeinfo.Damage) error {
	list := slices.DeleteFunc(t.readTried(ctx), func(d nodeinfo.Damage) bool {
		return scope == "" || (d.Node == "") == (scope == nodeinfo.ScopeCluster)
	})
	for _, d := range left {
		if len(d.Tried) > 0 {
			list = append(list, d)
		}
	}
	if len(list) == 0 {
		return t.Host.RemoveAll(ctx, triedFile)
	}
	data, err := json.Marshal(list)
	if err != nil {
		return err
	}
	return t.Host.WriteFile(ctx, triedFile, data, 0o600)
}

// WithTried adds to damage what earlier repairs have tried.
func (t *inspector) WithTried(ctx context.Context, list []nodeinfo.Damage) []nodeinfo.Damage {
	if len(list) == 0 {
		return list
	}
	for _, earlier := range t.readTried(ctx) {
		if i := slices.IndexFunc(list, earlier.Unchanged); i >= 0 {
			list[i].Tried, list[i].Fix = earlier.Tried, earlier.Fix
		}
	}
	return list
}
