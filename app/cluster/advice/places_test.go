package advice_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/hactl/hactl/app/cluster/advice"
	"github.com/hactl/hactl/internal/faults"
)

func TestClusterCommandReplacesANodeCommand(t *testing.T) {
	const onHost = " -- hactl upgrade node"
	for _, c := range []struct {
		reason  string
		origin  advice.Origin
		offered string
		want    string
	}{
		{"one command does it on all hosts", advice.Of("cp-1"), "hactl cluster apply", "hactl cluster apply"},
		{"a host cannot skip the question", advice.Of("cp-1"), "hactl cluster apply --yes", ssh + "cp-1" + onHost},
		{"nor advise the end of the cluster", advice.Of("cp-1"), "hactl cluster reset", ssh + "cp-1" + onHost},
		{
			"a worker speaks only for itself", advice.Origin{Speaker: "worker-1", Untrusted: true}, "hactl cluster reboot",
			"worker-1 says: " + ssh + "worker-1" + onHost,
		},
	} {
		got := c.origin.Fixes(faults.Offer(faults.Here.Run("", "hactl upgrade node").OrFromFile(c.offered))).Texts()
		if diff := cmp.Diff([]string{c.want}, got); diff != "" {
			t.Errorf("%s (-want +got):\n%s", c.reason, diff)
		}
	}
}

func TestNoCommandIsOfferedOnASilentHost(t *testing.T) {
	for _, c := range []struct {
		reason string
		silent []string
		want   []string
	}{
		{"both answer", nil, []string{ssh + "cp-2 -- df", ssh + "cp-3 -- df"}},
		{"the other one remains", []string{"cp-2"}, []string{ssh + "cp-3 -- df"}},
		{"the user still gets a way on", []string{"cp-2", "cp-3"}, []string{"check the power and the network of cp-2"}},
	} {
		o := advice.Origin{Speaker: "cp-1", Silent: func(host string) bool { return slices.Contains(c.silent, host) }}
		got := o.Fixes(faults.Offer(faults.RunOn("cp-2,cp-3", "", "df"))).Texts()
		if diff := cmp.Diff(c.want, got); diff != "" {
			t.Errorf("%s (-want +got):\n%s", c.reason, diff)
		}
	}
}

func TestOnlyAPlainManifestNameIsPasted(t *testing.T) {
	for reported, want := range map[string]string{
		"/etc/kubernetes/manifests/vip.yml":                 "/etc/kubernetes/manifests/vip.yml",
		"/srv/elsewhere/vip.yml":                            "/etc/kubernetes/manifests/vip.yml",
		"/etc/kubernetes/manifests/my vip, role: worker}.y": "/etc/kubernetes/manifests/kube-vip.yaml",
	} {
		steps := strings.Join(advice.CarryKubeVIP("cp-1", reported), "\n")
		if !strings.Contains(steps, "-- cat "+want+" >") || !strings.Contains(steps, "to: "+want+", role: control-plane}") {
			t.Errorf("for %q, want the file %s:\n%s", reported, want, steps)
		}
	}
}
