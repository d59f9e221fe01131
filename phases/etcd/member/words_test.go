package member

import (
	"testing"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/wait"
)

func TestLogCommandIsOneAction(t *testing.T) {
	task := &JoinTask{}
	task.Cluster = &config.Cluster{Etcd: config.Etcd{Local: &config.LocalEtcd{}}}
	actions := faults.FixesOf(task.words().NotStarted(&wait.TimeoutError{})).Commands()
	if len(actions) == 0 || actions[0].Command != "crictl logs $(crictl ps -a --name etcd -q | head -1)" {
		t.Errorf("got %+v", actions)
	}
}
