// Package kubelet configures this node's kubelet, starts it, waits until it
// has got into the cluster, and lets it renew its own certificate.
package kubelet

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	kubeletconfig "k8s.io/kubelet/config/v1beta1"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/kubeadm"
	"github.com/hactl/hactl/config/kubeletkeys"
	"github.com/hactl/hactl/config/release"
	"github.com/hactl/hactl/internal/controlplane/failover"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/kubeletunit"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/state"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/templates/patch"
	"github.com/hactl/hactl/templates/staticpod"
)

// Task is what the phases work from.
type Task struct {
	Host    host.Host
	Cluster *config.Cluster
	Node    *config.Node
	Dir     string // config.KubeletDir
	ConfDir string // config.KubernetesDir
	Patches *patch.Set
	// Join is for a node that joins; nil is for init.
	Join *Join
	// StartEarly starts the kubelet even without its kubeconfig, as kubeadm does. systemd
	// restarts it until the file exists.
	StartEarly bool

	// Flags is the content that ConfigPhase gives kubeadm-flags.env; "" leaves the file
	// as it is.
	Flags string
	// Program is for VersionPhase; nil means that the running kubelet stays.
	Program *Program

	// Healthy gets a health URL of this node. It returns nil for status 200.
	Healthy func(ctx context.Context, url string) error
	// HealthLimit is how long the kubelet may take to be healthy
	// (timeouts.kubeletHealthCheck); zero means no limit.
	HealthLimit time.Duration

	started time.Time // by this run; zero if it was not
}

// StartPhase is phase kubelet-start: the kubelet's files, then the kubelet.
func StartPhase() workflow.Phase[Task] {
	return workflow.Phase[Task]{
		Name:  "kubelet-start",
		Flags: []string{"image-repository", "cri-socket", "node-name"}, Patches: true, Version: true,
		Title: "configure and start the kubelet",
		Reads: []string{path.Join(config.KubernetesDir, "kubelet.conf")},
		Writes: []string{
			path.Join(config.KubeletDir, "config.yaml"), path.Join(config.KubeletDir, "instance-config.yaml"),
			path.Join(config.KubeletDir, "kubeadm-flags.env"), config.KubeletUnit,
		},
		Observe: observeStart,
		Apply:   applyStart,
	}
}

func observeStart(ctx context.Context, t *Task) (workflow.State, error) {
	stale, err := t.stale(ctx)
	if err != nil || len(stale) > 0 {
		return workflow.Missing, err
	}
	if missing, err := kubeletunit.Missing(ctx, t.Host); err != nil || len(missing) > 0 {
		return workflow.Missing, err
	}
	status, err := t.Host.Services().Status(ctx, config.KubeletUnit)
	waiting := t.StartEarly && !t.started.IsZero() && t.credentials(ctx, nil) != nil
	return workflow.DoneIf(status.Active || waiting, err)
}

func applyStart(ctx context.Context, t *Task) error {
	services := t.Host.Services()
	status, err := services.Status(ctx, config.KubeletUnit)
	if err != nil {
		return err
	}
	stale, err := t.stale(ctx)
	if err != nil {
		return err
	}
	if err := t.credentials(ctx, stale); err != nil {
		if !t.StartEarly {
			return err
		}
		workflow.Warn(ctx, "the kubelet keeps restarting until "+t.conf()+" exists")
	}
	if err := kubeletunit.Install(ctx, t.Host); err != nil {
		return err
	}
	for _, f := range stale {
		if err := t.put(ctx, host.Content{Path: f.path, Data: f.data}, f.perm); err != nil {
			return fmt.Errorf("write the kubelet's configuration: %w", err)
		}
		if f.path == state.FailoverDropIn {
			if err := services.Reload(ctx); err != nil {
				return err
			}
		}
	}
	// A worker has no static pods of its own, but its kubelet can only watch a directory that exists.
	staticPods := t.Cluster.Kubelet.StaticPodPath
	if t.Join != nil && staticPods == config.ManifestsDir {
		err := t.Host.Mkdir(ctx, staticPods, 0o700)
		if err != nil {
			return fmt.Errorf("create the directory for static pods: %w", err)
		}
	}
	if !status.Enabled {
		if err := services.Enable(ctx, config.KubeletUnit); err != nil {
			return fmt.Errorf("let %s start with the machine: %w", config.KubeletUnit, err)
		}
	}
	if err := services.Restart(ctx, config.KubeletUnit); err != nil {
		return faults.CodeFailed.Fault(config.KubeletUnit+" does not start", err,
			"look at: journalctl -xeu kubelet")
	}
	t.started = time.Now()
	return nil
}

