package flagcheck_test

import (
	"net/netip"
	"os"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/controlplane/flagcheck"
	"github.com/hactl/hactl/templates/staticpod"
)

func prefixes(list ...string) []netip.Prefix {
	var out []netip.Prefix
	for _, s := range list {
		out = append(out, netip.MustParsePrefix(s))
	}
	return out
}

// pod returns a pod as the control plane has it, reduced to what is judged.
func pod(name string, defaults map[string]string, extra []config.Arg, volumes []config.HostPathMount, mounts ...staticpod.Mount) *corev1.Pod {
	for _, v := range volumes {
		mounts = append(mounts, staticpod.Mount{Name: v.Name, HostPath: v.HostPath, MountPath: v.MountPath, Type: v.PathType})
	}
	return staticpod.Pod{Name: name, Image: "i", CPU: "1m", Command: staticpod.Command(name, defaults, extra), Mounts: mounts}.Object()
}

// node returns what a node of the configuration starts.
func node(change func(*config.Init)) *flagcheck.Node {
	c := config.NewInit()
	c.Cluster.Version = "v1.37.1"
	c.Cluster.Networking.PodSubnets = prefixes("10.244.0.0/16")
	change(c)
	c.Default()
	c.Resolve(config.Facts{Hostname: "cp-1", Address: netip.MustParseAddr("10.0.0.11")})
	cl := &c.Cluster
	n := &flagcheck.Node{Config: c, Kubelet: &cl.Kubelet}
	add := func(name string, defaults map[string]string, c config.Component, mounts ...staticpod.Mount) {
		n.Pods = append(n.Pods, pod(name, defaults, c.ExtraArgs, c.ExtraVolumes, mounts...))
		n.Plain = append(n.Plain, pod(name, defaults, nil, nil, mounts...))
	}
	certs := staticpod.Same("k8s-certs", cl.CertificatesDir, true, corev1.HostPathDirectoryOrCreate)
	services, pods := config.Join(cl.Networking.ServiceSubnets), config.Join(cl.Networking.PodSubnets)
	add("kube-apiserver", map[string]string{
		"advertise-address": c.Local.Address.String(), "service-cluster-ip-range": services, "secure-port": "6443",
		"etcd-servers": "https://127.0.0.1:2379", "tls-cert-file": cl.CertificatesDir + "/apiserver.crt",
	}, cl.APIServer, certs)
	add("kube-controller-manager", map[string]string{"allocate-node-cidrs": "true", "cluster-cidr": pods, "service-cluster-ip-range": services}, cl.ControllerManager, certs)
	add("kube-scheduler", map[string]string{"bind-address": "127.0.0.1"}, cl.Scheduler)
	if l := cl.Etcd.Local; l != nil {
		add("etcd", map[string]string{"name": "cp-1", "data-dir": l.DataDir}, config.Component{ExtraArgs: l.ExtraArgs},
			staticpod.Same("etcd-data", l.DataDir, false, corev1.HostPathDirectoryOrCreate))
	}
	return n
}

func lines(list []config.Problem) []string {
	var out []string
	for _, p := range list {
		out = append(out, p.Path+": "+p.What)
	}
	return out
}

func arg(name, value string) []config.Arg { return []config.Arg{{Name: name, Value: value}} }

func endpoint(c *config.Init) { c.Cluster.ControlPlaneEndpoint.Host = "lb.example.com" }

