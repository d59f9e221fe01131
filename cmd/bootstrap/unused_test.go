package bootstrap

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/pflag"

	"github.com/hactl/hactl/cmd/cli"
)

// A command warns of each document of its file that only init uses.
func TestUnusedDocuments(t *testing.T) {
	const others = "---\napiVersion: kubelet.config.k8s.io/v1beta1\nkind: KubeletConfiguration\nmaxPods: 50\n" +
		"---\napiVersion: kubeproxy.config.k8s.io/v1alpha1\nkind: KubeProxyConfiguration\n" +
		"---\napiVersion: kubeadm.k8s.io/v1beta4\nkind: ClusterConfiguration\n" +
		"---\napiVersion: kubeadm.k8s.io/v1beta4\nkind: InitConfiguration\n"
	kinds := []string{"ClusterConfiguration", "KubeletConfiguration", "KubeProxyConfiguration"}
	const head = "apiVersion: kubeadm.k8s.io/v1beta4\nkind: "
	for name, c := range map[string]struct {
		file     string
		warnings func(file string) ([]string, error)
		want     []string
	}{
		"Join": {head + "JoinConfiguration\ndiscovery: {file: {kubeConfigPath: /a}}\n" + others, func(file string) ([]string, error) {
			f := &joinFlags{config: file}
			in, err := f.input(nodeFlags(), "", &cli.Program{})
			return in.Warnings, err
		}, kinds},
		"Init": {others, func(file string) ([]string, error) {
			f := &initFlags{config: file}
			in, err := f.input(nodeFlags(), &cli.Program{})
			return in.Warnings, err
		}, nil},
	} {
		t.Run(name, func(t *testing.T) {
			file := filepath.Join(t.TempDir(), "a.yaml")
			if err := os.WriteFile(file, []byte(c.file), 0o600); err != nil {
				t.Fatal(err)
			}
			got, err := c.warnings(file)
			if err != nil || len(got) != len(c.want) {
				t.Fatalf("%d warnings %q (%v), want %d", len(got), got, err, len(c.want))
			}
			for i, kind := range c.want {
				if !strings.Contains(got[i], kind+" is not used beside "+name+"Configuration") {
					t.Errorf("%q does not name %s", got[i], kind)
				}
			}
		})
	}
}

// nodeFlags returns the flags that commands read the origin of.
func nodeFlags() *pflag.FlagSet {
	flags := pflag.NewFlagSet("", pflag.ContinueOnError)
	flags.String("node-name", "", "")
	return flags
}
