package rollout

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/kubeadm"
)

// file is the beginning of each file of TestChange.
const file = "apiVersion: kubeadm.k8s.io/v1beta4\nkind: ClusterConfiguration\n"

// own is the beginning of hactl's own document.
const own = "apiVersion: hactl.io/v1alpha1\nkind: HighAvailability\n"

// running returns a cluster that was made with flags, which no file repeats.
func running(t *testing.T, file string) *config.Cluster {
	t.Helper()
	docs, err := kubeadm.LoadShared("cluster", []byte(file))
	if err != nil {
		t.Fatal(err)
	}
	return &docs.Init.Cluster
}

// TestChange: each setting either changes or is refused with what to do instead.
func TestChange(t *testing.T) {
	const made = file + `
kubernetesVersion: v1.37.1
clusterName: prod
controlPlaneEndpoint: lb.example.com:6443
networking: {podSubnet: 10.244.0.0/16, serviceSubnet: 10.97.0.0/16, dnsDomain: prod.local}
apiServer: {certSANs: [old.example.com], extraArgs: [{name: profiling, value: 'false'}]}
`
	cases := map[string]struct {
		reason  string
		file    string
		changes []string // the settings that change
		refused string   // part of the fix
	}{
		"Nothing":     {"the file has what the cluster has", made, nil, ""},
		"Defaults":    {"flags of init are not in the file", file + "apiServer: {certSANs: [old.example.com]}\n", nil, ""},
		"Flag":        {"of a component", file + "apiServer: {certSANs: [old.example.com], extraArgs: [{name: v, value: '2'}]}\n", []string{"apiServer.extraArgs[v].value"}, ""},
		"Name":        {"another one for the certificates", file + "apiServer: {certSANs: [new.example.com]}\n", []string{"apiServer.certSANs"}, ""},
		"Etcd":        {"flags of etcd", file + "apiServer: {certSANs: [old.example.com]}\netcd: {local: {extraArgs: [{name: quota-backend-bytes, value: '8589934592'}]}}\n", []string{"etcd.local.extraArgs[quota-backend-bytes].value"}, ""},
		"Kubelet":     {"the rest of the cluster stays", "apiVersion: kubelet.config.k8s.io/v1beta1\nkind: KubeletConfiguration\nmaxPods: 99\n", []string{"kubeletConfiguration.maxPods"}, ""},
		"KubeProxy":   {"the rest of the cluster stays", "apiVersion: kubeproxy.config.k8s.io/v1alpha1\nkind: KubeProxyConfiguration\nmode: nftables\n", []string{"kubeProxyConfiguration.mode"}, ""},
		"Images":      {"from another registry", file + "apiServer: {certSANs: [old.example.com]}\nimageRepository: registry.example.com\n", []string{"imageRepository"}, ""},
		"Version":     {"by an upgrade", made + "kubernetesVersion: v1.37.2\n", nil, "hactl upgrade apply"},
		"Endpoint":    {"both addresses must work", made + "controlPlaneEndpoint: new.example.com\n", nil, "hactl endpoint set"},
		"Services":    {"they keep their addresses", made + "networking: {podSubnet: 10.244.0.0/16, serviceSubnet: 10.98.0.0/16, dnsDomain: prod.local}\n", nil, "ServiceCIDR"},
		"Pods":        {"nodes keep their ranges", made + "networking: {podSubnet: 10.245.0.0/16, serviceSubnet: 10.97.0.0/16, dnsDomain: prod.local}\n", nil, "new cluster"},
		"Domain":      {"pods have the old one", made + "networking: {podSubnet: 10.244.0.0/16, serviceSubnet: 10.97.0.0/16, dnsDomain: other.local}\n", nil, "coredns"},
		"ClusterName": {"kubeconfigs have it", made + "clusterName: other\n", nil, "rename-context"},
		"Directory":   {"of certificates", made + "certificatesDir: /srv/pki\n", nil, "keep the directory"},
		"CA":          {"the CAs exist", made + "caCertificateValidityPeriod: 100000h0m0s\n", nil, "hactl certs renew ca"},
		"EtcdData":    {"it would stay", made + "etcd: {local: {dataDir: /srv/etcd}}\n", nil, "mount"},
		"Datastore":   {"the data would not move", own + "datastore: {type: postgres, endpoint: 'db.example.com:5432', user: k, passwordFile: /p}\n", nil, "hactl datastore migrate"},
		"EtcdMoves":   {"the data would not", made + "etcd: {external: {endpoints: ['https://10.0.0.31:2379'], caFile: /a, certFile: /b, keyFile: /c}}\n", nil, "--move-etcd"},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			// Later settings replace those of the cluster.
			text := c.file
			if rest, ok := strings.CutPrefix(text, made); ok && rest != "" {
				key, _, _ := strings.Cut(rest, ":")
				var kept []string
				for _, line := range strings.Split(made, "\n") {
					if !strings.HasPrefix(line, key+":") {
						kept = append(kept, line)
					}
				}
				text = strings.Join(kept, "\n") + rest
			}
			docs, err := kubeadm.LoadShared("file", []byte(text))
			if err != nil {
				t.Fatal(err)
			}
			from := running(t, made)
			to := Merge(from, &docs.Init.Cluster, docs.Kinds)
			changes, err := Compare(from, to)
			if err != nil {
				t.Fatal(err)
			}
			err = Refuse(changes, to.Etcd.External != nil)
			if c.refused != "" {
				if fixed, ok := err.(interface{ Fix() []string }); !ok || len(fixed.Fix()) != 1 || !strings.Contains(fixed.Fix()[0], c.refused) {
					t.Errorf("%s: got %v, want one fix with %q", c.reason, err, c.refused)
				}
				return
			}
			var got []string
			for _, change := range changes {
				got = append(got, change.Setting)
			}
			if diff := cmp.Diff(c.changes, got); diff != "" || err != nil {
				t.Errorf("%s: %v, -want +got\n%s", c.reason, err, diff)
			}
		})
	}
}
