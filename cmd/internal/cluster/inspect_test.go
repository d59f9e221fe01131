package cluster

import (
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/app/cluster"
	"github.com/hactl/hactl/cmd/cli"
)

func TestANameWithoutAGroupIsAnAdministrator(t *testing.T) {
	bob := cluster.User{Name: "bob", Groups: []string{"kubeadm:cluster-admins"}}
	expires := time.Date(2030, 1, 31, 12, 0, 0, 0, time.Local)
	for flags, want := range map[string]string{
		"--client-name bob": "bob is an administrator of the cluster until 2030-01-31 12:00:00",
		"--client-name bob --org kubeadm:cluster-admins": "",
		"--validity-period 1h":                           "",
	} {
		c := newKubeconfig(&cli.Program{})
		if err := c.ParseFlags(strings.Fields(flags)); err != nil {
			t.Fatal(err)
		}
		if got := administratorWarning(c, bob, expires); (got == "") != (want == "") || !strings.Contains(got, want) {
			t.Errorf("%s: %q", flags, got)
		}
	}
}
