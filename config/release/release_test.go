package release

import (
	"os"
	"strings"
	"testing"
	"time"
)

func TestLookup(t *testing.T) {
	newest := Newest().Minor()
	for _, c := range []struct {
		version, nearest  string
		known, old, later bool
	}{
		{"v1.29.15", "1.30", false, true, false},
		{"v1.4.0", "1.30", false, true, false},
		{"v1.30.0-rc.1", "1.30", true, false, false},
		{"v1.33.12+vendor.1", "1.33", true, false, false},
		{"stable-1.34", "1.34", true, false, false},
		{"v" + newest + ".99", newest, true, false, false},
		{"v1.99.0", newest, false, false, true},
		{"v2.30.0", newest, false, false, true},
		{"stable-1", Default().Minor(), false, false, false},
	} {
		r, known := Of(c.version)
		if r.Minor() != c.nearest || known != c.known || TooOld(c.version) != c.old || TooNew(c.version) != c.later {
			t.Errorf("got %s, known %t, old %t, new %t; want %+v", r.Minor(), known, TooOld(c.version), TooNew(c.version), c)
		}
	}
}

func TestTableHasNoGap(t *testing.T) {
	for _, r := range All() {
		if _, ok := Etcd(r.Etcd).Record(); !ok {
			t.Errorf("%s: etcd %s has no record", r.Version, r.Etcd)
		}
		if r.Includes(DropSandboxFlag) == r.Traits.Has(SandboxFlag) ||
			r.Includes(MoveCRISocket) != r.Enabled(LocalCRISocket, nil) ||
			r.Includes(UseLocalAPIServer) != r.Enabled(LocalKubelet, nil) {
			t.Errorf("%s: an upgraded node would differ from a new one", r.Version)
		}
		if next, ok := r.Next(); ok && parse(next.Version).Minor() != parse(r.Version).Minor()+1 {
			t.Errorf("%s follows %s", next.Version, r.Version)
		}
	}
}

func TestGateCountsOnlyWhileItCanBeSet(t *testing.T) {
	for _, c := range []struct {
		minor       string
		given, want bool
	}{
		{"1.31", true, false}, {"1.32", true, true}, {"1.35", false, false}, {"1.36", false, true}, {"1.37", false, true},
	} {
		if got := Nearest(c.minor).Enabled(LocalCRISocket, map[string]bool{LocalCRISocket: c.given}); got != c.want {
			t.Errorf("got %t, want %+v", got, c)
		}
	}
}

func TestImageTagIsNotAPrerelease(t *testing.T) {
	if !Etcd("3.6.0-0").HasGates() || Etcd("v3.5.32").HasGates() || Older("3.5.32-0", "3.5.32") {
		t.Error("a tag must count as the release that it is built from")
	}
}

func TestDocumentedDefaults(t *testing.T) {
	page, err := os.ReadFile("../../docs/requirements.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, r := range All() {
		row := strings.Join([]string{r.Version, r.Etcd, r.CoreDNS, r.Pause, r.MinExternalEtcd}, " | ")
		if !strings.Contains(string(page), row) {
			t.Errorf("docs/requirements.md lacks the row | %s |", row)
		}
	}
}

func TestSupportEnded(t *testing.T) {
	now := time.Date(2027, 2, 28, 23, 0, 0, 0, time.UTC)
	for version, want := range map[string]string{"v1.34.3": "2026-10-27", "v1.35.4": "", "v1.38.0": "", "v1.99.0": "", "": ""} {
		if got := SupportEnded(version, now); got != want {
			t.Errorf("%s: got %q, want %q", version, got, want)
		}
	}
}
