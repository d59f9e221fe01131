package lbfiles

import (
	"net/netip"
	"slices"
	"testing"
)

func TestFilesHaveAllPorts(t *testing.T) {
	servers := []Server{{Name: "cp-1", Address: netip.MustParseAddrPort("10.0.0.11:6443")}}
	others := []uint16{443, 8443}
	nginx := Nginx{Port: 16443, OtherPorts: others, Servers: servers}
	for name, render := range map[string]func() ([]byte, error){
		"HAProxy":        HAProxy{Port: 16443, OtherPorts: others, Servers: servers}.Render,
		"HAProxyIPv6":    HAProxy{Port: 16443, OtherPorts: others, Servers: servers, IPv6: true}.Render,
		"Nginx":          nginx.Render,
		"NginxDualStack": nginx.RenderDualStack,
	} {
		file, err := render()
		if err != nil {
			t.Fatal(err)
		}
		if got := Ports(file); !slices.Equal(got, []uint16{16443, 443, 8443}) {
			t.Errorf("%s listens on %v:\n%s", name, got, file)
		}
	}
}
