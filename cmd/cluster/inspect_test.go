package cluster

import (
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/cluster"
	"github.com/hactl/hactl/cmd/cli"
	"github.com/hactl/hactl/internal/faults"
)

func TestANameNeedsAChoiceOfGroups(t *testing.T) {
	for flags, refusal := range map[string][]string{
		"--client-name bob":                              {"--org ''", "--org kubeadm:cluster-admins"},
		"--client-name bob --merge":                      {"--org ''"},
		"--client-name= --org=":                          {"--client-name is empty"},
		"--client-name bob --org=":                       nil,
		"--client-name bob --org kubeadm:cluster-admins": nil,
		"--validity-period 1h":                           nil,
	} {
		c := newKubeconfig(&cli.Program{})
		if err := c.ParseFlags(strings.Fields(flags)); err != nil {
			t.Fatal(err)
		}
		err := c.PreRunE(c, nil)
		if (err != nil) != (refusal != nil) {
			t.Fatalf("%s: %v", flags, err)
		}
		for _, want := range refusal {
			if x := app.Explain(err); x.Code != faults.CodeUsage || !strings.Contains(x.String(), want) {
				t.Errorf("%s: want %q in %s", flags, want, x)
			}
		}
	}
}

func TestAnEmptyOrgGivesNoGroup(t *testing.T) {
	c := newKubeconfig(&cli.Program{})
	if err := c.ParseFlags([]string{"--org", ""}); err != nil {
		t.Fatal(err)
	}
	if groups, err := c.Flags().GetStringSlice("org"); err != nil || len(groups) > 0 {
		t.Errorf("the groups are %q: %v", groups, err)
	}
}

func TestTheDefaultCertificateNamesTheOperator(t *testing.T) {
	host, err := os.Hostname()
	if err != nil {
		t.Fatal(err)
	}
	t.Setenv("SUDO_USER", "ann")
	for login, want := range map[string]string{"bob": "bob@" + host, "root": "ann@" + host, "j\xf6rg": "j_rg@" + host} {
		t.Setenv("USER", login)
		u := cluster.User{Name: "hactl-cluster-admin"}
		if err := chooseName(newKubeconfig(&cli.Program{}), &u); err != nil || u.Name != want || u.Alias != "hactl-cluster-admin" {
			t.Errorf("as %s: %+v, %v", login, u, err)
		}
	}
}

func TestTheNextKubeconfigHasNoMoreRights(t *testing.T) {
	for want, u := range map[string]cluster.User{
		"hactl cluster kubeconfig --client-name bob --org ''":    {Name: "bob"},
		"hactl cluster kubeconfig --client-name 'b b' --org dev": {Name: "b b", Groups: []string{"dev"}},
	} {
		c := newKubeconfig(&cli.Program{})
		if err := c.ParseFlags(u.Flags()); err != nil {
			t.Fatal(err)
		}
		if got := renewal(c, u); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestGroupsReachTheControlPlaneAsTheyAre(t *testing.T) {
	for _, want := range [][]string{nil, {"dev", "ops"}, {"CN=dev,OU=it", `a "b"`}, {"dev,kubeadm:cluster-admins"}} {
		c := newKubeconfig(&cli.Program{})
		if err := c.ParseFlags(cluster.User{Name: "-bob", Groups: want}.Flags()); err != nil {
			t.Fatal(err)
		}
		if got, err := c.Flags().GetStringSlice("org"); err != nil || !slices.Equal(got, want) {
			t.Errorf("got the groups %q, want %q: %v", got, want, err)
		}
	}
}
