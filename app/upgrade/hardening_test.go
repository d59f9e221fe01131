package upgrade

import (
	"slices"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/controlplane/profile"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/phases/node/identity"
)

const profileDoc = "apiVersion: hactl.io/v1alpha1\nkind: HighAvailability\nprofile: "

func TestApplyProfile(t *testing.T) {
	onPlane(t, func(t *testing.T, p *plane) {
		const policy = profile.Dir + "/audit-policy.yaml"
		files := func() string { return string(p.Read(serverFile)) + string(p.Read(kubeletFile)) }
		p.Host.SetService(identity.Unit, host.ServiceStatus{Exists: true})
		plain := files()
		p.must(p.apply(profileDoc + "hardened\nnodeIdentity: check"))
		hardened := files()
		if !p.has(serverFile, policy) || !p.has(kubeletFile, "serverTLSBootstrap: true") || !identity.Approves(t.Context(), p.Host) {
			t.Errorf("a setting or the approver is missing:\n%s", hardened)
		}
		if !slices.ContainsFunc(p.warnings, func(w string) bool { return strings.Contains(w, "no serving certificate") }) {
			t.Errorf("this kubelet gets no certificate, but the warnings are %q", p.warnings)
		}

		p.edit(policy, "level: Request", "level: RequestResponse")
		p.must(p.apply(clusterDoc + "---\n" + profileDoc + `""`))
		if files() != hardened || !p.has(policy, "RequestResponse") {
			t.Errorf("a file without the profile changed the node:\n%s", files())
		}

		p.must(p.apply(profileDoc + "default"))
		if files() != plain || identity.Approves(t.Context(), p.Host) {
			t.Errorf("a setting or the approver is left:\n%s", files())
		}
	})
}

func TestProfileNeedsASigner(t *testing.T) {
	onPlane(t, func(t *testing.T, p *plane) {
		const file = clusterDoc + "controllerManager: {extraArgs: [{name: cluster-signing-cert-file, value: ''}]}\n---\n"
		p.refused(func() error { return p.apply(file + profileDoc + "hardened") }, faults.CodePreflight, "kubelet-certificate-authority")
	})
}

func TestUpgradeKeepsProfile(t *testing.T) {
	onKubeadm130(t, func(t *testing.T, p *oldPlane) {
		p.Host.SetService(identity.Unit, host.ServiceStatus{Exists: true})
		p.must(p.apply(profileDoc + "hardened"))
		p.differences()
		p.run("upgrade apply v1.31.4")
		p.run(fetchKubelet)
		p.differences()
		if !p.has(serverFile, "audit-policy-file") || p.has(serverFile, "authentication-config") || !p.has(kubeletFile, "seccompDefault: true") {
			t.Errorf("after the upgrade:\n%s%s", p.Read(serverFile), p.Read(kubeletFile))
		}
		p.Gone(profile.Dir + "/admission.yaml")
		p.differences(profile.Dir + "/admission.yaml")
	})
}

func TestProfileWarnsOfStaleTokens(t *testing.T) {
	const keeps = clusterDoc + "apiServer: {extraArgs: [{name: service-account-extend-token-expiration, value: 'true'}]}\n---\n"
	for _, c := range []struct {
		count, file string
		warns       bool
	}{{"1.2e+06", "", true}, {"0", "", false}, {"7", keeps, false}} {
		onOldPlane(t, "v1.37.1", func(t *testing.T, p *oldPlane) {
			p.Host.SetService(identity.Unit, host.ServiceStatus{Exists: true})
			p.API.HandleRaw("/metrics", func() ([]byte, error) { return []byte("a 1\nserviceaccount_stale_tokens_total " + c.count + "\n"), nil })
			p.must(p.apply(c.file + profileDoc + "hardened"))
			if slices.ContainsFunc(p.warnings, func(w string) bool { return strings.Contains(w, "Multus") }) != c.warns {
				t.Errorf("%+v: the warnings are %q", c, p.warnings)
			}
		})
	}
}
