package maintenance

import (
	"context"
	"path"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/node/kubeletconf"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/node/staticpods"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/port/cri"
	"github.com/hactl/hactl/internal/state"
	"github.com/hactl/hactl/templates/staticpod"
)

const (
	containerdUnit = "containerd.service"
	crioUnit       = "crio.service"
)

// Readers returns the units and static pods of this machine that read a file when they start.
// The file need not exist yet.
func (t *Task) Readers(ctx context.Context, file string) (readers []string) {
	if t.runsAsPod(ctx, file) {
		return []string{nodeinfo.StaticPodReader}
	}
	for _, unit := range []string{containerdUnit, crioUnit, t.Unit} {
		if unit == "" || !t.unitReads(ctx, unit, file) {
			continue
		}
		if s, err := t.Host.Services().Status(ctx, unit); err != nil || s.Active || s.Failed {
			readers = append(readers, unit)
		}
	}
	for _, component := range staticpods.Components() {
		if pod, err := staticpod.Read(ctx, t.Host, config.ManifestsDir, component); err == nil && podReads(pod, file) {
			readers = append(readers, component)
		}
	}
	return readers
}

// IsPod tells a reader that is a static pod from one that is a unit.
func IsPod(reader string) bool { return slices.Contains(staticpods.Components(), reader) }

func within(file, dir string) bool { return strings.HasPrefix(file+"/", path.Clean(dir)+"/") }

func (t *Task) unitReads(ctx context.Context, unit, file string) bool {
	switch {
	case within(file, "/etc/systemd/system/"+unit+".d"):
		return true
	case unit == containerdUnit: // it reads certs.d for each pull
		return within(file, "/etc/containerd") && !within(file, "/etc/containerd/certs.d")
	case unit == crioUnit:
		return within(file, "/etc/crio")
	case unit != config.KubeletUnit: // etcd reloads its other files
		return t.Member != nil && (file == t.Member("trusted-ca-file") || file == t.Member("peer-trusted-ca-file"))
	}
	s := kubeletconf.Read(ctx, t.Host)
	dropIns, _ := s.Command.Flag("config-dir")
	named := slices.Concat(flagValues(s.Command), s.EnvironmentFiles, s.UnitFiles,
		[]string{s.TLSCertFile, s.TLSKeyFile, "/etc/default/kubelet", "/etc/sysconfig/kubelet"})
	return slices.Contains(named, file) || within(file, dropIns)
}

// podReads counts the files that flags name. Those can refer to others, so it also counts all
// volumes but the certificates directory, which the components share.
func podReads(pod *corev1.Pod, file string) bool {
	main := staticpod.Main(pod)
	for _, value := range flagValues(slices.Concat(main.Command, main.Args)) {
		if outside, mounted := staticpod.HostPath(pod, value); mounted && outside == file {
			return true
		}
	}
	return slices.ContainsFunc(pod.Spec.Volumes, func(v corev1.Volume) bool {
		shared := v.Name == "k8s-certs" || strings.HasPrefix(v.Name, "etcd-")
		return !shared && v.HostPath != nil && within(file, v.HostPath.Path)
	})
}

// flagValues splits a command line so that each path in it stands alone.
func flagValues(words []string) (values []string) {
	for _, word := range words {
		values = append(values, strings.FieldsFunc(word, func(r rune) bool { return strings.ContainsRune("=,:", r) })...)
	}
	return values
}

// Outdated returns those readers of a file that started before it changed, or all if its reload
// was interrupted. Static pods need Pods.
func (t *Task) Outdated(ctx context.Context, file string) (readers []string, err error) {
	if nodefiles.Any(ctx, t.Host, state.CopyPath(state.Reload, file)) {
		return t.Readers(ctx, file), nil
	}
	if t.runsAsPod(ctx, file) { // the kubelet follows the file by itself
		return nil, nil
	}
	info, err := t.Host.Stat(ctx, file)
	if err != nil || info.Changed.After(t.Now()) { // no restart would catch up with a wrong clock
		return nil, err
	}
	for _, reader := range t.Readers(ctx, file) {
		started, err := t.startOf(ctx, reader)
		if err != nil {
			return nil, err
		}
		if !started.IsZero() && info.Changed.After(started) {
			readers = append(readers, reader)
		}
	}
	return readers, nil
}

// startOf returns the zero time for a reader that has yet to start.
func (t *Task) startOf(ctx context.Context, reader string) (time.Time, error) {
	if !IsPod(reader) {
		s, err := t.Host.Services().Status(ctx, reader)
		return s.Started, err
	}
	if t.Pods == nil {
		return time.Time{}, nil
	}
	ctx, cancel := context.WithTimeout(ctx, answerLimit)
	defer cancel()
	list, err := t.Pods.Runtime.Containers(ctx, cri.Filter{Namespace: "kube-system", Pod: reader + "-" + t.Pods.Name, Name: reader})
	if len(list) == 0 {
		return time.Time{}, err
	}
	return list[0].CreatedAt, nil
}
