package health

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/certs/nodecerts"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/nodeinfo"
)

func briefText(t *testing.T, s *Status) string {
	t.Helper()
	s.Brief = true
	var out strings.Builder
	if err := s.Text(&out); err != nil {
		t.Fatal(err)
	}
	return out.String()
}

func TestBriefTextHidesNothingThatIsWrong(t *testing.T) {
	for want, change := range map[string]func(*Status){
		"no answer":         func(s *Status) { s.Etcd.Members = []Member{{Name: "a", Error: "timeout"}} },
		"refused":           func(s *Status) { s.APIServers.Items[1].State = Refused },
		"unknown servers":   func(s *Status) { s.APIServers.Error = "unknown servers" },
		"unreadable files":  func(s *Status) { s.Certificates.Error = "unreadable files" },
		"forbidden tokens":  func(s *Status) { s.Tokens.Error = "forbidden tokens" },
		"starting":          func(s *Status) { s.KubeVIP = []nodeinfo.KubeVIP{{Node: "a", State: "starting"}} },
		"expires in 3d":     func(s *Status) { s.Findings = []faults.Finding{{What: "ca.crt expires in 3d"}} },
		"advice: slow disk": func(s *Status) { s.Advice = faults.Words("slow disk") },
		"ok, cordoned":      func(s *Status) { s.Nodes.Items[0].Cordoned = true },
		"(no expiry)":       func(s *Status) { s.Tokens.Items = []Token{{ID: "abcdef"}} },
		"uploaded":          func(s *Status) { s.Uploaded.There = true },
		"snapshot        none": func(s *Status) {
			s.Snapshots = &Snapshots{AwaitsFirst: true}
		},
		"valid for 40d on a; renewal is off": func(s *Status) {
			s.Certificates.Items = []nodecerts.Certificate{{Expires: new(s.At.Add(40 * 24 * time.Hour))}}
			s.Renewal = &Renewal{}
		},
	} {
		s := threeReadyNodes()
		if text := briefText(t, s); strings.Contains(text, want) {
			t.Errorf("%q is there from the start:\n%s", want, text)
		}
		change(s)
		if text := briefText(t, s); !strings.Contains(text, want) {
			t.Errorf("want %q in:\n%s", want, text)
		}
	}
}

func TestBriefTextHasOneRowForEachMachine(t *testing.T) {
	s := threeReadyNodes()
	s.Nodes.Items[0].Address = "10.0.0.1"
	s.Nodes.Items[0].Roles = []string{"control-plane"}
	s.Etcd.Members = []Member{{Name: "etcd1", Address: "10.0.0.1", Role: Leader}, {Name: "etcd2", Address: "10.0.0.9", Role: Follower}}
	for i := range 100 {
		s.Nodes.Items = append(s.Nodes.Items, Node{Name: fmt.Sprint("w", i), Ready: true, Cordoned: i == 70})
	}
	const want = `HOST   ROLE           ADDRESS   VERSION  ETCD      STATE
a      control-plane  10.0.0.1  -        leader    ok
w70    worker         -         -        -         ok, cordoned
etcd2  etcd           10.0.0.9  -        follower  ok
and 101 more workers, which are ok
`
	if text := briefText(t, s); !strings.Contains(text, want) {
		t.Errorf("want:\n%s\nin:\n%s", want, text)
	}
}
