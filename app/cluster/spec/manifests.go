package spec

import (
	"bytes"
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/hactl/hactl/app/cluster/manifest"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/kubeadm"
	"github.com/hactl/hactl/config/kubeadm/wire"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/report"
)

// maxDirectory is how many files a directory of manifests may have.
const maxDirectory = 500

// Manifest is an entry of manifests: a file, or the files of a directory.
type Manifest struct {
	// From is the path as the entry has it, and Content the text of its files.
	File
	// Namespace is "" unless the entry names one.
	Namespace string
	HandOver  bool
	Objects   []manifest.Object
	// Skipped are the subdirectories with manifests that nothing reads.
	Skipped []string
	// Problem says why it has no Objects. It is no error of Load, because such a file must still
	// manage a running cluster.
	Problem *config.Problem
	// isMalformed says that one of its files cannot be parsed.
	isMalformed bool
}

// ID tells the entries apart, also those that give one file to several namespaces.
func (m *Manifest) ID() string { return strings.TrimSuffix(m.From+" in "+m.Namespace, " in ") }

// AllManifests returns those of the file and of its charts.
func (s *Spec) AllManifests() []*Manifest {
	list := slices.Clone(s.Manifests)
	for _, c := range s.Charts {
		list = append(list, c.Manifests...)
	}
	return list
}

func (l *loader) readManifests(at string, entries []wire.Manifest) (list []*Manifest) {
	for i, entry := range limited(l, at, entries) {
		list = append(list, l.readManifest(fmt.Sprintf("%s[%d]", at, i), entry))
	}
	return list
}

func (l *loader) readManifest(at string, w wire.Manifest) *Manifest {
	m := &Manifest{File: File{From: w.Path}, Namespace: w.Namespace, HandOver: w.HandOver}
	if w.Path == "" {
		l.problem(at, "write the path of a file or a directory", "has no path")
		return m
	}
	if w.Namespace != "" && len(validation.IsDNS1123Label(w.Namespace)) > 0 {
		l.problem(at+".namespace", "name one such as argocd; hactl creates it", "%.80q is not a namespace", w.Namespace)
	}
	var texts [][]byte
	size := 0
	for _, name := range l.manifestFiles(at, w.Path) {
		text := textfile.Decode(l.readFile(at, name).Content)
		size += len(text)
		if size > textfile.MaxSize {
			l.problem(at, "list parts of it one by one", "%s has more than %d MiB", w.Path, textfile.MaxSize>>20)
			break
		}
		objects, err := manifest.Parse(text, cmp.Or(w.Namespace, metav1.NamespaceDefault))
		if err != nil && m.Problem == nil {
			m.isMalformed = true
			m.Problem = &config.Problem{Path: at, What: fmt.Sprintf("in %s, %v", name, err), Fix: cmp.Or(kubeadm.YAMLAdvice(text, err), "correct that file")}
		}
		texts, m.Objects = append(texts, text), append(m.Objects, objects...)
	}
	m.Content, m.Objects = bytes.Join(texts, []byte("\n---\n")), manifest.Distinct(m.Objects)
	if m.Problem == nil && len(m.Objects) == 0 {
		m.Problem = &config.Problem{Path: at, What: w.Path + " has no objects", Fix: "remove the entry; in a directory, only *.yaml, *.yml and *.json count"}
	}
	if m.Problem != nil {
		m.Objects = nil
	}
	return m
}

// manifestFiles returns a file itself, or what kubectl apply --filename reads of a directory.
func (l *loader) manifestFiles(at, name string) (files []string) {
	if l.imported {
		return []string{name}
	}
	if info, err := os.Stat(l.local(name)); err != nil || !info.IsDir() {
		return []string{name} // reading it reports the error
	}
	entries, err := os.ReadDir(l.local(name))
	if err != nil {
		l.problem(at, "name a local file or directory, relative to this one", "%v", err)
	}
	for _, e := range entries {
		if isManifestName(e.Name()) && !e.IsDir() {
			files = append(files, filepath.Join(name, e.Name()))
		}
	}
	if len(files) > maxDirectory {
		l.problem(at, "join some of them", "%s has %d files; the limit is %d", name, len(files), maxDirectory)
		return nil
	}
	return files
}

// completeManifests reports those that cannot be applied, and adds the namespaces that entries name.
// One that a manifest declares is left to that manifest: the bare one would remove its labels.
func (l *loader) completeManifests() {
	declared := map[string]bool{}
	for _, m := range l.AllManifests() {
		for _, o := range m.Objects {
			declared[o.Name] = declared[o.Name] || o.IsNamespace()
		}
	}
	for _, m := range l.AllManifests() {
		m.Skipped = l.skippedDirectories(m)
		if m.Problem != nil && !m.isMalformed && len(m.Skipped) > 0 {
			m.Problem.Fix = "list its subdirectories instead: " + report.Names(m.Skipped, report.Most)
		}
		if m.Problem != nil {
			located := []config.Problem{*m.Problem}
			l.Documents.Locate(located)
			m.Problem, l.Unbuildable = &located[0], append(l.Unbuildable, located...)
		} else if m.Namespace != "" && !declared[m.Namespace] {
			m.Objects = slices.Insert(m.Objects, 0, manifest.Namespace(m.Namespace))
		}
	}
}
