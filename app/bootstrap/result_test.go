package bootstrap

import (
	"encoding/json"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/testing/goldentest"
)

func TestResult(t *testing.T) {
	expires := time.Date(2026, 11, 21, 6, 0, 0, 0, time.Local)
	join := &JoinResult{
		Token: "TOKEN", CAHash: "sha256:0123", Worker: "hactl join lb:6443 --token TOKEN",
		ControlPlane: "hactl join lb:6443 --token TOKEN --control-plane --certificate-key KEY",
	}
	plain := &JoinResult{CAHash: "sha256:0123", Worker: "hactl join lb:6443 --token <token>", ControlPlane: "hactl join lb:6443 --control-plane"}
	alone := &JoinResult{CAHash: "sha256:0123", Worker: "hactl join 10.0.0.11:6443"}
	base := InitResult{Node: "cp-1", KubernetesVersion: "v1.37.1", Endpoint: "lb:6443", Kubeconfig: "/etc/kubernetes/admin.conf"}
	cases := []struct {
		name, reason string
		change       func(*InitResult)
	}{
		{"Uploaded", "further control planes can join at once", func(r *InitResult) {
			r.Join, r.CertificateKey, r.CertificatesExpire = join, "KEY", &expires
		}},
		{"NotUploaded", "the certificates come first", func(r *InitResult) { r.Join = plain }},
		{"OneNode", "without an endpoint there is no second control plane", func(r *InitResult) { r.Join = alone }},
		{"NoToken", "show-join-command was skipped", func(*InitResult) {}},
		{"OnlyCerts", "upload-certs alone shows its key", func(r *InitResult) { r.only, r.CertificateKey = true, "KEY" }},
		{"OnlyPhase", "most phases alone have nothing to show", func(r *InitResult) { r.only = true }},
	}
	var all strings.Builder
	for _, c := range cases {
		r := base
		c.change(&r)
		fmt.Fprintf(&all, "# %s: %s\n", c.name, c.reason)
		if err := r.Text(&all); err != nil {
			t.Fatal(err)
		}
		data, err := json.MarshalIndent(r, "", "  ")
		if err != nil {
			t.Fatal(err)
		}
		fmt.Fprintf(&all, "%s\n\n", data)
	}
	// The text has the zone of this machine, the object the time in full.
	zone := regexp.MustCompile(`(06:00:00) [A-Z0-9+-]+|"2026-11-21T06:00:00[^"]*"`)
	goldentest.Check(t, "result.golden", zone.ReplaceAllString(all.String(), "(06:00 here)"))
}
