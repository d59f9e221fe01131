package clustertest

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"path"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/state"
)

// process is one command on a machine. It runs with the world locked.
type process struct {
	*World
	m     *Machine
	argv  []string
	stdin []byte

	result string // in JSON
	code   int    // that goes with the result

	recorded bool
}

func refusal(what string, fixes ...string) error { return faults.CodeUnsafe.Fault(what, nil, fixes...) }

func encode[T any](value T) string {
	data, err := json.Marshal(value)
	if err != nil {
		panic(err)
	}
	return string(data)
}

func writeError(out io.Writer, err error, reason string) int {
	f := &faults.Fault{}
	_ = errors.As(err, &f)
	fmt.Fprintf(out, `{"type":"error","code":%d,"what":%s,"reason":%q,"fix":%s,"actions":%s}`+"\n",
		f.Code(), encode(err.Error()), reason, encode(f.Fixes.Texts()), encode(f.Fixes.Commands()))
	return int(f.Code())
}

func (p *process) line() string { return strings.Join(p.argv, " ") }

func (p *process) has(flag string) bool { return slices.Contains(p.argv, flag) }

func (p *process) value(flag string) string { return p.argv[slices.Index(p.argv, flag)+1] }

func (p *process) record() {
	p.Changes, p.recorded = append(p.Changes, p.m.Hostname+": "+p.line()), true
}

func (p *process) run(out io.Writer) int {
	_, isHactl := p.m.Disk[p.argv[0]]
	if isHactl {
		p.argv = append([]string{"hactl"}, p.argv[2:]...)
	}
	p.settle()
	if p.Before != nil {
		if err := p.Before(p.m, p.line()); err != nil {
			return writeError(out, err, "")
		}
	}
	if isHactl && p.has("version") {
		fmt.Fprintln(out, p.m.Disk[VersionFile])
		return 0
	}
	if isHactl {
		return p.hactl(out)
	}
	text, ok := p.tool()
	if fmt.Fprint(out, text); !ok {
		return 1
	}
	return 0
}

func (p *process) hactl(out io.Writer) int {
	do := p.find(queries)
	if do == nil {
		do = p.find(changes)
		if p.m.Busy != "" {
			return writeError(out, refusal("another hactl is running"), nodeinfo.ReasonBusy)
		}
		if !p.has("--dry-run") && !p.has("--rehearse") {
			p.m.Busy = p.line()
			defer func() { p.m.Busy = "" }()
			p.record()
			p.sleep(time.Second)
		}
	}
	p.result = "{}"
	err := do(p)
	if given, hasReason := errors.AsType[*nodeinfo.ReasonError](err); hasReason {
		return writeError(out, given.Err, given.Reason)
	}
	if err != nil {
		return writeError(out, err, "")
	}
	fmt.Fprintf(out, `{"type":"result","result":%s}`+"\n", p.result)
	return p.code
}

type commands map[string]func(*process) error

// find returns the command with the longest matching name.
func (p *process) find(in commands) func(*process) error {
	for n := min(len(p.argv), 4); n > 1; n-- {
		if do := in[strings.Join(p.argv[1:n], " ")]; do != nil {
			return do
		}
	}
	return nil
}

