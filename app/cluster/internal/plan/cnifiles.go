package plan

import (
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"unicode"

	"github.com/hactl/hactl/app/cluster/internal/spec"
	"github.com/hactl/hactl/phases"
	"github.com/hactl/hactl/phases/podnetwork"
	"github.com/hactl/hactl/phases/shared/cnifiles"
	"github.com/hactl/hactl/phases/shared/report"
)

// podNetworkCheck is the name under which ignorePreflightErrors accepts the files of another network.
const podNetworkCheck = "PodNetwork"

// cniFilesOf returns the configurations of pod networks on a host, but not that of hactl's flannel,
// which a reset removes, nor those that the file gives it.
func (b *builder) cniFilesOf(h spec.Host) []string {
	return where(b.Facts(h).CNIFiles, func(name string) bool {
		file := path.Join(cnifiles.Dir, name)
		return file != podnetwork.ConfigFile && !slices.ContainsFunc(b.Spec.FilesOf(h), func(f spec.File) bool { return f.To == file })
	})
}

func cniPaths(names []string) string {
	var paths []string
	for _, name := range names {
		paths = append(paths, path.Join(cnifiles.Dir, name))
	}
	return phases.Foreign(strings.Join(paths, " "))
}

// checkCNIFiles refuses new hosts that have the files of another pod network: a runtime uses the
// first, so their pods would not start, or get wrong addresses.
func (b *builder) checkCNIFiles(hosts []spec.Host) {
	known := map[string]bool{}
	for _, h := range b.Answering(spec.ControlPlane, spec.Worker) {
		for _, name := range b.Facts(h).CNIFiles {
			known[name] = known[name] || b.Facts(h).Joined()
		}
	}
	for _, h := range hosts {
		foreign := where(b.cniFilesOf(h), func(name string) bool { return !known[name] && !b.isNamedAfterNetwork(name) })
		ignored := slices.ContainsFunc(b.Spec.Registration(h).IgnorePreflight, func(name string) bool {
			return strings.EqualFold(name, podNetworkCheck) || strings.EqualFold(name, "all")
		})
		switch {
		case len(foreign) == 0:
		case ignored || !b.Spec.NamesPodNetwork():
			b.note("%s has the configuration of a pod network already: %s", h.Name, cniPaths(foreign))
		default:
			b.refusals.Add(h.Name, phases.CodeUnsafe.Fault("it has another pod network", errors.New("it has "+cniPaths(foreign)),
				"if that is left from a previous cluster, remove it, and reboot the host",
				"if this is intentional, add "+podNetworkCheck+" to ignorePreflightErrors in its nodeRegistration"))
		}
	}
}

// isNamedAfterNetwork recognizes a file such as 10-calico.conflist as that of the chart calico, which
// will replace it.
func (b *builder) isNamedAfterNetwork(file string) bool {
	words := func(text string) []string {
		return strings.FieldsFunc(text, func(r rune) bool { return !unicode.IsLetter(r) })
	}
	var ofCharts []string
	for _, c := range b.Spec.Charts[:b.Spec.NetworkCharts] {
		ofCharts = append(ofCharts, words(c.Name+" "+path.Base(c.Reference))...)
	}
	ofFile := words(strings.TrimSuffix(file, path.Ext(file)))
	return len(ofFile) > 0 && !slices.ContainsFunc(ofFile, func(word string) bool { return !slices.Contains(ofCharts, word) })
}

// noteCNIFiles says what the pod network leaves on hosts that are reset.
func (b *builder) noteCNIFiles(hosts []spec.Host) {
	keepers := map[string][]string{}
	for _, h := range hosts {
		if files := cniPaths(b.cniFilesOf(h)); files != "" {
			keepers[files] = append(keepers[files], h.Name)
		}
	}
	for _, files := range slices.Sorted(maps.Keys(keepers)) {
		b.caveat(fmt.Sprintf("the pod network leaves %s on %s, with its devices, routes and rules; "+
			"before a host gets another pod network, remove that, and reboot", files, report.Names(keepers[files], report.Most)))
	}
}
