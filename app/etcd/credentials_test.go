package etcd

import (
	"bytes"
	"strings"
	"testing"
	"testing/synctest"

	"filippo.io/age"
	"github.com/google/go-cmp/cmp"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/apptest"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/certs/certarchive"
	"github.com/hactl/hactl/phases/certs/pki"
)

// TestEtcdArchive brings the credentials to a control plane and to a further
// host as archives for a public key.
func TestEtcdArchive(t *testing.T) {
	//lint:ignore SA1019 Most users have this kind of key.
	key, err := age.GenerateX25519Identity()
	if err != nil {
		t.Fatal(err)
	}
	synctest.Test(t, func(t *testing.T) {
		w := apptest.NewEtcdWorld(t)
		first := w.Host("etcd-1", "10.0.0.31")
		if _, err := Run(first, HostInput{}); err != nil {
			t.Fatal(err)
		}
		const archive = "/root/hactl-etcd.age"
		for name, member := range map[string]string{"cp-1": "", "etcd-2": "etcd-2=10.0.0.32"} {
			export := ExportInput{File: archive, Recipients: []string{key.Recipient().String()}, Member: member}
			r, err := Export(t.Context(), &app.App{Ports: first.Ports()}, export, func(workflow.Event) {})
			if err != nil {
				t.Fatal(err)
			}
			var text bytes.Buffer
			if err := r.Text(&text); err != nil {
				t.Fatal(err)
			}
			if want := "hactl etcd credentials import hactl-etcd.age --ca-cert-hash " + r.CACertHash; !strings.Contains(text.String(), want) {
				t.Errorf("the text lacks %q:\n%s", want, text.String())
			}
			if _, err := Export(t.Context(), &app.App{Ports: first.Ports()}, export, func(workflow.Event) {}); app.Explain(err).Code != faults.CodeUnsafe {
				t.Errorf("exported twice into one archive: %v", err)
			}
			second := w.Host(name, "10.0.0.32")
			second.File(archive, string(first.Read(archive)), 0o600)
			in := ImportInput{From: archive, Identities: []config.Secret{config.Secret(key.String())}, Pins: []string{r.CACertHash}, DryRun: true}
			before := second.Snapshot()
			if _, err := Import(t.Context(), &app.App{Ports: second.Ports()}, in, func(workflow.Event) {}); err != nil {
				t.Fatal(err)
			}
			if diff := cmp.Diff(before, second.Snapshot()); diff != "" {
				t.Errorf("the dry run has changed: -before +after\n%s", diff)
			}
			in.DryRun = false
			got, err := Import(t.Context(), &app.App{Ports: second.Ports()}, in, func(workflow.Event) {})
			if err != nil || len(got.Files) != len(r.Files) {
				t.Fatalf("import: %+v, %v", got, err)
			}
			for _, f := range got.Files {
				if f.State != "installed" || len(second.Read(f.Path)) == 0 {
					t.Errorf("%s is %s", f.Path, f.State)
				}
			}
			if err := first.World.Host.Remove(t.Context(), archive); err != nil {
				t.Fatal(err)
			}
		}
	})
}

// TestEtcdFiles: those that travel are those that are made.
func TestEtcdFiles(t *testing.T) {
	members := []string{"etcd/ca.crt"}
	for _, l := range pki.Leaves(&pki.Task{}) {
		if l.Authority == "etcd/ca" && l.Base != "apiserver-etcd-client" {
			members = append(members, l.Base+".crt", l.Base+".key")
		}
	}
	for purpose, want := range map[certarchive.Purpose][]string{certarchive.ForClient: pki.EtcdClientFiles(), certarchive.ForMember: members} {
		if diff := cmp.Diff(want, certarchive.EtcdLayout(apptest.PKIDir, purpose).Names()); diff != "" {
			t.Errorf("%s: -made +travels\n%s", purpose, diff)
		}
	}
}
