package cluster

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/hactl/hactl/app/cluster/failure"
	"github.com/hactl/hactl/app/cluster/fleet"
	"github.com/hactl/hactl/app/cluster/remote"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/faults"
)

// Limits of a log.
const (
	MaxLogLines = 100_000
	maxLogLine  = 16 << 10 // bytes; the rest of a line is left out
)

// component is something that writes a log, as a container of kube-system or as services.
type component struct {
	container string
	units     []string
	roles     []spec.Role
}

var (
	onPlanes = []spec.Role{spec.ControlPlane}
	onNodes  = []spec.Role{spec.ControlPlane, spec.Worker}
	withData = []spec.Role{spec.ControlPlane, spec.Etcd}
	balance  = []spec.Role{spec.ControlPlane, spec.LoadBalancer}
)

var components = map[string]component{
	"etcd":                    {container: "etcd", units: []string{"hactl-etcd", "etcd"}, roles: withData},
	"kube-apiserver":          {container: "kube-apiserver", roles: onPlanes},
	"kube-controller-manager": {container: "kube-controller-manager", roles: onPlanes},
	"kube-scheduler":          {container: "kube-scheduler", roles: onPlanes},
	"kube-proxy":              {container: "kube-proxy", roles: onNodes},
	"coredns":                 {container: "coredns", roles: onNodes},
	"flannel":                 {container: "flannel", roles: onNodes},
	"kube-router":             {container: "kube-router", roles: onNodes},
	"kubelet":                 {units: []string{"kubelet"}, roles: onNodes},
	"containerd":              {units: []string{"containerd", "crio"}, roles: onNodes},
	"kine":                    {units: []string{"hactl-kine"}, roles: onPlanes},
	"haproxy":                 {units: []string{"haproxy", "hactl-lb-sync"}, roles: balance},
	"keepalived":              {units: []string{"keepalived"}, roles: balance},
	"lb-agent":                {units: []string{"hactl-lb-agent"}, roles: onNodes},
	"snapshots":               {units: []string{"hactl-snapshots"}, roles: withData},
	"renewal":                 {units: []string{"hactl-certs"}, roles: []spec.Role{spec.ControlPlane, spec.Worker, spec.Etcd}},
}

// Components returns the names of those that a host can have; all, if the file has no such host.
func Components(s *Spec, host string) []string {
	names := slices.Sorted(maps.Keys(components))
	if s == nil {
		return names
	}
	hosts, err := hostsNamed(s, host)
	return slices.DeleteFunc(names, func(name string) bool { return err == nil && !slices.Contains(components[name].roles, hosts[0].Role) })
}

// printLog takes a container's name, a number of lines, a flag for following, and units. It reads the
// kubelet's files, so it needs neither the API nor the runtime. The container before the latest one says
// why a component has restarted.
const printLog = `name=$1 lines=$2 follow=$3; shift 3
files=$([ -z "$name" ] || ls -tr /var/log/pods/kube-system_*/"$name"/*.log 2>/dev/null | tail -n 2)
[ "$name" != etcd ] || [ -e /etc/kubernetes/manifests/etcd.yaml ] || files=
if [ -n "$files" ]; then
	tail -q -n "$lines" $files | tail -n "$lines"
	[ -z "$follow" ] || exec tail -n 0 -F "$(echo "$files" | tail -n 1)"
elif [ $# -gt 0 ]; then
	exec journalctl --quiet --no-pager --lines "$lines" $follow "$@"
fi`

// LogOptions select a log.
type LogOptions struct {
	Host, Component string
	Lines           int
	// Follow goes on until ctx ends.
	Follow bool
}

// Logs gives each line of a component's log to show. The lines are as the host has sent them.
func Logs(ctx context.Context, in Input, o LogOptions, show func(line string)) error {
	name := o.Component
	if _, short := components["kube-"+name]; short {
		name = "kube-" + name
	}
	if possible := Components(in.Spec, o.Host); !slices.Contains(possible, name) {
		return faults.CodeUsage.Fault(fmt.Sprintf("such a host has no component %.80q", o.Component), nil, "name one of these: "+strings.Join(possible, ", "))
	}
	if o.Lines < 1 || o.Lines > MaxLogLines {
		return faults.CodeUsage.Fault(fmt.Sprintf("--lines must be from 1 to %d", MaxLogLines), nil)
	}
	h, conn, err := in.dialFirst(ctx, o.Host)
	if err != nil {
		return err
	}
	defer conn.Close()
	argv := []string{"sh", "-c", printLog, "sh", components[name].container, strconv.Itoa(o.Lines), ""}
	if o.Follow {
		argv[len(argv)-1] = "--follow"
	}
	for _, unit := range components[name].units {
		argv = append(argv, "--unit="+unit)
	}
	lines, stderr := &logLines{show: show}, &remote.Tail{}
	if !o.Follow {
		lines.limit, conn = o.Lines, fleet.Patient(conn)
	}
	code, err := conn.Run(ctx, remote.Command{Argv: argv, Stdout: lines, Stderr: stderr})
	switch {
	case o.Follow && ctx.Err() != nil:
		return nil
	case err == nil && code != 0:
		err = faults.CodeFailed.Fault("cannot read the log of "+name, errors.New(textfile.Foreign(stderr.String())))
	case err == nil && lines.count == 0:
		err = faults.CodeFailed.Fault("it has no log of "+name, nil, "see whether it should run there, and why it does not: hactl cluster status")
	}
	return failure.On(h.Name, err)
}

// runtimePrefix is what a container runtime puts before each line: the time, the stream, and a tag.
var runtimePrefix = regexp.MustCompile(`^\S+ std(?:out|err) [FP] `)

// logLines splits what a host prints into lines of a bounded length.
type logLines struct {
	show func(string)
	// limit is the most lines to show; zero means all.
	limit, count int
	pending      []byte
}

func (l *logLines) Write(p []byte) (int, error) {
	for part := range bytes.Lines(p) {
		l.pending = append(l.pending, part[:min(len(part), maxLogLine-len(l.pending))]...)
		if part[len(part)-1] != '\n' {
			continue
		}
		if l.count++; l.limit == 0 || l.count <= l.limit {
			l.show(runtimePrefix.ReplaceAllString(strings.TrimRight(string(l.pending), "\r\n"), ""))
		}
		l.pending = l.pending[:0]
	}
	return len(p), nil
}
