package loadbalancer

import (
	"errors"
	"os"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/port/host"
)

func TestKeepalivedFindsItsScriptsWithoutALink(t *testing.T) {
	root := t.TempDir()
	if err := errors.Join(os.MkdirAll(root+"/usr/bin", 0o755), os.Symlink("usr/bin", root+"/bin")); err != nil {
		t.Fatal(err)
	}
	machine := host.NewLocal(root)
	defer machine.Close()
	t.Setenv("PATH", "/sbin:/bin:/usr/sbin:/usr/bin")
	task := &Task{Program: Keepalived}
	task.Host = machine
	command := strings.Join(task.testCommand(t.Context(), "file"), " ")
	if beforeLink, _, _ := strings.Cut(command, ":/bin:"); !strings.Contains(beforeLink, ":/usr/bin:") {
		t.Errorf("/usr/bin does not come before /bin in: %s", command)
	}
}