func TestJudge(t *testing.T) {
	cases := map[string]struct {
		reason             string
		change             func(*config.Init)
		problems, warnings string // a part of each finding, one a line
	}{
		"Defaults": {"nothing is wrong", func(*config.Init) {}, "", ""},
		"Endpoint": {"nor with an endpoint", endpoint, "", ""},
		"LargeServiceRange": {"the earlier allocator has 20 bits", func(c *config.Init) {
			c.Cluster.Version, c.Cluster.Networking.ServiceSubnets = "v1.33.4", prefixes("100.64.0.0/10")
		}, "networking.serviceSubnet: 100.64.0.0/10 is too large", ""},
		"LargeServiceRangeLater": {"its successor has no limit", func(c *config.Init) {
			c.Cluster.Version, c.Cluster.Networking.ServiceSubnets = "v1.34.3", prefixes("100.64.0.0/10")
		}, "", ""},
		"FlagOfEtcd": {"3.7 has no experimental flags", func(c *config.Init) {
			c.Cluster.Etcd.Local = &config.LocalEtcd{ExtraArgs: arg("experimental-compaction-batch-limit", "9")}
		}, "etcd.local.extraArgs[0]: etcd 3.7.0-0 does not start with it", ""},
		"FlagOfPinnedEtcd": {"etcd's own version counts", func(c *config.Init) {
			c.Cluster.Etcd.Local = &config.LocalEtcd{ImageTag: "3.5.24-0", ExtraArgs: arg("experimental-compaction-batch-limit", "9")}
		}, "", ""},
		"AddressFamily": {"the API server and its Service have one family", func(c *config.Init) {
			c.Cluster.Networking = config.Networking{ServiceSubnets: prefixes("fd00:96::/108"), PodSubnets: prefixes("fd00:244::/56")}
		}, "localAPIEndpoint.advertiseAddress: 10.0.0.11 is an IPv4 address, but the first service range, fd00:96::/108, is IPv6", ""},
		"DualStackOrder": {"the first range counts", func(c *config.Init) {
			c.Cluster.Networking = config.Networking{ServiceSubnets: prefixes("fd00:96::/108", "10.96.0.0/16"), PodSubnets: prefixes("fd00:244::/56", "10.244.0.0/16")}
		}, "localAPIEndpoint.advertiseAddress", ""},
		"DualStack": {"the node's family is the first", func(c *config.Init) {
			c.Cluster.Networking = config.Networking{ServiceSubnets: prefixes("10.96.0.0/16", "fd00:96::/108"), PodSubnets: prefixes("10.244.0.0/16", "fd00:244::/56")}
		}, "", ""},
		"FamilyOfArgument": {"the argument is what counts", func(c *config.Init) {
			c.Cluster.APIServer.ExtraArgs = arg("advertise-address", "fd00::7")
		}, "apiServer.extraArgs[0]: fd00::7 is an IPv6 address", "apiServer.extraArgs[0]: advertise-address"},
		"NoReconciler": {"nothing writes the address", func(c *config.Init) {
			c.Local.Address = netip.MustParseAddr("fd00::7")
			c.Cluster.APIServer.ExtraArgs = arg("endpoint-reconciler-type", "none")
		}, "", ""},
		"MaskOfBoth": {"one size for two families", func(c *config.Init) {
			c.Cluster.Networking = config.Networking{ServiceSubnets: prefixes("10.96.0.0/16", "fd00:96::/108"), PodSubnets: prefixes("10.244.0.0/16", "fd00:244::/56")}
			c.Cluster.ControllerManager.ExtraArgs = arg("node-cidr-mask-size", "25")
		}, "controllerManager.extraArgs[0]: node-cidr-mask-size is not allowed with IPv4 and IPv6", ""},
		"MaskOfOther": {"the size of a family that is absent", func(c *config.Init) {
			c.Cluster.ControllerManager.ExtraArgs = arg("node-cidr-mask-size-ipv6", "72")
		}, "controllerManager.extraArgs[0]: node-cidr-mask-size-ipv6 is not allowed if the only pod subnet is IPv4", ""},
		"OneNodeAlone": {"without an endpoint there is one node", func(c *config.Init) {
			c.Cluster.Etcd.Local = &config.LocalEtcd{ExtraArgs: append(arg("name", "a"), arg("listen-client-urls", "https://10.0.0.11:2379")...)}
		}, "", "etcd.local.extraArgs[0]: name=a is right on one node only\netcd.local.extraArgs[1]: listen-client-urls"},
		"OneNodeOfMany": {"the others would have its address", func(c *config.Init) {
			endpoint(c)
			c.Cluster.Scheduler.ExtraArgs = arg("bind-address", "10.0.0.11")
			c.Cluster.Etcd.Local = &config.LocalEtcd{ExtraArgs: arg("initial-cluster", "cp-1=https://10.0.0.11:2380")}
		}, "scheduler.extraArgs[0]: bind-address\netcd.local.extraArgs[0]: initial-cluster", ""},
		"AllAddresses": {"each node has them", func(c *config.Init) {
			endpoint(c)
			c.Cluster.Scheduler.ExtraArgs = arg("bind-address", "0.0.0.0")
			c.Cluster.Etcd.Local = &config.LocalEtcd{ExtraArgs: arg("listen-metrics-urls", "http://0.0.0.0:2381")}
		}, "", ""},
		"DataDir": {"etcd's data would be lost with its container", func(c *config.Init) {
			c.Cluster.Etcd.Local = &config.LocalEtcd{ExtraArgs: arg("data-dir", "/srv/etcd")}
		}, "etcd.local.extraArgs[0]: data-dir is /srv/etcd", ""},
		"WALDir": {"so would its log", func(c *config.Init) {
			c.Cluster.Etcd.Local = &config.LocalEtcd{ExtraArgs: arg("wal-dir", "/var/lib/etcd-wal")}
		}, "etcd.local.extraArgs[0]: wal-dir is /var/lib/etcd-wal", ""},
		"WALBelow": {"the directory is mounted", func(c *config.Init) {
			c.Cluster.Etcd.Local = &config.LocalEtcd{ExtraArgs: arg("wal-dir", "/var/lib/etcd/wal")}
		}, "", ""},
		"Fields": {"arguments repeat fields", func(c *config.Init) {
			c.Cluster.APIServer.ExtraArgs = append(arg("service-cluster-ip-range", "10.200.0.0/16"), arg("secure-port", "8443")...)
			c.Cluster.ControllerManager.ExtraArgs = arg("cluster-cidr", "10.100.0.0/16")
		}, "", "apiServer.extraArgs[0]: service-cluster-ip-range is 10.200.0.0/16, but networking.serviceSubnet is 10.96.0.0/12\n" +
			"apiServer.extraArgs[1]: secure-port is 8443, but localAPIEndpoint.bindPort is 6443\ncontrollerManager.extraArgs[0]: cluster-cidr"},
		"OtherEtcd": {"etcd is that of the field", func(c *config.Init) { c.Cluster.APIServer.ExtraArgs = arg("etcd-servers", "https://10.0.0.9:2379") },
			"", "apiServer.extraArgs[0]: etcd-servers"},
		"OtherCertificate": {"hactl renews another file", func(c *config.Init) {
			c.Cluster.APIServer.ExtraArgs = arg("tls-cert-file", "/etc/kubernetes/pki/own.crt")
		}, "", "apiServer.extraArgs[0]: tls-cert-file is /etc/kubernetes/pki/own.crt; hactl creates and checks /etc/kubernetes/pki/apiserver.crt"},
		"SameValues": {"they say the same", func(c *config.Init) {
			c.Cluster.APIServer.ExtraArgs = append(arg("service-cluster-ip-range", "10.96.0.0/12"), arg("secure-port", "6443")...)
		}, "", ""},
		"UnknownGate": {"the version has no such gate", func(c *config.Init) {
			c.Cluster.APIServer.ExtraArgs = arg("feature-gates", "kube:IPv6DualStack=true,kube:AllAlpha=false,other:Gate=true")
		}, "apiServer.extraArgs[0]: kube-apiserver v1.37.1 does not start with it: unrecognized feature gate: IPv6DualStack", ""},
		"MixedGates": {"the prefix is for all gates or for none", func(c *config.Init) {
			c.Cluster.Scheduler.ExtraArgs = arg("feature-gates", "AllAlpha=false,kube:ContextualLogging=true")
		}, "scheduler.extraArgs[0]: kube-scheduler v1.37.1 does not start with it: it has AllAlpha=false without a prefix and kube:ContextualLogging=true with one", ""},
		"LockedGate": {"the gate cannot be switched off", func(c *config.Init) {
			c.Cluster.Scheduler.ExtraArgs = arg("feature-gates", "MultiCIDRServiceAllocator=false")
		}, "scheduler.extraArgs[0]: kube-scheduler v1.37.1 does not start with it: cannot set feature gate MultiCIDRServiceAllocator to false", ""},
		"UnknownFlag": {"the version has no such flag", func(c *config.Init) {
			c.Cluster.APIServer.ExtraArgs = append(arg("audit_log_path", "-"), append(arg("insecure-port", "0"), append(arg("audit-log-maxaged", "3"), arg("insecure-port", "1")...)...)...)
		}, "apiServer.extraArgs[3]: kube-apiserver v1.37.1 does not start with it: unknown flag: --insecure-port\n" +
			"apiServer.extraArgs[2]: kube-apiserver v1.37.1 does not start with it: unknown flag: --audit-log-maxaged", ""},
		"UnknownKubeletFlag": {"the kubelet of the machine may be another", func(c *config.Init) {
			c.Node.KubeletArgs = append(arg("node-ip", "10.0.0.11"), arg("container-runtime", "remote")...)
		}, "", "nodeRegistration.kubeletExtraArgs[1]: a kubelet v1.37.1 does not start with it: unknown flag: --container-runtime"},
		"FlagOfOtherVersion": {"its flags are not known here", func(c *config.Init) {
			c.Cluster.Version = "v1.99.2"
			c.Cluster.APIServer.ExtraArgs = arg("insecure-port", "0")
		}, "", ""},
		"OtherVersion": {"its gates are not known here", func(c *config.Init) {
			c.Cluster.Version = "v1.99.2"
			c.Cluster.Scheduler.ExtraArgs = arg("feature-gates", "Elsewhere=true")
		}, "", ""},
		"KubeProxy": {"kube-proxy ends", func(c *config.Init) {
			c.Cluster.KubeProxy.Mode = "IPVS"
			c.Cluster.KubeProxy.FeatureGates = map[string]bool{"SupportIPVSProxyMode": true}
		}, "KubeProxyConfiguration.mode: \"IPVS\"\nKubeProxyConfiguration.featureGates.SupportIPVSProxyMode: kube-proxy v1.37.1", ""},
		"NoKubeProxy": {"nothing starts it", func(c *config.Init) {
			c.Cluster.ProxyDisabled, c.Cluster.KubeProxy.Mode = true, "IPVS"
		}, "", ""},
		"Kubelet": {"the kubelet ends", func(c *config.Init) {
			k := &c.Cluster.Kubelet
			k.CgroupDriver, k.FeatureGates = "Cgroupfs", map[string]bool{"DynamicKubeletConfig": true}
			k.EvictionHard, k.EvictionSoft = map[string]string{"memory.free": "1Gi"}, map[string]string{"nodefs.available": "10%"}
		}, "KubeletConfiguration.evictionHard.memory.free\nKubeletConfiguration.evictionSoft.nodefs.available: has no grace period",
			"KubeletConfiguration.cgroupDriver: \"Cgroupfs\"\nKubeletConfiguration.featureGates.DynamicKubeletConfig: a kubelet v1.37.1"},
		"NotMounted": {"the container does not have the file", func(c *config.Init) {
			c.Cluster.APIServer.ExtraArgs = arg("authentication-config", "/etc/auth/config.yaml")
			c.Cluster.Scheduler.ExtraArgs = arg("config", "/etc/scheduler/config.yaml")
		}, "", "apiServer.extraArgs[0]: authentication-config=/etc/auth/config.yaml: no volume\nscheduler.extraArgs[0]: config="},
		"Mounted": {"a volume brings it", func(c *config.Init) {
			c.Cluster.APIServer.ExtraArgs = arg("authentication-config", "/etc/auth/config.yaml")
			c.Cluster.APIServer.ExtraVolumes = []config.HostPathMount{{Name: "auth", HostPath: "/srv/auth", MountPath: "/etc/auth/"}}
		}, "", ""},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			found := node(c.change).Judge()
			for kind, pair := range map[string]struct {
				want string
				got  []string
			}{"problems": {c.problems, lines(found.Problems)}, "warnings": {c.warnings, lines(found.Warnings)}} {
				var want []string
				if pair.want != "" {
					want = strings.Split(pair.want, "\n")
				}
				equal := len(want) == len(pair.got)
				for i := 0; equal && i < len(want); i++ {
					equal = strings.HasPrefix(pair.got[i], want[i])
				}
				if !equal {
					t.Errorf("%s: the %s are\n%s\nwant\n%s", c.reason, kind, strings.Join(pair.got, "\n"), pair.want)
				}
			}
		})
	}
}

