package staticpod

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"

	"github.com/hactl/hactl/config/cmdline"
	"github.com/hactl/hactl/templates/patch"
)

// Files is the part of the machine that holds the manifests.
type Files interface {
	ReadFile(ctx context.Context, path string) ([]byte, error)
	WriteFile(ctx context.Context, path string, data []byte, perm fs.FileMode) error
}

// Path returns the manifest file of a component.
func Path(dir, name string) string { return path.Join(dir, name+".yaml") }

// OnDisk reports whether the manifest on disk describes the same pod; the order of
// fields and flags, and comments are ignored. The component's account must exist as well.
func (p Pod) OnDisk(ctx context.Context, files Files, dir string) (bool, error) {
	live, err := Read(ctx, files, dir, p.Name)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	if p.Accounts != nil {
		if p.account, err = p.Accounts.Find(ctx, p.Name); err != nil || p.account == nil {
			return false, err
		}
	}
	want, err := p.Patched()
	return err == nil && equality.Semantic.DeepEqual(ordered(live), ordered(want)), err
}

// ordered returns the pod with the flags of its containers in the order of their names.
func ordered(pod *corev1.Pod) *corev1.Pod {
	for i := range pod.Spec.Containers {
		c := &pod.Spec.Containers[i]
		c.Command = slices.Clone(c.Command)
		if len(c.Command) > 0 {
			slices.SortStableFunc(c.Command[1:], func(a, b string) int { return strings.Compare(patch.FlagName(a), patch.FlagName(b)) })
		}
	}
	return pod
}

// Replacer replaces an existing manifest of the component: it calls write, and does
// before and after it what the kubelet does not do by itself.
type Replacer func(ctx context.Context, component string, write func() error) error

// Write creates the component's account and writes the manifest with mode 0600. It
// replaces an existing manifest with p.Replace if that is set.
func (p Pod) Write(ctx context.Context, files Files, dir string) (err error) {
	if p.Accounts != nil {
		if p.account, err = p.Accounts.Give(ctx, p.Name); err != nil {
			return err
		}
	}
	data, err := p.YAML()
	if err != nil {
		return err
	}
	write := func() error { return files.WriteFile(ctx, Path(dir, p.Name), data, 0o600) }
	if p.Replace != nil {
		_, err := files.ReadFile(ctx, Path(dir, p.Name))
		if err == nil {
			return p.Replace(ctx, p.Name, write)
		}
		if !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return write()
}

// Read reads a component's manifest, which has at least one container. The error satisfies errors.Is(err,
// fs.ErrNotExist) if it does not exist.
func Read(ctx context.Context, files Files, dir, name string) (*corev1.Pod, error) {
	data, err := files.ReadFile(ctx, Path(dir, name))
	if err != nil {
		return nil, err
	}
	pod, err := parse(data)
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", Path(dir, name), err)
	}
	if len(pod.Spec.Containers) == 0 {
		return nil, fmt.Errorf("read %s: it has no container", Path(dir, name))
	}
	return pod, nil
}

// Flag returns the last value of a flag in the command or the arguments of a pod's component.
func Flag(pod *corev1.Pod, name string) (string, bool) {
	c := Main(pod)
	return cmdline.Last(slices.Concat(c.Command, c.Args), name)
}
