package release

import (
	"strings"
	"testing"
	"time"
)

func TestDefaultsHaveNoKnownFlaw(t *testing.T) {
	for s, p := range projects {
		for i, l := range p.lines {
			if i > 0 && !Older(p.lines[i-1].Newest, l.Newest) || Older(l.Newest, l.Fixed) || MinorsApart(l.Fixed, l.Newest) > 0 {
				t.Errorf("%s: %+v is out of order", s, l)
			}
		}
		if s != EtcdServer && (s.Default() == "" || s.Flaw(s.Default()) != "") {
			t.Errorf("new hosts get %s %q, which %s", s, s.Default(), s.Flaw(s.Default()))
		}
	}
	for _, r := range All() {
		if tag := Etcd(r.Etcd).NewestTag(); EtcdServer.Flaw(tag) != "" || Etcd(tag).Minor() != Etcd(r.Etcd).Minor() {
			t.Errorf("a new cluster of %s gets etcd %s", r.Version, tag)
		}
	}
}

func TestJudge(t *testing.T) {
	for name, c := range map[string]struct {
		software             Software
		version, day         string
		problem, patch, cure string
	}{
		"FlawedTag":      {EtcdServer, "3.6.8-0", "2027-01-08", etcdFlaw, "3.6.18", "3.6.18"},
		"Step":           {EtcdServer, "3.5.32", "2027-01-08", etcdFlaw, "3.5.37", "3.5.37"},
		"FirstFixed":     {EtcdServer, "3.7.1", "2027-01-08", "", "", ""},
		"StaysInItsLine": {Containerd, "v2.4.3", "2027-01-08", containerdFlaw, "v2.4.4", "v2.4.4"},
		"LastDay":        {Containerd, "v2.4.4", "2027-05-16", "", "", ""},
		"NeverGoesBack":  {Containerd, "v2.4.4", "2027-05-17", "has had no support since 2027-05-16", "", ""},
		"SkipsNoLine":    {Containerd, "v2.1.4", "2027-01-08", "has had no support since 2026-07-03", "", "v2.2.10"},
		"FixInNextLine":  {Helm, "v4.2.0", "2027-01-08", helmFlaw, "", "v4.3.3"},
		"UnknownLine":    {Runc, "v1.9.0", "2027-01-08", "", "", ""},
		"NoVersion":      {Runc, "", "2027-01-08", "", "", ""},
	} {
		now, err := time.Parse(time.DateOnly, c.day)
		if err != nil {
			t.Fatal(err)
		}
		problem, cure := c.software.Judge(c.version, now)
		if patch := c.software.Patch(c.version); problem != c.problem || patch != c.patch || cure != c.cure {
			t.Errorf("%s: the problem is %q, the patch %q, and the cure %q", name, problem, patch, cure)
		}
	}
}

// All releases of hactl have installed these versions.
func TestEarlierDefaultsHaveAWayOut(t *testing.T) {
	if flaw := Kine.Flaw("v0.17.8"); flaw != "" {
		t.Errorf("no upgrade replaces kine v0.17.8, which %s", flaw)
	}
	for s, version := range map[Software]string{Helm: "v4.2.0", Flannel: "v0.28.11"} {
		if _, cure := s.Judge(version, time.Time{}); cure != s.Default() {
			t.Errorf("hosts go from %s %s to the default, but the cure is %q", s, version, cure)
		}
	}
}

func TestPatchTags(t *testing.T) {
	for e, want := range map[Etcd]string{
		"3.7.1-0": "3.7.5-0 3.7.4-0 3.7.3-0 3.7.2-0 3.7.1-0 3.7.0-0",
		"3.4.30":  "", "v0.29.0": "", "latest": "",
	} {
		if got := strings.Join(e.PatchTags(), " "); got != want {
			t.Errorf("%s: got %q, want %q", e, got, want)
		}
	}
}
