package firewall

import (
	"errors"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/port/host/hosttest"
)

func prefixes(texts ...string) (list []netip.Prefix) {
	for _, text := range texts {
		list = append(list, netip.MustParsePrefix(text))
	}
	return list
}

func TestUFWOpensARouteOnlyFromItsSourceToPods(t *testing.T) {
	routes := Routes(prefixes("10.0.9.0/24", "10.0.8.1/32", "::/0"), prefixes("10.244.0.0/16", "fd00:10::/56"))
	const want = "ufw route allow from 10.0.9.0/24 to 10.244.0.0/16 && ufw route allow from 10.0.8.1 to 10.244.0.0/16 && " +
		"ufw route allow to fd00:10::/56"
	if got := UFW.Command(routes...); got != want {
		t.Errorf("got %s", got)
	}
}

func TestFirewalldIsReloadedOnlyIfThatLosesNothing(t *testing.T) {
	const saved = "public\n  interfaces: \n  ports: 22/tcp 80/tcp\n"
	const running = "public (active)\n  interfaces: eth0\n  ports: 80/tcp 22/tcp\n"
	for name, c := range map[string]struct {
		policies, zones        string
		isNode, reloads, fails bool
	}{
		"NewHost":     {zones: running, reloads: true},
		"UnsavedPort": {zones: strings.Replace(running, "80/tcp", "80/tcp 81/tcp", 1), fails: true},
		"Node":        {zones: running, isNode: true, fails: true},
		"HasPolicy":   {policies: routePolicy, isNode: true},
	} {
		h := hosttest.NewMemory()
		if c.isNode {
			if err := h.WriteFile(t.Context(), nodefiles.Conf("kubelet.conf"), nil, 0o600); err != nil {
				t.Fatal(err)
			}
		}
		var calls []string
		h.Handle("firewall-cmd", func(argv []string) ([]byte, error) {
			call := strings.Join(argv[1:], " ")
			calls = append(calls, call)
			if strings.Contains(call, "ingress-zone") && strings.Contains(call, "egress-zone") {
				return nil, errors.New("argument --add-egress-zone: not allowed with argument --add-ingress-zone")
			}
			answers := map[string]string{"--list-all-zones": c.zones, "--permanent --list-all-zones": saved, "--get-policies": c.policies}
			return []byte(answers[call]), nil
		})
		err := Firewalld.Open(t.Context(), h, "", Routes(prefixes("10.0.9.0/24"), prefixes("10.244.0.0/16"))...)
		if (err != nil) != c.fails || slices.Contains(calls, "--reload") != c.reloads {
			t.Errorf("%s: %v, after %q", name, err, calls)
		}
		if strings.Contains(strings.Join(calls, " "), "trusted") {
			t.Errorf("%s: the source reaches all ports: %q", name, calls)
		}
	}
}