// What a patch adds is judged as well.
func TestPatchedPods(t *testing.T) {
	n := node(func(*config.Init) {})
	for _, p := range n.Pods {
		if p.Name == "kube-apiserver" {
			p.Spec.Containers[0].Command = append(p.Spec.Containers[0].Command, "--audit-policy-file=/etc/audit.yaml", "--feature-gates=NoSuchGate=true")
		}
	}
	found := n.Judge()
	if got := lines(found.Problems); len(got) != 1 || !strings.Contains(got[0], "NoSuchGate") {
		t.Errorf("problems: %v", got)
	}
	if got := lines(found.Warnings); len(got) != 1 || !strings.Contains(got[0], "/etc/audit.yaml") {
		t.Errorf("warnings: %v", got)
	}
}

// A cluster that exists is not refused for what its nodes run with.
func TestJoining(t *testing.T) {
	n := node(func(c *config.Init) {
		endpoint(c)
		c.Cluster.KubeProxy.Mode = "IPVS"
		c.Cluster.APIServer.ExtraArgs = append(arg("advertise-address", "10.0.0.11"), arg("vendor-flag", "1")...)
		c.Cluster.Scheduler.ExtraArgs = arg("feature-gates", "VendorGate=true")
	})
	n.Joining = true
	found := n.Judge()
	if len(found.Problems) > 0 || len(found.Warnings) != 3 {
		t.Errorf("problems %v, warnings %v", lines(found.Problems), lines(found.Warnings))
	}
}

