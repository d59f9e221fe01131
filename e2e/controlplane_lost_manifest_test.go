//go:build linux && e2e && soak

package e2e

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

// TestLostManifest writes the API server's manifest and certificate of a joined control plane
// again, without flags. Its host name and default route are not those of its Node.
func TestLostManifest(t *testing.T) {
	t.Parallel()
	const manifest = "/etc/kubernetes/manifests/kube-apiserver.yaml"
	lab, _ := balanced(t, "lostmanifest", 0, "apiServer: {extraArgs: [{name: event-ttl, value: 2h}]}\n")
	cp := lab.Node("cp-2")
	written := func() string {
		return must(t, cp, "sh", "-c", "cat "+manifest+" && openssl x509 -noout -ext subjectAltName -in "+pkiDir+"/apiserver.crt")
	}
	serves := func(want bool) {
		t.Helper()
		eventually(t, 2*time.Minute, "the API server to start or stop", func() (bool, string) {
			o := run(t, cp, "curl", "-sk", "--max-time", "2", "https://"+cp.Address().String()+":6443/readyz")
			return (o.stdout == "ok") == want, o.stdout
		})
	}
	before := written()
	must(t, cp, "sh", "-ec", `hostname renamed
		ip link add uplink type veth peer name uplink-peer
		ip link set uplink up; ip link set uplink-peer up
		ip address add 192.0.2.2/24 dev uplink
		ip route replace default via 192.0.2.1
		rm `+manifest+" "+pkiDir+"/apiserver.crt "+pkiDir+"/apiserver.key")
	serves(false)

	for _, phase := range []string{"certs apiserver", "control-plane apiserver"} {
		mustHactl(t, cp, strings.Fields("init phase "+phase)...)
	}

	if diff := cmp.Diff(before, written()); diff != "" {
		t.Errorf("-before +after\n%s", diff)
	}
	serves(true)
}
