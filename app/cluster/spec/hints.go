package spec

import (
	"regexp"
	"strings"

	"github.com/hactl/hactl/config"
)

const (
	sshSpelling = "write ssh: USER@HOST, or ssh: ssh://USER@HOST:PORT; a key belongs in ssh.configFile"
	byName      = "write selector: kubernetes.io/hostname=NAME, or for several hosts: 'kubernetes.io/hostname in (A,B)'"
	byLabel     = "write selector: KEY=VALUE, with a label that this file gives the hosts"
	onlyNodes   = "write selector: node-role.kubernetes.io/control-plane, or for workers: '!node-role.kubernetes.io/control-plane'"
)

// hints say what to write instead of the fields that other installers have, by path without indexes.
var hints = map[string]string{
	"labels":            "set them for a role, as in roles: {worker: {labels: {KEY: VALUE}}}, or for a host",
	"taints":            "set them for a role, as in roles: {worker: {taints: [{key: KEY, effect: NoSchedule}]}}, or for a host",
	"hooks":             "to wait for something before each drain, use drainChecks; to set hosts up, use sysctls, modules, packages and files",
	"charts.repo":       "write repository",
	"files.mode":        `write it in quotes, such as "0644"`,
	"hosts.state":       "to remove a host, write absent: true",
	"hosts.ssh":         sshSpelling,
	"hosts.port":        sshSpelling,
	"hosts.user":        sshSpelling,
	"ports":             "add the protocol, as in 4789/udp",
	"ssh.keyPath":       "load the key with ssh-add, or name it as IdentityFile in ssh.configFile",
	"ssh.port":          "set Port in ssh.configFile, or give each host ssh: ssh://HOST:PORT",
	"kubernetesVersion": "write an exact version such as v1.37.1",

	"hosts.files":               "move the entries to files beside hosts, and give each selector: kubernetes.io/hostname=NAME",
	"hosts.drainChecks":         "move the entries to drainChecks beside hosts, and give each selector: kubernetes.io/hostname=NAME",
	"roles.worker.files":        "move the entries to files beside hosts, and give each role: worker",
	"roles.control-plane.files": "move the entries to files beside hosts, and give each role: control-plane",
	"roles.etcd.files":          "move the entries to files beside hosts, and give each role: etcd",
	"roles.load-balancer.files": "move the entries to files beside hosts, and give each role: load-balancer",

	"files.host": byName, "files.hosts": byName, "drainChecks.host": byName, "drainChecks.hosts": byName,
	"files.labels": byLabel, "files.nodeSelector": byLabel, "files.selector": byLabel,
	"drainChecks.labels": byLabel, "drainChecks.nodeSelector": byLabel, "drainChecks.selector": byLabel,
	"drainChecks.role":    onlyNodes,
	"drainChecks.command": "write check",
	"drainChecks.run":     "write check",
	"drainChecks.check":   "write the command as one text, or as lines below check: |",
}

var index = regexp.MustCompile(`\[\d+\]`)

// addHints replaces the decoder's advice where it knows less than this package.
func addHints(decoded []config.Problem) {
	for i, p := range decoded {
		if hint := hints[index.ReplaceAllString(p.Path, "")]; hint != "" &&
			(strings.Contains(p.What, "does not have field") || strings.HasPrefix(p.What, "expected a string")) {
			decoded[i].Fix = hint
		}
	}
}
