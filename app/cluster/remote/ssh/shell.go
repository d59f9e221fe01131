package ssh

import (
	"errors"
	"os/exec"

	"github.com/hactl/hactl/app/cluster/remote"
	"github.com/hactl/hactl/internal/faults"
)

// Shell logs in with the streams of c, and returns ssh's exit code. The signals of the terminal
// belong to that shell, so no context ends it.
func (d *Dialer) Shell(destination string, c remote.Command) (int, error) {
	ssh := exec.Command("ssh", append(d.options.LoginFlags(destination), d.hostKeyFlag(), "--", destination)...)
	ssh.Stdin, ssh.Stdout, ssh.Stderr = c.Stdin, c.Stdout, c.Stderr
	err := ssh.Run()
	if exit, ended := errors.AsType[*exec.ExitError](err); ended {
		return max(exit.ExitCode(), 1), nil
	}
	if err != nil {
		return 0, faults.CodePreflight.Fault("cannot start ssh", err, "install the OpenSSH client")
	}
	return 0, nil
}
