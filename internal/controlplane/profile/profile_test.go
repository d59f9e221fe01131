package profile

import (
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/kubeadm"
	"github.com/hactl/hactl/config/release"
	"github.com/hactl/hactl/config/release/options"
)

func cluster(version string, args ...config.Arg) *config.Cluster {
	c := &config.Cluster{Version: version}
	c.Profile, c.APIServer.ExtraArgs = config.ProfileHardened, args
	c.Default()
	return c
}

func stored(t *testing.T, c *config.Cluster) string {
	t.Helper()
	cluster, err := kubeadm.EncodeStored(c)
	kubelet, kubeletErr := kubeadm.EncodeKubelet(c)
	if err != nil || kubeletErr != nil {
		t.Fatal(err, kubeletErr)
	}
	return string(cluster) + string(kubelet)
}

func TestEveryRelease(t *testing.T) {
	for r, ok := release.Oldest(), true; ok; r, ok = r.Next() {
		c := cluster(r.Version)
		Add(c)
		known, _ := options.Of("kube-apiserver", r.Version)
		for _, a := range c.APIServer.ExtraArgs {
			if !known.HasFlag(a.Name) {
				t.Errorf("%s has no flag %s", r.Version, a.Name)
			}
		}
		if limited := value(&c.APIServer, authenticationFlag) != ""; limited != (r.Minor() >= "1.32") {
			t.Errorf("%s limits anonymous requests: %t", r.Version, limited)
		}
		once := stored(t, c)
		if Add(c); stored(t, c) != once {
			t.Errorf("%s: the second Add changes the configuration", r.Version)
		}
	}
}

func TestOwnArgumentsWin(t *testing.T) {
	for own, absent := range map[config.Arg]string{
		arg("audit-log-maxage", "7"):                      `"30"`,
		arg(auditPolicyFlag, "/etc/policy.yaml"):          auditPolicyFile,
		arg(auditLogFlag, "-"):                            LogDir,
		arg(pluginsFlag, "NodeRestriction"):               admissionFile,
		arg(admissionFlag, "/etc/admission.yaml"):         rateLimitPlugin,
		arg("disable-admission-plugins", rateLimitPlugin): admissionFile,
		arg("oidc-issuer-url", "https://id.example.com"):  authenticationFlag,
		arg("anonymous-auth", "true"):                     authenticationFlag,
		arg(config.EmulatedVersion, "kube=1.31"):          authenticationFlag,
		arg(kubeletCAFlag, ""):                            "serverTLSBootstrap",
	} {
		c := cluster("v1.32.3", own)
		Add(c)
		if text := stored(t, c); overrides(&c.APIServer, own) || strings.Contains(text, absent) || len(c.Validate()) > 0 {
			t.Errorf("with %v, want no %s and no problems: %v\n%s", own, absent, c.Validate(), text)
		}
	}
}

func TestOwnSettingsWin(t *testing.T) {
	c := cluster("v1.37.1")
	k := &c.Kubelet
	k.TLSCertFile, k.TLSCipherSuites, k.PodPidsLimit, k.SeccompDefault = "/etc/own.crt", ciphers()[:1], new(int64(-1)), new(false)
	c.NodeIdentity = config.IdentityCheck
	c.APIServer.ExtraVolumes = []config.HostPathMount{{Name: "logs", HostPath: "/data/logs", MountPath: "/var/log/kubernetes/"}}
	want := k.DeepCopy()
	Add(c)
	if diff := cmp.Diff(want, k); diff != "" {
		t.Errorf("-want +got\n%s", diff)
	}
	if VerifiesKubelets(c) || UsesLogDir(c) || c.NodeIdentity != config.IdentityCheck {
		t.Errorf("nodeIdentity %s with\n%s", c.NodeIdentity, stored(t, c))
	}
}

func TestLeavingKeepsOwnSettings(t *testing.T) {
	plain := cluster("v1.37.1", arg("audit-log-maxage", "7"), arg("profiling", "true"))
	plain.Profile = ""
	plain.ControllerManager.ExtraArgs = []config.Arg{arg("profiling", "false")}
	plain.Scheduler = plain.ControllerManager
	want := stored(t, plain)
	Add(plain)
	hardened := *plain
	hardened.Profile = config.ProfileHardened
	Follow(plain, &hardened)
	left := hardened
	left.Profile = config.ProfileDefault
	Follow(&hardened, &left)
	for _, c := range []*config.Cluster{plain, &left} {
		if diff := cmp.Diff(want, stored(t, c)); diff != "" {
			t.Errorf("profile %q: -want +got\n%s", c.Profile, diff)
		}
	}
	if len(Files(&hardened)) != len(FileNames()) {
		t.Errorf("the previous configuration has changed:\n%s", stored(t, &hardened))
	}
}

func TestFollowKeepsTheOrderOfArguments(t *testing.T) {
	from, to := cluster("v1.37.1"), cluster("v1.37.1")
	Add(from)
	slices.Reverse(from.APIServer.ExtraArgs)
	Follow(from, to)
	if diff := cmp.Diff(from.APIServer, to.APIServer); diff != "" {
		t.Errorf("-want +got\n%s", diff)
	}
}

func TestAnUpgradeAloneAddsNoSetting(t *testing.T) {
	from, same, asking := cluster("v1.31.4"), cluster("v1.32.3"), cluster("v1.32.3", arg(authenticationFlag, authenticationFile))
	Add(from)
	from.Version = same.Version
	Follow(from, same)
	if diff := cmp.Diff(stored(t, from), stored(t, same)); diff != "" {
		t.Errorf("-want +got\n%s", diff)
	}
	if Follow(from, asking); len(Files(asking)) != len(FileNames()) {
		t.Errorf("the authentication file is missing:\n%s", stored(t, asking))
	}
}
