package health

import (
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/controlplane/survival"
	"github.com/hactl/hactl/internal/nodeinfo"
)

func textOf(t *testing.T, s *Status) string {
	t.Helper()
	var text strings.Builder
	if err := s.Text(&text); err != nil {
		t.Fatal(err)
	}
	return text.String()
}

func addressOf(host, address string) survival.Address {
	return survival.Address{Address: address, Fixed: true, Holders: []survival.Holder{{Host: host, State: survival.Up, Servers: []string{host}}}}
}

func TestFirstLines(t *testing.T) {
	const steps = "the-endpoint-is-lost"
	loseB := func(r *Report) { r.APIServers.Items[2].State = Timeout }
	for name, c := range map[string]struct {
		probe      Reach
		addresses  []survival.Address
		change     func(*Report)
		down       string
		begins     string
		says, lack []string
	}{
		"AddressOfADeadHost": {
			probe: Timeout, addresses: []survival.Address{addressOf("b", "10.0.0.12")}, change: loseB, down: "b",
			begins: "b does not answer.\n  API servers run, but the API cannot be reached at its endpoint api.example.com:6443 (timeout).",
			says:   []string{"why  10.0.0.12 belongs to b, which does not answer", "bring back b, or follow", steps},
			lack:   []string{"API works", "firewall", "if one host fails"},
		},
		"OneAddressOfAName": {
			probe: OK, addresses: []survival.Address{addressOf("a", "10.0.0.11"), addressOf("b", "10.0.0.12")}, change: loseB, down: "b",
			begins: "b does not answer.\n  The API works, but none of these may fail now: a.",
			says:   []string{"The endpoint's address 10.0.0.12 belongs to b", steps}, lack: []string{"10.0.0.11 belongs"},
		},
		"BorrowedAddress": {
			probe: OK, addresses: []survival.Address{addressOf("b", "10.0.0.12")}, change: loseB, down: "b",
			begins: "b does not answer.\n  The API works, but", lack: []string{steps},
		},
		"UnknownHolder": {
			probe: Timeout, begins: "API servers run, but", says: []string{"firewall", steps}, lack: []string{"belongs", "keep working"},
		},
		"RefusedUser": {
			probe: OK, change: func(r *Report) { r.Nodes = Nodes{Error: "forbidden", Forbidden: true} }, down: "b",
			begins: "b does not answer.\n  The API works",
		},
		"EtcdIsNotKnown": {
			probe: OK, change: func(r *Report) { r.Etcd.Error = "no certificate" }, down: "b",
			begins: "b does not answer.\n  The API works, but it is not known", lack: []string{"API keeps working"},
		},
		"OutOfTime": {
			probe: OK, change: func(r *Report) { r.Incomplete = true },
			begins: "Some checks have run out of time", lack: []string{"Nothing needs attention"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := threeReadyNodes().Report
			r.APIServers.Items[0].State = c.probe
			if c.addresses != nil {
				r.EndpointAddresses = c.addresses
			}
			if c.change != nil {
				c.change(r)
			}
			s := NewStatus(r)
			if c.down != "" {
				s.MarkDown(c.down, nodeinfo.Exposure{})
			}
			s.Weigh(r.Picture())
			s.Predict(nil)
			text := textOf(t, s)
			if !strings.HasPrefix(text, c.begins) {
				t.Errorf("want %q first:\n%s", c.begins, text)
			}
			for _, want := range c.says {
				if !strings.Contains(text, want) {
					t.Errorf("want %q:\n%s", want, text)
				}
			}
			for _, wrong := range c.lack {
				if strings.Contains(text, wrong) {
					t.Errorf("%q is not known, or wrong:\n%s", wrong, text)
				}
			}
		})
	}
}

func TestAnEndpointIsNotDeadIfAllServersAreAsSlow(t *testing.T) {
	r := threeReadyNodes().Report
	for i := range r.APIServers.Items {
		r.APIServers.Items[i].State = Timeout
	}
	if now := r.Picture().Now(); now.Answer != survival.Unknown {
		t.Errorf("whether the API works: %+v", now)
	}
	r.APIServers.Items[1].State = OK
	if now := r.Picture().Now(); now.Answer != survival.No || now.Need != survival.Endpoint {
		t.Errorf("whether the API works if only the endpoint is late: %+v", now)
	}
}

func TestAReadyServerShowsThatSilentMembersMayOnlyBeSlow(t *testing.T) {
	r := threeReadyNodes().Report
	r.Nodes = Nodes{Error: "no answer in time"}
	for i := range r.Etcd.Members {
		r.Etcd.Members[i].Error = "no answer in time"
	}
	if now := r.Picture().Now(); now.Answer != survival.Yes {
		t.Errorf("whether the API works: %+v", now)
	}
}
