package certs

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/apptest"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/testing/goldentest"
	"github.com/hactl/hactl/phases/certs/certarchive"
)

// What a node shares, and which files its API server names besides, is told
// by its static pods, without an API server that answers.
func TestCertsTravelFromTheManifests(t *testing.T) {
	const enc = "/etc/kubernetes/enc.yaml"
	synctest.Test(t, func(t *testing.T) {
		w := apptest.NewWorld(t)
		in := apptest.Input()
		in.Config.Cluster.APIServer.ExtraArgs = []config.Arg{{Name: "encryption-provider-config", Value: enc}}
		in.Config.Cluster.APIServer.ExtraVolumes = []config.HostPathMount{{Name: "enc", HostPath: enc, MountPath: enc, ReadOnly: true}}
		w.File(enc, "kind: EncryptionConfiguration", 0o600)
		if _, _, err := w.Init(t.Context(), in, nil); err != nil {
			t.Fatal(app.Explain(err))
		}
		before := w.Snapshot()
		r, err := Export(t.Context(), &app.App{Ports: w.Ports()}, ExportInput{Directory: "/root/certs"}, apptest.Silent)
		if err != nil {
			t.Fatal(app.Explain(err))
		}
		if diff := cmp.Diff([]string{enc}, r.AlsoNeeded); diff != "" {
			t.Errorf("also needed: -want +got\n%s", diff)
		}
		if want := "ca.crt ca.key front-proxy-ca.crt front-proxy-ca.key sa.pub sa.key etcd/ca.crt etcd/ca.key"; strings.Join(r.Files, " ") != want {
			t.Errorf("exported %v, want %s", r.Files, want)
		}
		after := w.Snapshot()
		for name := range after {
			if strings.HasPrefix(name, "/root/certs") {
				delete(after, name)
			}
		}
		delete(after, "/root")
		delete(before, "/root")
		if diff := cmp.Diff(before, after); diff != "" {
			t.Errorf("export changes something: -before +after\n%s", diff)
		}
		// On the node itself all of it is right, also its own certificates.
		v, err := Verify(t.Context(), &app.App{Ports: w.Ports()}, VerifyInput{})
		if err != nil || !v.Good || v.Directory != "/etc/kubernetes/pki" {
			t.Errorf("verify on the node itself: %+v, %v", v, err)
		}
		about := func(v *VerifyResult, file string) bool {
			return slices.ContainsFunc(v.Files, func(f certarchive.Finding) bool { return f.File == file })
		}
		const kubelet = "/var/lib/kubelet/config.yaml"
		if about(v, kubelet) {
			t.Errorf("%s is reported with its usual mode", kubelet)
		}
		w.File(kubelet, "kind: KubeletConfiguration", 0o644)
		v, err = Verify(t.Context(), &app.App{Ports: w.Ports()}, VerifyInput{})
		if err != nil || !v.Good || !about(v, kubelet) {
			t.Errorf("verify with a kubelet's file that all may read: %+v, %v", v, err)
		}
	})
}

// Everything was copied by mistake: another node refuses it with the list.
func TestCertsOfAnotherNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := apptest.NewWorld(t)
		if _, _, err := w.Init(t.Context(), apptest.Input(), nil); err != nil {
			t.Fatal(app.Explain(err))
		}
		cp2 := apptest.NewWorld(t)
		for name, content := range w.Snapshot() {
			if below, ok := strings.CutPrefix(name, "/etc/kubernetes/pki/"); ok && content[0] != 'd' {
				data, err := w.Host.ReadFile(t.Context(), name)
				if err != nil {
					t.Fatal(err)
				}
				cp2.File("/root/copy/"+below, string(data), 0o600)
			}
		}
		node := Node{Name: "cp-2", Address: apptest.Input().Config.Local.Address.Next()}
		before := cp2.Snapshot()
		_, err := Import(t.Context(), &app.App{Ports: cp2.Ports()}, ImportInput{Node: node, From: "/root/copy", Allow: []string{config.KubernetesDir}}, apptest.Silent)
		var findings certarchive.Findings
		if !errors.As(err, &findings) || app.Explain(err).Code != faults.CodeUnsafe {
			t.Fatalf("import of everything: %v", err)
		}
		for _, want := range []string{"apiserver.crt", "apiserver.key", "etcd/server.crt", "etcd/peer.key", "front-proxy-client.crt"} {
			if !slices.ContainsFunc(findings, func(f certarchive.Finding) bool { return f.File == want && f.State == certarchive.Unwanted }) {
				t.Errorf("the list lacks %s:\n%v", want, findings)
			}
		}
		if diff := cmp.Diff(before, cp2.Snapshot()); diff != "" {
			t.Errorf("what was refused changes something: -before +after\n%s", diff)
		}
	})
}

