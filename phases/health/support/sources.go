package support

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/machine/proxyenv"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/port/cri"
	"github.com/hactl/hactl/internal/secret"
	"github.com/hactl/hactl/templates/staticpod"
)

// errUnreadable replaces the error of a decoder, which may quote the file.
var errUnreadable = errors.New("it cannot be read or parsed, so its secrets cannot be removed")

func (m Machine) settings() []Source {
	list := []Source{
		{"kubelet-config.yaml", m.kubeletConfig},
		{"kubelet-flags.txt", func(ctx context.Context) (string, error) {
			data, err := m.Host.ReadFile(ctx, config.KubeletDir+"/kubeadm-flags.env")
			return string(data), err
		}},
	}
	for _, name := range nodefiles.StaticPods() {
		list = append(list, Source{name + ".yaml", func(ctx context.Context) (string, error) {
			pod, _, err := m.manifest(ctx, name)
			if err != nil {
				return "", err
			}
			data, err := yaml.Marshal(pod)
			return string(data), err
		}})
	}
	return list
}

func (m Machine) kubeletConfig(ctx context.Context) (string, error) {
	data, err := m.Host.ReadFile(ctx, config.KubeletDir+"/config.yaml")
	if err != nil {
		return "", err
	}
	var fields map[string]json.RawMessage
	if yaml.Unmarshal(data, &fields) != nil {
		return "", errUnreadable
	}
	delete(fields, "staticPodURLHeader")
	data, err = yaml.Marshal(fields)
	return string(data), err
}

var secretFlag = regexp.MustCompile(`(?is)^(-[\w.-]*` + secret.Word + `)(?:=(.*))?$`)

// manifest returns a static pod without the values of its variables, headers and secret flags,
// and those values.
func (m Machine) manifest(ctx context.Context, name string) (pod *corev1.Pod, values []string, err error) {
	pod, err = staticpod.Read(ctx, m.Host, config.ManifestsDir, name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil, err
	}
	if err != nil {
		return nil, nil, errUnreadable
	}
	hide := func(value *string) { values, *value = append(values, *value), secret.Hidden }
	for _, c := range slices.Concat(pod.Spec.InitContainers, pod.Spec.Containers) {
		for i := range c.Env {
			hide(&c.Env[i].Value)
		}
		for _, p := range []*corev1.Probe{c.StartupProbe, c.LivenessProbe, c.ReadinessProbe} {
			for i := 0; p != nil && p.HTTPGet != nil && i < len(p.HTTPGet.HTTPHeaders); i++ {
				hide(&p.HTTPGet.HTTPHeaders[i].Value)
			}
		}
		values = slices.Concat(values, hideFlags(c.Command), hideFlags(c.Args))
	}
	return pod, values, nil
}

func hideFlags(words []string) (values []string) {
	for i, word := range words {
		switch flag := secretFlag.FindStringSubmatch(word); {
		case flag == nil:
		case flag[1] != word:
			values, words[i] = append(values, flag[2]), flag[1]+"="+secret.Hidden
		case i+1 < len(words):
			values, words[i+1] = append(values, words[i+1]), secret.Hidden
		}
	}
	return values
}

var databasePassword = regexp.MustCompile(`://[^:]*:(.*)@`)

// knownSecrets returns values that a log may repeat without naming them.
func (m Machine) knownSecrets(ctx context.Context) (known []string) {
	for _, name := range nodefiles.StaticPods() {
		_, values, _ := m.manifest(ctx, name) // its source reports the error
		known = append(known, values...)
	}
	for _, variable := range proxyenv.Read(ctx, m.Host) {
		if login := databasePassword.FindStringSubmatch(variable); login != nil {
			known = append(known, login[1])
		}
	}
	settings, _ := m.Host.ReadFile(ctx, nodefiles.KineSettings)
	if login := databasePassword.FindStringSubmatch(string(settings)); login != nil {
		plain, _ := url.PathUnescape(login[1])
		known = append(known, login[1], plain)
	}
	return known
}

func (m Machine) commands() []Source {
	run := func(name string, argv ...string) Source {
		return Source{name, func(ctx context.Context) (string, error) {
			out, err := m.Host.Probe(ctx, argv...)
			return string(out), err
		}}
	}
	journal := func(name string, filter ...string) Source {
		command := []string{"journalctl", "--quiet", "--no-pager", "--utc", "--lines=" + strconv.Itoa(logLines)}
		return run(name, append(command, filter...)...)
	}
	return []Source{
		run("kernel.txt", "uname", "-a"),
		run("memory.txt", "free", "-m"),
		run("disks.txt", "df", "-hl", "-x", "tmpfs", "-x", "overlay"),
		run("addresses.txt", "ip", "address"),
		run("routes.txt", "ip", "route", "show", "table", "all"),
		run("ports.txt", "ss", "-ltnp"),
		run("failed-units.txt", "systemctl", "--failed", "--no-pager"),
		journal("kernel.log", "--dmesg", "--priority=warning"),
		journal("kubelet.log", "--unit=kubelet"),
		journal("runtime.log", "--unit=containerd", "--unit=crio"),
		// journalctl fails if no unit matches a pattern, unless a plain name is given too.
		journal("services.log", "--unit=hactl-*", "--unit=haproxy", "--unit=keepalived"),
	}
}

func (m Machine) containers() []Source {
	if m.Runtime == nil {
		return nil
	}
	var list []Source
	for _, name := range append(nodefiles.StaticPods(), "kube-proxy") {
		list = append(list, Source{name + ".log", func(ctx context.Context) (string, error) { return m.logs(ctx, name) }})
	}
	return list
}

// logs returns the logs of a component's last two containers: the earlier one says why it ended.
func (m Machine) logs(ctx context.Context, name string) (string, error) {
	list, err := m.Runtime.Containers(ctx, cri.Filter{Namespace: metav1.NamespaceSystem, Name: name})
	var b strings.Builder
	for _, c := range slices.Backward(list[:min(len(list), 2)]) {
		lines, failed := m.Runtime.Logs(ctx, c, logLines/2)
		err = errors.Join(err, failed)
		fmt.Fprintf(&b, "# attempt %d, %v, exit code %d\n%s\n", c.Attempt, c.State, c.ExitCode, strings.Join(lines, "\n"))
	}
	return b.String(), err
}
