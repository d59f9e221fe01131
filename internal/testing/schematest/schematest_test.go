package schematest

import (
	"encoding/json"
	"net/netip"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

type Detail struct {
	Name  int `json:"name"`
	Count int `json:"count"`
}

type sample struct {
	*Detail
	Name    string          `json:"name"`
	Address netip.Addr      `json:"address,omitzero"`
	Time    *time.Time      `json:"time,omitempty"`
	Ready   map[string]bool `json:"ready"`
	Ignored string          `json:"-"`
}

func TestOutputMatchesEncoding(t *testing.T) {
	validate := Validator(t, Output[sample]())
	full := sample{&Detail{1, 2}, "a", netip.IPv6Loopback(), &time.Time{}, map[string]bool{"a": true}, "x"}
	for _, value := range []sample{{}, full} {
		data, err := json.Marshal(value)
		if err == nil {
			err = validate(data)
		}
		if err != nil {
			t.Errorf("%s: %v", data, err)
		}
	}
	for document, valid := range map[string]bool{
		`{"name":"a","ready":null,"added":1}`: true,
		`{"ready":null}`:                      false,
		`{"name":"a","ready":{"a":1}}`:        false,
	} {
		if err := validate([]byte(document)); (err == nil) != valid {
			t.Errorf("%s: %v, want valid: %v", document, err, valid)
		}
	}
}

func TestFacts(t *testing.T) {
	want := []string{
		"$ non-null", "$ object",
		"$.address non-null", "$.address string",
		"$.count integer", "$.count non-null",
		"$.name non-null", "$.name present", "$.name string",
		"$.ready object", "$.ready present", "$.ready.* boolean", "$.ready.* non-null",
		"$.time date-time", "$.time non-null",
	}
	if diff := cmp.Diff(want, Facts(Output[sample]())); diff != "" {
		t.Errorf("-want +got\n%s", diff)
	}
}
