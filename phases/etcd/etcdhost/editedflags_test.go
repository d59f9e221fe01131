package etcdhost

import (
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/etcd/etcdmember"
)

// The member must find its data after an upgrade, and after the rollback of one.
func TestAnUpgradeKeepsTheMeaningOfEditedFlags(t *testing.T) {
	for name, flags := range map[string]string{
		"SeparateValue": "--data-dir /mnt/etcd --name=a",
		"AddedAgain":    "--data-dir=/var/lib/etcd --name=a --data-dir=/mnt/etcd",
		"NegativeValue": "--data-dir /mnt/etcd --name=a --max-wals -1",
	} {
		u := Upgrade{Task: &Task{}, commandLine: strings.Fields("etcd " + flags)}
		for _, step := range [][2]string{{"3.5.32", "3.6.16"}, {"3.6.16", "3.5.32"}} {
			words, err := u.command(step[0], step[1])
			if err != nil {
				t.Fatal(err)
			}
			line := strings.Join(words, " ")
			if dir := (etcdmember.Member{Command: words}).DataDir(); dir != "/mnt/etcd" {
				t.Errorf("%s: etcd %s looks for its data in %s: %s", name, step[1], dir, line)
			}
			if strings.Contains(flags, "-1") && !strings.Contains(line, "--max-wals -1") {
				t.Errorf("%s: a flag has lost its value: %s", name, line)
			}
			u.commandLine = words
		}
	}
}
