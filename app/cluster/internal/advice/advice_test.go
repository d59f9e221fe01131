package advice_test

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/hactl/hactl/app/cluster/internal/advice"
)

func TestText(t *testing.T) {
	const ssh = "hactl cluster ssh "
	origin := advice.Origin{Speaker: "cp-1", Subject: "worker-2"}
	for given, want := range map[string]string{
		"see what is wrong: hactl status":                      "see what is wrong: hactl cluster status",
		"see why: journalctl -u kubelet":                       "see why: " + ssh + "cp-1 -- journalctl -u kubelet",
		"on cp-3: crictl ps -a --name etcd":                    "on cp-3: " + ssh + "cp-3 -- crictl ps -a --name etcd",
		"on box: systemctl status kubelet":                     "on box: " + ssh + "box -- systemctl status kubelet",
		"first run there: hactl reset --force":                 "first run there: " + ssh + "worker-2 -- hactl reset --force",
		"run hactl reset --force on that host, and wait":       "run " + ssh + "worker-2 -- hactl reset --force on that host, and wait",
		"on a control plane: hactl token create":               "on a control plane: " + ssh + "control-plane -- hactl token create",
		"on another etcd host: hactl etcd remove etcd-1":       "on another etcd host: " + ssh + "etcd -- hactl etcd remove etcd-1",
		"on another control plane: hactl etcd member list":     "on another control plane: " + ssh + "HOST -- hactl etcd member list",
		"look for a request: kubectl get csr":                  "look for a request: " + ssh + "control-plane -- kubectl get csr",
		"make room: df -h /var; df -i /var":                    "make room: " + ssh + "cp-1 -- df -h /var; " + ssh + "cp-1 -- df -i /var",
		"there: chown root f && chmod 600 f":                   "there: " + ssh + "worker-2 -- chown root f && " + ssh + "worker-2 -- chmod 600 f",
		"to keep it: hactl diff --adopt":                       "to keep it: hactl cluster diff --adopt --host cp-1",
		"if it is gone for good: hactl node remove cp-2":       "if it is gone for good: " + advice.GiveUp("cp-2"),
		"mend it: hactl cluster repair":                        "",
		"hactl does not replace it, or the packaged ones":      "",
		"forget its key: ssh-keygen -R 10.0.0.12":              "",
		"install it with apt-get install --reinstall, or wait": "",
	} {
		if want == "" {
			want = given
		}
		got := origin.Text(given)
		if got != want {
			t.Errorf("%q becomes\n%q, want\n%q", given, got, want)
		}
		if again := advice.Of("cp-9").Text(got); again != got {
			t.Errorf("%q is rewritten twice: %q", given, again)
		}
	}
}

func TestFixesContinueOnTheSameHost(t *testing.T) {
	got := advice.Origin{Speaker: "cp-1"}.Fixes([]string{"on cp-2: crictl ps", "then its log: crictl logs ID", "see why: dmesg -T"})
	want := []string{"on cp-2: " + advice.On("cp-2", "crictl ps"), "then its log: " + advice.On("cp-2", "crictl logs ID"), "see why: " + advice.On("cp-1", "dmesg -T")}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("-want +got\n%s", diff)
	}
}