// credentials returns a fault unless a file with which the kubelet can log in
// exists or is among those to be written: without one it keeps exiting.
func (t *Task) credentials(ctx context.Context, coming []file) error {
	for _, name := range []string{t.conf(), t.bootstrapConf()} {
		if slices.ContainsFunc(coming, func(f file) bool { return f.path == name }) {
			return nil
		}
		if _, err := t.Host.Stat(ctx, name); !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	command := "hactl init phase kubeconfig kubelet"
	if t.Join != nil {
		command = "hactl join phase control-plane-prepare kubeconfig"
	}
	return faults.CodeFailed.Fault(t.conf()+" is missing, without which the kubelet does not start", nil,
		"make it with: "+command)
}

const hostnameOverride = "hostname-override"

type file struct {
	path string
	data []byte
	perm fs.FileMode
}

// stale returns the files that are missing or differ from what they should
// hold.
func (t *Task) stale(ctx context.Context) ([]file, error) {
	want, err := t.files(ctx)
	if err != nil {
		return nil, err
	}
	var stale []file
	for _, f := range want {
		live, err := nodefiles.ReadIfExists(ctx, t.Host, f.path)
		if err != nil {
			return nil, err
		}
		if !bytes.Equal(live, f.data) {
			stale = append(stale, f)
		}
	}
	return stale, nil
}

func (t *Task) files(ctx context.Context) ([]file, error) {
	k, err := t.configuration(ctx)
	if err != nil {
		return nil, err
	}
	c := *t.Cluster
	c.Kubelet, c.KubeletKeys = kubeletkeys.Split(*k)
	data, err := kubeadm.EncodeKubelet(&c)
	if err != nil {
		return nil, err
	}
	var list []file
	if t.Join != nil {
		if list, err = t.bootstrapFiles(ctx); err != nil {
			return nil, err
		}
	}
	if t.socketInFiles(ctx) {
		instance := fmt.Appendf(nil, "containerRuntimeEndpoint: %q\n", t.Node.CRISocket)
		list = append(list, file{path.Join(t.Dir, "instance-config.yaml"), instance, 0o600})
	}
	timeouts := file{path: state.FailoverDropIn, perm: 0o600} // without data, it is removed
	if c.Failover == config.FailoverFast {
		timeouts.data = []byte(failover.DropIn)
	}
	// CIS Kubernetes Benchmark 4.1.9. The kubelet, systemd and kubeadm read them as
	// root.
	return append(list, timeouts,
		file{path.Join(t.Dir, "config.yaml"), data, 0o600},
		file{path.Join(t.Dir, "kubeadm-flags.env"), []byte(t.FlagsFile()), 0o600},
	), nil
}

// socketInFiles reports whether the kubelet's configuration has the CRI socket. Once it is there,
// it stays: the flag may be gone.
func (t *Task) socketInFiles(ctx context.Context) bool {
	return t.Cluster.Enabled(release.LocalCRISocket) || nodefiles.Any(ctx, t.Host, path.Join(t.Dir, "instance-config.yaml"))
}

// FlagsFile returns the content of kubeadm-flags.env, which has the kubelet's flags.
func (t *Task) FlagsFile() string {
	return variable("KUBELET_KUBEADM_ARGS", strings.Join(t.flags(), " "))
}

// variable is the line of an environment file. systemd reads it (systemd.exec(5)),
// and on some distributions a shell: nothing in the value is expanded.
func variable(name, value string) string {
	return name + "=" + strings.NewReplacer("$", `\$`, "`", "\\`").Replace(strconv.Quote(value)) + "\n"
}

// configuration is the configuration of this node's kubelet, with its patches.
func (t *Task) configuration(ctx context.Context) (*kubeletconfig.KubeletConfiguration, error) {
	k := kubeletkeys.Join(t.Cluster)
	if t.socketInFiles(ctx) {
		k.ContainerRuntimeEndpoint = t.Node.CRISocket
	}
	t.findClientCA(ctx, &k.Authentication.X509)
	if k.ResolverConfig == nil {
		// Pods must not be given the stub resolver that systemd-resolved
		// runs at the node's loopback.
		resolved, err := t.Host.Services().Status(ctx, "systemd-resolved.service")
		if err != nil {
			return nil, err
		}
		if resolved.Active {
			k.ResolverConfig = new("/run/systemd/resolve/resolv.conf")
		}
	}
	if err := patch.ApplyTo(t.Patches, patch.KubeletConfiguration, k); err != nil {
		return nil, err
	}
	return k, nil
}

// flags are the kubelet's command line beyond its configuration file.
func (t *Task) flags() []string {
	defaults := map[string]string{}
	if name := t.name(); name != t.Node.Hostname {
		defaults[hostnameOverride] = name
	}
	if t.Join != nil && t.Join.Worker && len(t.Node.Taints) > 0 {
		var taints []string
		for _, taint := range t.Node.Taints {
			taints = append(taints, taint.ToString())
		}
		defaults["register-with-taints"] = strings.Join(taints, ",")
	}
	if !t.Cluster.Enabled(release.LocalCRISocket) {
		defaults["container-runtime-endpoint"] = t.Node.CRISocket
	}
	traits := release.Nearest(t.Cluster.Version).Traits
	if traits.Has(release.SandboxFlag) {
		defaults["pod-infra-container-image"] = t.Cluster.PauseImage()
	}
	command := staticpod.Command("kubelet", defaults, t.Node.KubeletArgs)
	if traits.Has(release.SortedFlags) {
		command = staticpod.Sorted(command)
	}
	return command[1:]
}

// name is what the kubelet calls its node.
func (t *Task) name() string {
	if given, ok := staticpod.Extra(t.Node.KubeletArgs, hostnameOverride); ok {
		return given
	}
	return t.Node.Name
}