// The controller manager signs with exactly one certificate.
func TestSigning(t *testing.T) {
	n := node(func(c *config.Init) {})
	if got := n.SigningFile(); got != "" {
		t.Errorf("without the flag, it signs with %q", got)
	}
	n = node(func(c *config.Init) {
		c.Cluster.ControllerManager.ExtraArgs = arg("cluster-signing-cert-file", "/etc/kubernetes/pki/ca.crt")
	})
	if got := n.SigningFile(); got != "/etc/kubernetes/pki/ca.crt" {
		t.Errorf("it signs with %q", got)
	}
	one, err := os.ReadFile("testdata/ca.crt")
	if err != nil {
		t.Fatal(err)
	}
	if got := flagcheck.SignsWith("/a/ca.crt", one); got != nil {
		t.Errorf("one certificate: %v", got)
	}
	if got := flagcheck.SignsWith("/a/ca.crt", append(one, one...)); len(got) != 1 || !strings.Contains(got[0].Fix, "/a/ca-signing.crt") {
		t.Errorf("two certificates: %v", got)
	}
}

func TestNeededFiles(t *testing.T) {
	n := node(func(c *config.Init) {
		c.Cluster.APIServer = config.Component{
			ExtraArgs: append(arg("audit-policy-file", "/etc/audit/policy.yaml"), append(arg("audit-log-path", "/var/log/audit.log"),
				arg("oidc-ca-file", "/etc/kubernetes/pki/oidc.crt")...)...),
			ExtraVolumes: []config.HostPathMount{
				{Name: "audit", HostPath: "/srv/audit", MountPath: "/etc/audit"},
				{Name: "logs", HostPath: "/var/log", MountPath: "/var/log", PathType: corev1.HostPathDirectoryOrCreate},
				{Name: "socket", HostPath: "/run/kms.sock", MountPath: "/run/kms.sock", PathType: corev1.HostPathSocket},
			},
		}
	})
	want := []string{"/run/kms.sock", "/srv/audit/policy.yaml", "/etc/kubernetes/pki/oidc.crt"}
	if diff := cmp.Diff(want, n.NeededFiles()); diff != "" {
		t.Errorf("-want +got\n%s", diff)
	}
}
