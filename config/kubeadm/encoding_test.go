package kubeadm

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestMigrateEncodings(t *testing.T) {
	const plain = "apiVersion: kubeadm.k8s.io/v1beta3\n# note\nkind: ClusterConfiguration\n---\n" +
		"apiVersion: hactl.io/v1alpha1\nkind: HighAvailability\n"
	migrate := func(text string) string {
		out, _, err := Migrate("file", []byte(text))
		if err != nil {
			t.Fatal(err)
		}
		return string(out)
	}
	crlf := strings.NewReplacer("\n", "\r\n").Replace
	wide := "\xff\xfe" + strings.Join(strings.Split(plain, ""), "\x00") + "\x00"
	clean := migrate(plain)
	for in, want := range map[string]string{"\ufeff" + plain: clean, wide: clean, crlf(plain): crlf(clean)} {
		if diff := cmp.Diff(want, migrate(in)); diff != "" {
			t.Errorf("%q: -want +got\n%s", in, diff)
		}
	}
}

func TestStoredZone(t *testing.T) {
	docs, err := DecodeStored("stored", []byte(emptyCluster+`apiServer: {certSANs: ["fe80::1%eth0"]}`))
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff([]string{"fe80::1"}, docs.Init.Cluster.APIServerSANs); diff != "" {
		t.Errorf("-want +got\n%s", diff)
	}
}

func TestCauseIsNamed(t *testing.T) {
	const own = "apiVersion: hactl.io/v1alpha1\nkind: HighAvailability\n"
	for file, want := range map[string]string{
		"```yaml\n" + own + "```\n":          "line 1 is a Markdown code fence",
		own + "loadBalancer:\n  routerID:\n": "an empty value",
	} {
		if _, err := Load("file", []byte(file)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}
