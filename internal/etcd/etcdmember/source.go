// Package etcdmember reads this machine's member of etcd, whether that is a static pod or a unit.
// A Source names the member's file and its copies, and a Member has the flags and the directories
// in one of them.
//
// It changes nothing, and neither starts nor stops the member. Each caller says which copies count,
// and in which order, because that depends on the operation that it continues.
//
// Each caller says which copies of the file count, and in which order.
package etcdmember

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/state"
	"github.com/hactl/hactl/templates/staticpod"
)

// The unit that runs etcd where its program is installed.
const (
	UnitName = "hactl-etcd.service"
	UnitFile = "/etc/systemd/system/" + UnitName
)

// PodName is the name of etcd's static pod and of its manifest.
const PodName = "etcd"

// Source says where a member's command line is kept. None of the files needs to exist.
type Source struct {
	// IsUnit says that the files are units of systemd. Otherwise, they are manifests.
	IsUnit bool
	// File is the one that systemd or the kubelet runs. Both ignore the copies.
	File string
	// BeforeRecovery is File as it was, while a recovery is unfinished.
	BeforeRecovery string
	// BeforeReplacement is File as it was, while a replacement of the member is unfinished.
	BeforeReplacement string
}

// Pod returns the source of a static pod in the usual place.
func Pod() Source { return PodAt(staticpod.Path(config.ManifestsDir, PodName)) }

// PodAt returns the source of a static pod whose manifest is file. Its name ends with ".yaml".
func PodAt(file string) Source {
	return Source{
		File:              file,
		BeforeRecovery:    staticpod.Path(path.Dir(file), state.BeforeRecoveryName),
		BeforeReplacement: beforeReplacement(file),
	}
}

// Unit returns the source of hactl's unit.
func Unit() Source { return UnitAt(UnitFile) }

// UnitAt returns the source of the unit in file.
func UnitAt(file string) Source {
	return Source{
		IsUnit:            true,
		File:              file,
		BeforeRecovery:    file + state.BeforeRecoverySuffix,
		BeforeReplacement: beforeReplacement(file),
	}
}

func beforeReplacement(file string) string {
	return path.Join(path.Dir(file), state.BeforeReplacementPrefix+path.Base(file))
}

// Read reads File or one of its copies. A manifest must have a container, and no unknown field. A
// unit may have any content. The error is fs.ErrNotExist if the file does not exist.
func (s Source) Read(ctx context.Context, files staticpod.Files, file string) (Member, error) {
	if s.IsUnit {
		unit, err := files.ReadFile(ctx, file)
		if err != nil {
			return Member{}, err
		}
		return OfUnit(unit), nil
	}
	pod, err := staticpod.Read(ctx, files, path.Dir(file), strings.TrimSuffix(path.Base(file), ".yaml"))
	if err != nil {
		return Member{}, err
	}
	return OfPod(pod), nil
}

// ReadFlags returns the flags in the first of the candidates that exists, nil if none does. If Read
// refuses that file, the later ones are not tried.
func (s Source) ReadFlags(ctx context.Context, files staticpod.Files, candidates ...string) (func(name string) string, error) {
	for _, file := range candidates {
		member, err := s.Read(ctx, files, file)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return nil, err
		}
		return member.Flag, nil
	}
	return nil, nil
}

// Parse returns the member in a content of File. Unlike Read, and like the kubelet, it accepts
// unknown fields in a manifest.
func (s Source) Parse(content []byte) (Member, error) {
	if s.IsUnit {
		return OfUnit(content), nil
	}
	pod := &corev1.Pod{}
	err := yaml.Unmarshal(content, pod)
	if err != nil || len(pod.Spec.Containers) == 0 {
		return Member{}, errors.Join(fmt.Errorf("%s is not the manifest of a pod", s.File), err)
	}
	return OfPod(pod), nil
}
