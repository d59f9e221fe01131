// Package atrest owns the keys with which hactl has Secrets encrypted at rest: their file,
// the API server's flag, and the copy for joining control planes. It leaves alone every
// EncryptionConfiguration that hactl did not write.
package atrest

import (
	"context"
	"path"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/controlplane/roster"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/templates/staticpod"
)

// Flag names the API server's EncryptionConfiguration. It is among the extraArgs of the
// cluster, so that kubeadm keeps it, too.
const Flag = "encryption-provider-config"

// Files in the certificates directory, which every API server mounts.
const (
	FileName = "hactl-encryption.yaml"
	// HistoryName also has the dropped keys, for backups that lack them. No API server reads it.
	HistoryName = "hactl-encryption-history.yaml"
)

// SavedDir is where a reset keeps copies of both files.
const SavedDir = "/var/lib/hactl/encryption-keys"

// Mode says who configures encryption at rest.
type Mode string

// The modes.
const (
	Disabled Mode = "disabled"
	Enabled  Mode = "enabled" // by hactl
	Custom   Mode = "custom"  // by the user
)

func modeOfFile(file string) Mode {
	switch {
	case file == "":
		return Disabled
	case path.Base(file) == FileName:
		return Enabled
	}
	return Custom
}

// ModeOf returns the mode of a cluster's configuration.
func ModeOf(c *config.Cluster) Mode {
	arg, _ := config.LastArg(c.APIServer.ExtraArgs, Flag)
	return modeOfFile(arg.Value)
}

// OfPod returns the mode of an API server, and the path of its configuration on the node.
func OfPod(pod *corev1.Pod) (Mode, string) {
	file, _ := staticpod.Flag(pod, Flag)
	onNode, _ := staticpod.HostPath(pod, file)
	return modeOfFile(file), onNode
}

// File returns the path of hactl's key file.
func File(c *config.Cluster) string { return path.Join(c.CertificatesDir, FileName) }

// IsUsed reports whether the API server of c reads its keys from a file.
func IsUsed(c *config.Cluster, file string) bool {
	arg, _ := config.LastArg(c.APIServer.ExtraArgs, Flag)
	return arg.Value == file
}

// Set adds hactl's flag to c if mode is Enabled, and otherwise removes it. A user's flag stays.
func Set(c *config.Cluster, mode Mode) {
	args := slices.Clone(c.APIServer.ExtraArgs)
	switch now := ModeOf(c); {
	case now == Disabled && mode == Enabled:
		c.APIServer.ExtraArgs = append(args, config.Arg{Name: Flag, Value: File(c)})
	case now == Enabled && mode != Enabled:
		c.APIServer.ExtraArgs = slices.DeleteFunc(args, func(a config.Arg) bool { return a.Name == Flag })
	}
}

// FollowNode sets the mode of a node's API server in c. It reports false if the node has
// no readable manifest of one.
func FollowNode(ctx context.Context, files host.Files, c *config.Cluster) bool {
	pod, err := staticpod.Read(ctx, files, config.ManifestsDir, roster.APIServer)
	if err == nil {
		mode, _ := OfPod(pod)
		Set(c, mode)
	}
	return err == nil
}

// Advice says what to run if the cluster is not as secretsEncryption or its profile asks, else "".
func Advice(c *config.Cluster) string {
	switch mode := ModeOf(c); {
	case mode == Disabled && c.WantsEncryption():
		return "the configuration asks for encryption at rest, which is still off. Next: hactl encryption enable"
	case mode == Enabled && c.SecretsEncryption == config.Off:
		return "the configuration turns encryption at rest off, but it is still on. Next: hactl encryption disable"
	}
	return ""
}
