//go:build linux

package main

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestSettings(t *testing.T) {
	for _, c := range []struct{ name, reason, balancers, machines, want string }{
		{"All", "the other speed is only measured with the first load balancer", "", "", "readyz as-is, tcp as-is, silent as-is, virtual as-is, readyz half"},
		{"Half", "a single speed applies to all load balancers", "virtual,tcp", "half", "tcp half, virtual half"},
		{"UnknownBalancer", "the error has the flag", "nginx", "", "--balancers"},
		{"UnknownMachine", "the error has the flag", "", "half,double", "--machines"},
	} {
		t.Run(c.name, func(t *testing.T) {
			list, err := settings(c.balancers, c.machines)
			if err != nil {
				if !strings.HasPrefix(err.Error(), c.want) {
					t.Error(err)
				}
				return
			}
			var got []string
			for _, s := range list {
				got = append(got, s.balancer.name+" "+s.speed.name)
			}
			if diff := cmp.Diff(c.want, strings.Join(got, ", ")); diff != "" {
				t.Errorf("%s: -want +got\n%s", c.reason, diff)
			}
		})
	}
}

func TestConfigure(t *testing.T) {
	const conf = "frontend api\n    bind :6443\n    default_backend control-planes\n\nbackend control-planes\n    balance roundrobin\n" +
		"    option httpchk\n    http-check expect rstatus ^(200|401)$\n    default-server check check-ssl inter 500ms\n    server cp-1 10.77.0.21:6443\n"
	for _, b := range balancers {
		if b.change == nil {
			continue
		}
		got, err := b.configure(conf)
		if err != nil {
			t.Error(err)
		}
		if !strings.Contains(got, b.to) || !strings.HasSuffix(got, "\n    server cp-1 10.77.0.21:6443\n") {
			t.Errorf("%s: %s", b, got)
		}
		if _, err := b.configure("global\n"); err == nil {
			t.Errorf("%s: no error for a configuration without the replaced part", b)
		}
	}
}

// TestReplace completes a record with a series that was measured later.
func TestReplace(t *testing.T) {
	r := exampleRecord()
	r.replace(series{Balancer: "tcp", Speed: "as-is", Pairs: make([]pair, 7)})
	r.replace(series{Balancer: "silent", Speed: "as-is"})
	var got []string
	for _, s := range r.Series {
		got = append(got, s.Balancer+" "+s.Speed)
	}
	if diff := cmp.Diff([]string{"readyz as-is", "tcp as-is", "silent as-is", "readyz half"}, got); diff != "" || len(r.Series[1].Pairs) != 7 {
		t.Errorf("%d pairs; -want +got\n%s", len(r.Series[1].Pairs), diff)
	}
}
