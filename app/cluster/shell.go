package cluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/hactl/hactl/app/cluster/failure"
	"github.com/hactl/hactl/app/cluster/fleet"
	"github.com/hactl/hactl/app/cluster/remote"
	"github.com/hactl/hactl/app/cluster/remote/ssh"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/report"
)

// Streams are those of a command on a host. Each may be nil.
type Streams struct {
	In       io.Reader
	Out, Err io.Writer
}

// hostsNamed returns the host with a name or an address, or else the present ones with that role.
func hostsNamed(s *Spec, name string) ([]spec.Host, error) {
	if i := slices.IndexFunc(s.Hosts, func(h spec.Host) bool { return h.Name == name || h.Address.String() == name }); i >= 0 {
		return s.Hosts[i : i+1], nil
	}
	if hosts := s.Present(spec.Role(name)); len(hosts) > 0 {
		return hosts, nil
	}
	var names []string
	for _, h := range s.Hosts {
		names = append(names, h.Name)
	}
	return nil, faults.CodeUsage.Fault(fmt.Sprintf("the file has no host %.80q", name), nil, "name one of these: "+report.Names(names, report.Most))
}

// dialFirst logs in to the first of the named hosts that lets it. It copies nothing there, so it
// works with a full disk. The caller closes the connection.
func (in Input) dialFirst(ctx context.Context, name string) (spec.Host, remote.Conn, error) {
	hosts, err := hostsNamed(in.Spec, name)
	if err != nil {
		return spec.Host{}, nil, err
	}
	var problems failure.List
	for _, h := range hosts {
		conn, err := in.Access.Dialer.Dial(ctx, h.Destination)
		if err == nil || ctx.Err() != nil {
			return h, conn, err
		}
		problems.Add(h.Name, err)
		if errors.Is(err, remote.ErrCredentials) { // further attempts could lock the account
			break
		}
	}
	return spec.Host{}, nil, problems.Err()
}

// RunOn runs a command as root on a host, or on the first one of a role that answers, and returns its
// exit code. A single word is a script for the shell.
func RunOn(ctx context.Context, in Input, name string, command []string, s Streams) (int, error) {
	h, conn, err := in.dialFirst(ctx, name)
	if err != nil {
		return 0, err
	}
	defer conn.Close()
	if len(command) == 1 && strings.ContainsAny(command[0], " \t\n") {
		command = []string{"sh", "-c", command[0]}
	}
	if command[0] == "hactl" { // the host may have another version, or none
		f, err := fleet.Connect(ctx, []spec.Host{h}, in.Access)
		if err != nil {
			return 0, err
		}
		defer f.Close()
		if err := f.Silent[h.Name]; err != nil {
			return 0, failure.On(h.Name, err)
		}
		command = append([]string{f.Hosts[0].Program()}, command[1:]...)
	} else if h.Role == spec.ControlPlane {
		command = append([]string{"env", "KUBECONFIG=" + config.KubernetesDir + "/admin.conf"}, command...)
	}
	code, err := conn.Run(ctx, remote.Command{Argv: command, Stdin: s.In, Stdout: s.Out, Stderr: s.Err})
	return code, failure.On(h.Name, err)
}

// LogIn gives the terminal to a shell on a host, as the file's user, and returns its exit code.
func LogIn(s *Spec, o SSHOptions, name string, streams Streams) (int, error) {
	hosts, err := hostsNamed(s, name)
	if err != nil {
		return 0, err
	}
	return ssh.New(o).Shell(hosts[0].Destination, remote.Command{Stdin: streams.In, Stdout: streams.Out, Stderr: streams.Err})
}