// tool runs a program other than hactl.
func (p *process) tool() (out string, ok bool) {
	disk, last := p.m.Disk, p.argv[len(p.argv)-1]
	content, exists := disk[last]
	switch p.argv[0] {
	case "sh": // the script that prints a log, looks for an upload, keeps keys, or describes the host
		if out, known := p.runtimeScript(); known {
			return out, true
		}
		if p.has("link-file") {
			return "", p.linkFile(p.argv[4], last)
		}
		if strings.Contains(p.argv[2], "journalctl") {
			return disk[LogFile], true
		}
		if strings.Contains(p.argv[2], "echo kept") {
			p.m.followLink()
			if kept, has := disk[p.argv[3]+"/"+last]; has && Sum(kept) == last {
				return "kept\n", true
			}
			return "0\n0\n", true
		}
		if strings.Contains(p.argv[2], "cp -aH") {
			p.copyDir(p.argv[3], last+"/"+p.newID())
			break
		}
		return "Linux x86_64\n" + Sum(content), true
	case "crictl":
		return p.runtimePods(), true
	case "env":
		return p.drainCheck(), true
	case "cat":
		if strings.HasSuffix(last, "/ca.crt") && !strings.HasSuffix(last, "/etcd/ca.crt") && p.m.Role == nodeinfo.ControlPlane {
			return p.ca, true
		}
		if p.m.Spoil != nil {
			content = p.m.Spoil(content)
		}
		return content, exists
	case "head":
		if last == state.LastRunFile {
			return p.m.lastRun(), false // one of its two files is missing
		}
		return content, exists
	case "sha256sum":
		return Sum(content) + "  " + last + "\n", exists
	case "getent":
		return strings.ReplaceAll(p.Names[last], " ", " STREAM\n") + " STREAM " + last + "\n", p.Names[last] != ""
	case "kubectl":
		return p.kubectl()
	case "ln":
		disk[last], p.m.Hactl = disk[p.argv[2]], nodeinfo.Build{}
		p.m.linked = p.argv[2]
	case "mkdir", "sync":
		return "", true
	case "chmod":
		p.m.Modes[last] = p.argv[1]
	case "find":
		if p.argv[1] == "/var/lib/hactl" { // a snapshot in transit
			p.remove(p.argv[1] + "/" + p.value("-name"))
			return "", true
		}
		maps.DeleteFunc(disk, func(name, _ string) bool {
			matches, _ := path.Match(p.value("-name"), path.Base(name))
			return matches && strings.HasPrefix(name, p.argv[1])
		})
	case "rm":
		before := len(disk)
		if p.remove(p.argv[2:]...); len(disk) == before {
			return "", true
		}
	case "flock": // the script that moves etcd's data
		p.m.Etcd = nodeinfo.Etcd{}
		p.m.HasTraces = false
	case "systemctl":
		if last == "kubelet" {
			p.restartKubelet()
			break
		}
		p.m.LoadBalancer.Running, p.m.LoadBalancer.Enabled = false, false
		p.m.Role, p.m.NodeName, p.m.Address = nodeinfo.None, "", ""
	default:
		return "", false
	}
	if !strings.Contains(p.line(), ".hactl-") && !strings.Contains(p.line(), "hactl-unchecked") {
		p.record()
	}
	return "", true
}

// drainCheck answers as the script that runs one. Only a control plane has the kubeconfig for it.
func (p *process) drainCheck() string {
	output, code := "", 0
	switch {
	case !p.serves(p.m):
		output, code = "the API does not answer", 1
	case p.DrainCheck != nil:
		output, code = p.DrainCheck(string(p.stdin), strings.TrimPrefix(p.argv[2], "HACTL_NODE="))
	}
	return fmt.Sprint(output, "\n", code)
}

func (p *process) copyDir(from, to string) {
	for name, content := range maps.Clone(p.m.Disk) {
		if rest, inside := strings.CutPrefix(name, from+"/"); inside {
			p.m.Disk[to+"/"+rest] = content
		}
	}
}

// followLink gives the upload of hactl what a test has written to the installed program: they are one file.
func (m *Machine) followLink() {
	if m.linked != "" && m.Disk[m.linked] != m.Disk[nodeinfo.InstallPath] {
		m.Disk[m.linked] = m.Disk[nodeinfo.InstallPath]
		m.linked = ""
	}
}

func (p *process) remove(prefixes ...string) {
	for _, prefix := range prefixes {
		maps.DeleteFunc(p.m.Disk, func(name, _ string) bool { return strings.HasPrefix(name, prefix) })
	}
}

