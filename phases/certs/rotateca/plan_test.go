package rotateca

import (
	"bytes"
	"crypto/x509"
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/certs"
)

func TestBundleKeepsUnrelatedCAs(t *testing.T) {
	old, next, other := newCA("old"), newCA("new").Cert, newCA("other").Cert
	renewed := must(old.Renew(0, time.Now())).Cert
	p := plan{changes: []change{{Anchors: [2]anchor(parseAnchors(certs.EncodeCert(old.Cert, next)))}}}
	for s, want := range map[stage][]*x509.Certificate{
		trust: {renewed, next, other}, sign: {next, renewed, other}, finish: {next, other},
		revert: {renewed, next, other}, withdraw: {renewed, other},
	} {
		if !bytes.Equal(p.bundle(certs.EncodeCert(renewed, other), s), certs.EncodeCert(want...)) {
			t.Errorf("wrong bundle in stage %s", s)
		}
		if unrelated := append([]byte("# ours\n"), certs.EncodeCert(other)...); !bytes.Equal(p.bundle(unrelated, s), unrelated) {
			t.Errorf("stage %s changes an unrelated file", s)
		}
	}
}

func TestParsePlanRefuses(t *testing.T) {
	ca := string(must(json.Marshal(string(certs.EncodeCert(newCA("ca").Cert)))))
	for _, text := range []string{
		``, `[]`, `[{"key":"ca"}]`, `[{"key":"ca","anchors":[CA,"x"]}]`,
		`[{"key":"sa","anchors":[CA,CA]}]`, `[{"key":"../x","anchors":[CA,CA]}]`,
	} {
		if _, err := parsePlan(strings.ReplaceAll(text, "CA", ca)); err == nil {
			t.Errorf("%q is accepted", text)
		}
	}
}
