package recover

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"path"
	"regexp"
	"slices"
	"strings"

	"sigs.k8s.io/yaml"

	"github.com/hactl/hactl/app/bootstrap"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/node/kubeletconf"
	"github.com/hactl/hactl/internal/node/kubeletunit"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/phases/etcd/snapshot"
)

const (
	kubeletConfig = config.KubeletDir + "/config.yaml"
	// resolvedConf names the real servers behind the stub of systemd-resolved.
	resolvedConf = "/run/systemd/resolve/resolv.conf"
)

// The kubelet's files are restored as text, which fits every version. These match a setting,
// with what comes before its value, its name and the value.
var (
	kubeletFlag  = regexp.MustCompile(`(--([a-z-]+)(?:=| +))([^\s"'$\\-][^\s"'\\]*)`)
	kubeletField = regexp.MustCompile(`(?m)^((\w+): *["']?)([^\s"'#]+).*`)
	// unitProgram matches a program without which a unit fails.
	unitProgram = regexp.MustCompile(`(?m)^Exec(?:Start|StartPre|StartPost)=[+!]*(/\S+)`)
)

// kubeletMove adapts the saved kubelet's files to this machine.
type kubeletMove struct {
	*savedCluster
	machine host.Files
	config  *config.Init
}

// files returns what to write. config.yaml is the last: a run that finds it writes nothing, so
// that users can correct the files.
func (k kubeletMove) files(ctx context.Context) (list []host.Content) {
	if !k.hasKubelet || nodefiles.Any(ctx, k.machine, kubeletConfig) && nodefiles.Any(ctx, k.machine, nodefiles.JournalPath) {
		return nil
	}
	saved := kubeletconf.Read(ctx, k.node)
	for _, file := range snapshot.KubeletFiles(ctx, k.node) {
		data, _ := k.node.ReadFile(ctx, file)
		if slices.Contains(saved.UnitFiles, file) {
			file = k.unitPlace(ctx, file, data)
		}
		if file != "" && file != kubeletConfig && file != kubeletconf.FlagsFile {
			list = append(list, host.Content{Path: file, Data: []byte(k.text(ctx, string(data)))})
		}
	}
	if saved.TLSCertFile != "" && !k.sameMachine() {
		k.warnf("the kubelet serves %s, which was issued for the saved node; replace it", saved.TLSCertFile)
	}
	if dir, set := saved.Command.Flag("image-credential-provider-bin-dir"); set && !nodefiles.Any(ctx, k.machine, dir) {
		k.warnf("the kubelet needs the programs in %q, which the snapshot does not have; copy them to this machine", dir)
	}
	flags, _ := k.node.ReadFile(ctx, kubeletconf.FlagsFile)
	data, _ := k.node.ReadFile(ctx, kubeletConfig)
	settings := k.text(ctx, string(data))
	if nodefiles.Any(ctx, k.machine, resolvedConf) && !strings.Contains(settings, "resolvConf") && !json.Valid(data) {
		k.warnf("this machine has systemd-resolved, so the kubelet gets resolvConf: %s", resolvedConf)
		settings = strings.TrimRight(settings, "\n") + "\nresolvConf: " + resolvedConf + "\n"
	}
	return append(list,
		host.Content{Path: kubeletconf.FlagsFile, Data: []byte(k.flags(ctx, string(flags)))},
		host.Content{Path: kubeletConfig, Data: []byte(settings)})
}

// unitPlace returns where a saved unit or drop-in belongs, "" if it is not restored. A drop-in of a
// package that differs here is overridden in /etc.
func (k kubeletMove) unitPlace(ctx context.Context, file string, data []byte) string {
	own, _ := kubeletconf.ReadUnit(ctx, k.machine) // preflight reports an error
	have, exists := own.DropIns[path.Base(file)]
	place := path.Join(path.Dir(kubeletunit.DropInFile), path.Base(file))
	if path.Base(file) == config.KubeletUnit {
		have, exists, place = own.Main, own.Main != nil, kubeletunit.UnitFile
		if file != place {
			return ""
		}
	}
	if exists && bytes.Equal(have, data) {
		return ""
	}
	for _, match := range unitProgram.FindAllSubmatch(data, -1) {
		if !nodefiles.Any(ctx, k.machine, string(match[1])) {
			k.warnf("%s is not restored, because this machine does not have %q", file, match[1])
			return ""
		}
	}
	return place
}

