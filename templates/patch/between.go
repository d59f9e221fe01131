package patch

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/strategicpatch"
)

// Between returns patches that turn a manifest of the target into another one, by the
// names of their files. Both manifests are in JSON. The patches have only the differences,
// so that they fit later versions of the manifest. The images of its containers are no
// difference, because an upgrade has to change them, and neither is the order of a static
// pod's flags.
func Between(target string, from, to []byte) (map[string]string, error) {
	files := map[string]string{}
	a, before, err := decode(target, from)
	b, after, failed := decode(target, to)
	if err = errors.Join(err, failed); err != nil {
		return nil, err
	}
	for i := range before {
		at := slices.IndexFunc(after, func(c corev1.Container) bool { return c.Name == before[i].Name })
		if at < 0 {
			continue
		}
		after[at].Image = before[i].Image
		if before[i].Name != target || !sameProgram(before[i].Command, after[at].Command) {
			continue
		}
		if flags := changedFlags(before[i].Command, after[at].Command); len(flags) > 0 {
			data, err := json.Marshal(flags)
			if err != nil {
				return nil, err
			}
			files[target+"+flags.json"] = string(data)
		}
		before[i].Command = after[at].Command
	}
	from, err = json.Marshal(a)
	to, failed = json.Marshal(b)
	if err = errors.Join(err, failed); err != nil {
		return nil, err
	}
	difference, err := strategicpatch.CreateTwoWayMergePatch(from, to, shapes[target])
	if err == nil && string(difference) != "{}" {
		files[target+".json"] = string(difference)
	}
	return files, err
}

// decode returns a manifest and the containers in it, which can be changed.
func decode(target string, data []byte) (any, []corev1.Container, error) {
	switch target {
	case KubeletConfiguration:
		return json.RawMessage(data), nil, nil
	case CoreDNS:
		d := &appsv1.Deployment{}
		err := json.Unmarshal(data, d)
		return d, d.Spec.Template.Spec.Containers, err
	case KubeProxy:
		d := &appsv1.DaemonSet{}
		err := json.Unmarshal(data, d)
		return d, d.Spec.Template.Spec.Containers, err
	}
	p := &corev1.Pod{}
	err := json.Unmarshal(data, p)
	return p, p.Spec.Containers, err
}

// FlagName returns the name of the flag that an argument sets.
func FlagName(arg string) string {
	name, _, _ := strings.Cut(strings.TrimLeft(arg, "-"), "=")
	return name
}

// owners returns the name of the flag to which each word of a command belongs, "" for the words
// before the first flag. A value can be a word of its own.
func owners(command []string) []string {
	names, name := make([]string, len(command)), ""
	for i, word := range command {
		if strings.HasPrefix(word, "-") {
			name = FlagName(word)
		}
		names[i] = name
	}
	return names
}

func byFlag(command []string) map[string][]string {
	flags := map[string][]string{}
	for i, name := range owners(command) {
		flags[name] = append(flags[name], command[i])
	}
	return flags
}

func sameProgram(a, b []string) bool { return slices.Equal(byFlag(a)[""], byFlag(b)[""]) }

// changedFlags returns the arguments of each flag that differs between two commands. A
// flag that the second one lacks has none.
func changedFlags(from, to []string) map[string][]string {
	before, after := byFlag(from), byFlag(to)
	for name := range before {
		if after[name] == nil {
			after[name] = []string{}
		}
	}
	maps.DeleteFunc(after, func(name string, args []string) bool { return slices.Equal(args, before[name]) })
	return after
}

// setFlags applies a patch of the type flags, which kubeadm does not have: the name of
// each flag with all its arguments. It leaves the other flags of the component as they
// are, which no other patch of a command can.
func setFlags(target string, manifest, doc []byte) ([]byte, error) {
	var flags map[string][]string
	pod := &corev1.Pod{}
	if err := errors.Join(json.Unmarshal(doc, &flags), json.Unmarshal(manifest, pod)); err != nil {
		return nil, fmt.Errorf("flags of %s: %w", target, err)
	}
	for i := range pod.Spec.Containers {
		c := &pod.Spec.Containers[i]
		if c.Name != target {
			continue
		}
		words := c.Command
		c.Command = nil
		for i, name := range owners(words) {
			if _, changes := flags[name]; !changes {
				c.Command = append(c.Command, words[i])
			}
		}
		for _, name := range slices.Sorted(maps.Keys(flags)) {
			c.Command = append(c.Command, flags[name]...)
		}
	}
	return json.Marshal(pod)
}