func (p *process) kubectl() (string, bool) {
	var out strings.Builder
	switch {
	case strings.Contains(string(p.stdin), `"hactl-node-marks"`):
		var record corev1.ConfigMap
		if p.record(); json.Unmarshal(p.stdin, &record) != nil {
			return "", false
		}
		p.LabelRecord = encode(record.Data)
	case p.has("configmap") && p.has("kube-proxy"):
		fmt.Fprintf(&out, `{"clusters": [{"name": "default", "cluster": {"server": %q}}]}`, cmp.Or(p.ProxyServer, p.Endpoint()))
	case p.has("namespace/kube-system"):
		fmt.Fprintf(&out, `{"items": [{"kind": "Namespace", "metadata": {"creationTimestamp": %q}}`, p.created.UTC().Format(time.RFC3339))
		if p.LabelRecord != "" {
			fmt.Fprintf(&out, `, {"kind": "ConfigMap", "data": %s}`, p.LabelRecord)
		}
		if p.objects[flannel] {
			const set = `, {"kind": "DaemonSet", "spec": {"template": {"spec": {"containers": [{"image": %q, "env": %s}]}}}}`
			fmt.Fprintf(&out, set, "ghcr.io/flannel-io/flannel:"+p.Flannel, encode(p.guardVariables()))
		}
		out.WriteString(p.Policies.items() + "]}")
	case p.argv[1] == "create" && strings.HasPrefix(string(p.stdin), `{"kind":"Node"`):
		var n corev1.Node
		if p.record(); json.Unmarshal(p.stdin, &n) != nil || p.Nodes[n.Name] != nil {
			return "", false
		}
		p.Nodes[n.Name] = &Node{Labels: n.Labels, Taints: n.Spec.Taints, Cordoned: n.Spec.Unschedulable, Created: time.Now(), vacant: true}
	case p.has("pods") && p.has("--all-namespaces"):
		out.WriteString(p.listedPods())
	case p.has("--filename"):
		return p.manifest()
	case p.has("--show-managed-fields"), strings.Contains(p.line(), nodeinfo.UninitializedTaint):
	case p.has("secret"):
		out.WriteString(p.storedRevision())
	case p.argv[1] == "annotate":
		last := slices.Index(p.argv, "--kubeconfig") - 1
		key, value, isSet := strings.Cut(p.argv[last], "=")
		for _, name := range p.argv[4:last] {
			n := p.node(name)
			if n.Annotations = n.annotations(); isSet {
				n.Annotations[key] = value
			} else {
				delete(n.Annotations, strings.TrimSuffix(key, "-"))
			}
			delete(n.Annotations, cordonAnnotation)
		}
	case p.argv[1] == "label", p.argv[1] == "taint":
		return "", p.mark()
	case p.has("secrets"):
		out.WriteString(p.listReleases())
	case p.has("spec.nodeName="):
		out.WriteString(p.unscheduledPods())
	case p.has("rollout"):
		p.record()
		return "", p.awaitPods(path.Base(p.argv[3])) && p.serves(p.m)
	case p.has("wait") && strings.Contains(p.line(), " node/"):
		return "", p.serves(p.m) && p.watchNodes()
	case p.has("wait"):
		p.record()
	case strings.Contains(p.line(), "creationTimestamp"):
		out.WriteString(p.registeredNodes())
	case p.has("nodes"):
		p.Applications.NodesListed += len(p.Nodes)
		for name, n := range p.Nodes {
			spec := corev1.NodeSpec{Taints: n.Taints, Unschedulable: n.unschedulable()}
			if m := p.Machines[name]; m != nil && m.Off {
				spec.Taints = append(slices.Clip(spec.Taints), corev1.Taint{Key: corev1.TaintNodeUnreachable, Effect: corev1.TaintEffectNoSchedule})
			}
			fmt.Fprintf(&out, "%q [%s] [%s] %s", name, encode(n.annotations()), encode(n.Labels), encode(spec))
		}
	}
	return out.String(), p.serves(p.m)
}