func TestCertsResults(t *testing.T) {
	files := []string{"ca.crt", "ca.key"}
	imported := ImportResult{From: "/root/hactl-certs.age", Files: []certarchive.ImportedFile{{Path: "/etc/kubernetes/pki/ca.crt", State: "unchanged"}, {Path: "/etc/kubernetes/pki/ca.key", State: "installed"}}, etcd: "stacked"}
	dry := imported
	dry.DryRun, dry.ExternalCA = true, true
	unproven := dry
	unproven.Hashes = []certarchive.Hash{{SHA256: "0123", Path: "/etc/kubernetes/pki/sa.pub"}}
	address, end := netip.MustParseAddr("10.0.0.11"), time.Date(2027, 11, 21, 4, 0, 0, 0, time.UTC)
	good := VerifyResult{
		Directory: "/etc/kubernetes/pki", Node: "cp-1", Address: &address, Etcd: "stacked", Good: true,
		Files: certarchive.Findings{{File: "ca.crt", State: certarchive.Good, Expires: &end}, {File: "ca.key", State: certarchive.Good}},
	}
	bad := good
	bad.Good, bad.Address = false, nil
	bad.Files = append(slices.Clone(good.Files), certarchive.Finding{File: "apiserver.crt", State: certarchive.Unwanted, Problem: true, Why: "each node makes its own", Fix: "rm /etc/kubernetes/pki/apiserver.crt"})
	var all strings.Builder
	for _, c := range []struct {
		name, reason string
		result       interface{ Text(io.Writer) error }
	}{
		{"Archive", "encrypted", &ExportResult{File: "/root/hactl-certs.age", Files: files, etcd: "stacked"}},
		{"Directory", "in the clear, with another file that is needed", &ExportResult{Directory: "/root/certs", etcd: "stacked", Files: files, AlsoNeeded: []string{"/etc/kubernetes/enc.yaml"}}},
		{"ExternalCA", "without the key, with the extra file", &ExportResult{File: "/root/x.age", Files: files[:1], ExternalCA: true, Extra: []string{"/etc/kubernetes/enc.yaml"}, etcd: "external"}},
		{"Imported", "one file was there", &imported},
		{"WouldImport", "a dry run, of an external CA", &dry},
		{"ForRecipient", "with an external CA", &ExportResult{File: "/root/x.age", Files: files[:1], ExternalCA: true, Hashes: unproven.Hashes, etcd: "stacked"}},
		{"FromAnyone", "nothing proves who wrote it", &unproven},
		{"Good", "nothing to do", &good},
		{"Bad", "one file too many", &bad},
	} {
		fmt.Fprintf(&all, "# %s: %s\n", c.name, c.reason)
		if err := c.result.Text(&all); err != nil {
			t.Fatal(err)
		}
		data, err := json.MarshalIndent(c.result, "", "  ")
		if err != nil {
			t.Fatal(err)
		}
		fmt.Fprintf(&all, "%s\n\n", data)
	}
	goldentest.Check(t, "certsfiles.golden", all.String())
}
