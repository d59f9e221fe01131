package etcdmember

import (
	"cmp"
	"path"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/cmdline"
	"github.com/hactl/hactl/templates/staticpod"
)

// Member is what a manifest or a unit says about the member. In the zero Member, no flag is set.
type Member struct {
	// Pod is the manifest, nil for a unit.
	Pod *corev1.Pod
	// Unit is the content of the unit file, nil for a static pod.
	Unit []byte
	// Command is the program with its flags. A pod may have more in its arguments and variables.
	Command []string
}

// OfPod returns the member that a static pod runs.
func OfPod(pod *corev1.Pod) Member {
	return Member{Pod: pod, Command: staticpod.Main(pod).Command}
}

// OfUnit returns the member that a unit file runs. It does not know the unit's drop-ins.
func OfUnit(content []byte) Member {
	return Member{Unit: content, Command: cmdline.OfUnit(content)}
}

// Flag returns the value of a flag, "" if it is not set. As for etcd itself, the last value counts, and
// in a pod a variable stands in for a missing flag. The directories of the data and the log are those
// on the machine, not in the container.
func (m Member) Flag(name string) string {
	if m.Pod != nil {
		return podFlag(m.Pod, name)
	}
	value, _ := cmdline.Last(m.Command, name)
	return value
}

func podFlag(pod *corev1.Pod, name string) string {
	value, _ := staticpod.Flag(pod, name)
	for _, variable := range staticpod.Main(pod).Env {
		if variable.Name == "ETCD_"+strings.ToUpper(strings.ReplaceAll(name, "-", "_")) {
			value = cmp.Or(value, variable.Value)
		}
	}
	if name == "data-dir" || name == "wal-dir" {
		value, _ = staticpod.HostPath(pod, value)
	}
	return value
}

// Name returns the member's name in its cluster.
func (m Member) Name() string { return m.Flag("name") }

// PeerURL returns where the other members reach this one. Several URLs are separated by commas.
func (m Member) PeerURL() string { return m.Flag("initial-advertise-peer-urls") }

// DataDir returns the directory of the data: the usual one, unless a flag names another.
func (m Member) DataDir() string { return cmp.Or(m.Flag("data-dir"), config.DefaultEtcdDir) }

// SeparateLogDir returns the directory that a flag names for the write-ahead log, "" if the log is
// with the data.
func (m Member) SeparateLogDir() string { return m.Flag("wal-dir") }

// LogDir returns the directory of the write-ahead log, wherever that is.
func (m Member) LogDir() string {
	return cmp.Or(m.SeparateLogDir(), path.Join(m.DataDir(), "member", "wal"))
}
