package app_test

import (
	"encoding/json"
	"fmt"
	"maps"
	"strings"
	"testing"

	"github.com/rogpeppe/go-internal/txtar"

	appcerts "github.com/hactl/hactl/app/certs"
	"github.com/hactl/hactl/app/encryption"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/phases/health"
	"github.com/hactl/hactl/phases/token"
	"github.com/hactl/hactl/phases/upgrade"
)

// TestReleasedResults decodes results of schema 1 into the types with which hactl cluster reads
// them. No value may be lost or changed on the way. TestReleasedChanges records them.
func TestReleasedResults(t *testing.T) {
	decoders := map[string]func(*testing.T, []byte) []byte{
		"certs-rotate-ca": reencode[appcerts.Rotation], "encryption": reencode[encryption.Result],
		"encryption-status": reencode[encryption.StatusResult], "node-facts": reencode[nodeinfo.Facts],
		"status": reencode[health.Status], "token-create": reencode[token.Created], "upgrade-plan": reencode[upgrade.Plan],
	}
	eachRelease(t, "results.txtar", func(*testing.T, release) {}, func(t *testing.T, r release) {
		for _, f := range txtar.Parse(r.read(t, "results.txtar")).Files {
			schema, _, _ := strings.Cut(f.Name, " ")
			got := leaves("$", decoders[schema](t, f.Data))
			for field, want := range leaves("$", f.Data) {
				if got[field] != want {
					t.Errorf("%s: %s is %q, want %s", f.Name, field, got[field], want)
				}
			}
		}
	})
}

func reencode[T any](t *testing.T, data []byte) []byte {
	result := new(T)
	succeed(t, json.Unmarshal(data, result))
	again, err := json.Marshal(result)
	succeed(t, err)
	return again
}

// leaves returns the strings, numbers and booleans in a JSON value, by their paths.
func leaves(at string, data json.RawMessage) map[string]string {
	var object map[string]json.RawMessage
	var list []json.RawMessage
	if json.Unmarshal(data, &list) == nil {
		object = map[string]json.RawMessage{}
		for i, element := range list {
			object[fmt.Sprint(i)] = element
		}
	} else if json.Unmarshal(data, &object) != nil {
		return map[string]string{at: string(data)}
	}
	found := map[string]string{}
	for name, value := range object {
		maps.Copy(found, leaves(at+"."+name, value))
	}
	return found
}
