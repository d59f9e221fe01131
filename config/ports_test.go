package config

import "testing"

func TestParsePortList(t *testing.T) {
	for text, want := range map[string]PortList{"": "", "16443, 8443,8443": "8443,16443", "65535": "65535"} {
		if got, err := ParsePortList(text); err != nil || got != want {
			t.Errorf("%q: got %q, %v, want %q", text, got, err, want)
		}
	}
	for _, text := range []string{"0", "65536", "-1", "8443,", "https", "8443\nbind *:22"} {
		if got, err := ParsePortList(text); err == nil {
			t.Errorf("%q is accepted as %q", text, got)
		}
	}
}

func TestPortsKeptFrom(t *testing.T) {
	at := func(port uint16, lb *LoadBalancer, previous PortList) *Cluster {
		c := &Cluster{ControlPlaneEndpoint: HostPort{Host: "10.0.0.100", Port: port}}
		c.LoadBalancer = lb
		c.PreviousPorts = previous
		return c
	}
	own := &LoadBalancer{}
	for name, c := range map[string]struct {
		before, after *Cluster
		want          PortList
	}{
		"Change":              {before: at(8443, own, ""), after: at(16443, own, ""), want: "8443"},
		"SecondChange":        {before: at(16443, own, "8443"), after: at(17443, own, ""), want: "8443,16443"},
		"NoChange":            {before: at(16443, own, "8443"), after: at(16443, own, ""), want: "8443"},
		"ImpliedPort":         {before: at(0, nil, ""), after: at(16443, nil, ""), want: "6443"},
		"ImpliedPortIsStated": {before: at(0, nil, ""), after: at(6443, nil, ""), want: ""},
		"FirstEndpoint":       {before: &Cluster{}, after: at(16443, nil, ""), want: ""},
		"OntoControlPlanes":   {before: at(6443, nil, "443"), after: at(16443, own, ""), want: ""},
	} {
		if got := c.after.PortsKeptFrom(c.before, DefaultBindPort); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