// flags is text for kubeadm-flags.env, which must name a node that differs from its host.
func (k kubeletMove) flags(ctx context.Context, saved string) string {
	text, node := k.text(ctx, saved), k.config.Node
	if node.Name == node.Hostname {
		return text
	}
	return kubeletconf.WithNodeName(text, node.Name)
}

// text replaces or removes the settings that describe a machine.
func (k kubeletMove) text(ctx context.Context, text string) string {
	for _, shape := range []*regexp.Regexp{kubeletFlag, kubeletField} {
		text = shape.ReplaceAllStringFunc(text, func(setting string) string {
			match := shape.FindStringSubmatch(setting)
			before, name, was := match[1], match[2], match[3]
			value, fits := k.value(ctx, name, was)
			if !fits {
				k.warnf("the kubelet's %s %q is not restored, because it does not fit this machine", name, was)
				return ""
			}
			return before + value + setting[len(before)+len(was):]
		})
	}
	return text
}

func (k kubeletMove) value(ctx context.Context, name, was string) (value string, fits bool) {
	switch name {
	case "hostname-override":
		return k.config.Node.Name, true
	case "node-ip", "address", "healthz-bind-address", "healthzBindAddress":
		return k.moveAddresses(was, k.config)
	case "provider-id", "providerID":
		return was, k.sameMachine()
	case "pod-manifest-path", "staticPodPath":
		return config.ManifestsDir, true
	case "resolv-conf", "resolvConf":
		return was, nodefiles.Any(ctx, k.machine, was) || nodefiles.Any(ctx, k.node, was)
	case "container-runtime-endpoint", "containerRuntimeEndpoint":
		return k.config.Node.CRISocket, true
	}
	return was, true
}

func (k kubeletMove) sameMachine() bool {
	return k.config.Node.Name == k.content.Node && k.config.Local.Address == k.address
}

// inform gives the tasks of init what they must know of the saved kubelet.
func (k kubeletMove) inform(ctx context.Context, s *bootstrap.Initial) {
	if !k.hasKubelet {
		return
	}
	journal := &s.Journal.Record
	if journal.KubeletFlags = k.record.KubeletFlags; journal.KubeletFlags != "" {
		journal.KubeletFlags = k.flags(ctx, journal.KubeletFlags)
	}
	if adopted, ok := k.record.Adopted[kubeletconf.FlagsFile]; ok {
		journal.Adopted = map[string]string{kubeletconf.FlagsFile: k.flags(ctx, adopted)}
	}
	saved, cluster := kubeletconf.Read(ctx, k.node), *s.Ready.Cluster
	var health struct {
		HealthzBindAddress string
		HealthzPort        int32
	}
	for _, file := range saved.Files {
		data, _ := k.node.ReadFile(ctx, file)
		_ = yaml.Unmarshal([]byte(k.text(ctx, string(data))), &health) // the kubelet reports an error
	}
	if port, set := saved.Command.Flag("healthz-port"); set {
		_, _ = fmt.Sscan(port, &health.HealthzPort)
	}
	cluster.Kubelet.HealthzBindAddress = cmp.Or(health.HealthzBindAddress, "127.0.0.1")
	cluster.Kubelet.HealthzPort = new(cmp.Or(health.HealthzPort, *cluster.Kubelet.HealthzPort))
	s.Ready.Cluster = &cluster
	if dir, set := saved.Command.Flag("cert-dir"); set {
		node := *s.Kubelet.Node
		node.KubeletArgs = []config.Arg{{Name: "cert-dir", Value: dir}}
		s.Kubelet.Node = &node
	}
}
