// Package loadbalancer sets up a load balancer, on a host of its own or on a
// control plane, and keeps its list of control planes right. It owns the programs' configuration files; the form of these is
// that of templates/lbfiles. A file that someone else wrote or changed
// is never replaced unless the user says so.
package loadbalancer

import (
	"errors"
	"fmt"
	"net/netip"
	"path"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/machine/linux"
	"github.com/hactl/hactl/internal/workflow"
)

// Program is what runs on the host.
type Program string

// The programs.
const (
	HAProxy    Program = "haproxy"
	Keepalived Program = "keepalived"
	Nginx      Program = "nginx"
)

// Balances says whether the program forwards connections; Keepalived only
// holds an address.
func (p Program) Balances() bool { return p != Keepalived }

// Unit is the program's unit of systemd.
func (p Program) Unit() string { return string(p) + ".service" }

// File is the program's configuration file.
func (p Program) File() string { return p.details().file }

// writes lists the directories that a change of the program's file, and the check
// of it, write to, beside /run.
func (p Program) writes() []string {
	dirs := []string{path.Dir(p.File())}
	if p == Nginx { // its check opens the log
		dirs = append(dirs, "/var/log/nginx", "/var/lib/nginx")
	}
	return dirs
}

// details are what differs between the programs.
type details struct {
	file  string
	needs [][]string // programs that must exist, each with an argument that makes it do nothing
	test  []string   // the command that checks the file named after it
}

func (p Program) details() details {
	switch p {
	case HAProxy:
		return details{
			file:  "/etc/haproxy/haproxy.cfg",
			needs: [][]string{{"haproxy", "-v"}},
			test:  []string{"haproxy", "-c", "-f"},
		}
	case Keepalived:
		return details{
			file:  "/etc/keepalived/keepalived.conf",
			needs: [][]string{{"keepalived", "--version"}, {"killall", "--version"}, {"curl", "--version"}},
			test:  []string{"keepalived", "-t", "-f"},
		}
	}
	return details{
		file:  "/etc/nginx/nginx.conf",
		needs: [][]string{{"nginx", "-v"}},
		test:  []string{"nginx", "-t", "-c"},
	}
}

// install says how to install the packages.
func (p Program) install() []string {
	var programs []string
	for _, argv := range p.details().needs {
		programs = append(programs, argv[0])
	}
	fixes := linux.HowToInstall(programs...)
	if p == HAProxy || p == Keepalived {
		fixes = append(fixes, "or on either: hactl node prepare --role load-balancer")
	}
	return fixes
}

// Task is what the phases work from.
type Task struct {
	Machine
	Program Program
	// Config is the file as it is to be, made by templates/lbfiles.
	Config []byte
	// Force lets Config take the place of a file that is not hactl's; a copy
	// is kept.
	Force bool
	// Port is where clients connect to: on this host or, of Keepalived, at
	// Address.
	Port uint16
	// OtherPorts are served like Port by a program that balances.
	OtherPorts []uint16
	// Servers are the API servers behind a program that balances.
	Servers []netip.AddrPort
	// Address and Interface are what Keepalived holds, and where.
	Address   netip.Addr
	Interface string
	// Limit is how long the program may take to serve (see VerifyPhase).
	Limit time.Duration
	// OfNode says that init or join sets the program up, as a part of a
	// control plane: users have other words for what they choose.
	OfNode bool
}

// ports returns all ports of the program, Port first.
func (t *Task) ports() []uint16 { return append([]uint16{t.Port}, t.OtherPorts...) }

// Phases are those that set a program up, in order. They may run again at
// any time; what is right is left alone.
func Phases() []workflow.Phase[Task] {
	return []workflow.Phase[Task]{PreflightPhase(), ConfigPhase(), reloadPhase(), VerifyPhase()}
}

// words are how users say something: to lb install, or to init and join.
func words(ofNode bool, install, node string) string {
	if ofNode {
		return node
	}
	return install
}

// fault joins several problems of one host.
func fault(what string, exit faults.Code, problems []*faults.Fault) error {
	switch len(problems) {
	case 0:
		return nil
	case 1:
		problems[0].Exit = exit
		return problems[0]
	}
	var lines, fixes []string
	for _, p := range problems {
		lines = append(lines, p.Error())
		fixes = append(fixes, p.Fixes.Texts()...)
	}
	return exit.Fault(fmt.Sprintf("%s, for %d reasons", what, len(problems)), errors.New(strings.Join(lines, "\n")), fixes...)
}
