package apptest

import (
	"maps"
	"path"
	"slices"
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/runtime"

	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/state"
)

// usualDirs are where hactl chooses the names of files. Elsewhere, users do.
var usualDirs = []string{
	"/etc/kubernetes", "/etc/kubernetes/pki", "/etc/systemd/system", "/var/lib/kubelet", "/run",
}

// checkFile fails the test for a write that the table of state does not list. It leaves out the files that the
// test itself has put there, or has staged for a reload.
func (w *World) checkFile(file string) {
	_, listed := state.Find(state.File, file)
	chosenByHactl := strings.Contains(file, "hactl") || strings.HasPrefix(path.Base(file), ".") || slices.Contains(usualDirs, path.Dir(file))
	_, ofUser := w.userFiles.Load(path.Base(file))
	askedFor := strings.HasPrefix(file, "/root/") || path.Ext(file) == ".csr" // the results of commands
	if !listed && chosenByHactl && !ofUser && !askedFor {
		w.T.Errorf("hactl writes %s, which internal/state does not list", file)
	}
}

func (w *World) noteUserFile(file string) { w.userFiles.Store(path.Base(file), true) }

// checkObject fails the test for an object with a name, label or annotation of hactl that the table does not list.
func checkObject(t *testing.T, verb kube.Verb, obj runtime.Object) {
	o, isObject := obj.(kube.Object)
	if !isObject || verb == kube.Delete {
		return
	}
	kind, _, _ := strings.Cut(nameOf(o), " ")
	if _, listed := state.Find(state.Object, kind+" "+o.GetName()); !listed && strings.Contains(o.GetName(), "hactl") {
		t.Errorf("hactl writes %s, which internal/state does not list", nameOf(o))
	}
	for _, key := range slices.AppendSeq(slices.Collect(maps.Keys(o.GetLabels())), maps.Keys(o.GetAnnotations())) {
		if _, listed := state.Find(state.Label, key); !listed && strings.Contains(key, "hactl") {
			t.Errorf("hactl gives %s the label or annotation %s, which internal/state does not list", nameOf(o), key)
		}
	}
}
