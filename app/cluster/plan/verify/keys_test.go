package verify_test

import (
	"testing"

	"github.com/hactl/hactl/app/cluster/plan/step"
	"github.com/hactl/hactl/app/cluster/plan/view"
)

func TestLastKeySaysWhereItMayGo(t *testing.T) {
	deleting := func(key, want string) judgement {
		onlyOnFirst := func(v *view.View) {
			v.State.Hosts["cp-1"].Files = map[string]string{key: "a digest"}
			v.State.Hosts["cp-2"].Files, v.State.Hosts["cp-3"].Files = nil, nil
		}
		return judgement{onlyOnFirst, []step.Step{on("cp-1", step.DeletesKey.Of(key))}, want}
	}
	judge(t, map[string]judgement{
		"OfKubernetes": deleting(caKey, "copy that file to a control plane that stays"),
		"OfEtcd":       deleting("/etc/kubernetes/pki/etcd/ca.key", "copy that file to a control plane or an etcd host that stays"),
	})
}
