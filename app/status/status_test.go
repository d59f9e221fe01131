package status

import (
	"bytes"
	"encoding/json"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/apptest"
	"github.com/hactl/hactl/etcd/etcdtest"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/testing/goldentest"
)

// TestStatusOfOtherCluster: what answers is not the etcd whose data this node
// has.
func TestStatusOfOtherCluster(t *testing.T) {
	apptest.ThreeNodes(t, func(t *testing.T, w *apptest.Trio) {
		w.File("/var/lib/etcd/member/wal/0.wal", string(etcdtest.LogHead(1, 7)), 0o600)
		r, err := Status(t.Context(), &app.App{Ports: w.Ports()}, Input{})
		if err != nil || r.Healthy || !strings.Contains(r.Etcd.Error, "cluster ID") {
			t.Errorf("%+v, %v", r, err)
		}
	})
}

func TestStatus(t *testing.T) {
	cases := map[string]struct {
		reason  string
		change  func(*apptest.Trio)
		healthy bool
	}{
		"healthy": {"all is well", func(*apptest.Trio) {}, true},
		"dead":    {"a machine is gone", func(c *apptest.Trio) { c.Burn(2) }, false},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			apptest.ThreeNodes(t, func(t *testing.T, w *apptest.Trio) {
				c.change(w)
				r, err := Status(t.Context(), &app.App{Ports: w.Ports()}, Input{})
				if err != nil {
					t.Fatal(app.Explain(err))
				}
				if r.Healthy != c.healthy || c.healthy != (len(r.Findings) == 0) {
					t.Errorf("%s: healthy %v, %+v", c.reason, r.Healthy, r.Findings)
				}
				var text bytes.Buffer
				if err := r.Text(&text); err != nil {
					t.Fatal(err)
				}
				for line := range strings.Lines(text.String()) {
					if n := len([]rune(line)); n > 101 && !strings.Contains(line, "fix  ") && !strings.HasPrefix(line, "  ") {
						t.Errorf("%d columns: %s", n, line)
					}
				}
				data, err := json.MarshalIndent(r, "", "  ")
				if err != nil {
					t.Fatal(err)
				}
				if secret := strings.TrimPrefix(apptest.KnownToken, "abcdef."); bytes.Contains(data, []byte(secret)) || strings.Contains(text.String(), secret) {
					t.Error("the status shows the secret of a token")
				}
				goldentest.Check(t, "status-"+name+".txt", text.String())
				goldentest.Check(t, "status-"+name+".json", string(data)+"\n")
				r.Brief = true
				var brief bytes.Buffer
				if err := r.Text(&brief); err != nil {
					t.Fatal(err)
				}
				if c.healthy {
					goldentest.Check(t, "status-brief.txt", brief.String())
				} else if brief.String() != text.String() {
					t.Errorf("details of a cluster in trouble are left out:\n%s", &brief)
				}
			})
		})
	}
}

func TestStatusWithoutCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := apptest.NewWorld(t)
		_, err := Status(t.Context(), &app.App{Ports: w.Ports()}, Input{})
		if err == nil || app.Explain(err).Code != faults.CodeUsage || len(app.Explain(err).Fix) == 0 {
			t.Errorf("a node that knows no cluster: %v", err)
		}
	})
}
