package spec

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/kubeadm"
	"github.com/hactl/hactl/config/kubeadm/document"
	"github.com/hactl/hactl/config/textfile"
)

// loader builds a Spec, and collects the mistakes that the decoder cannot see.
type loader struct {
	Spec
	dir      string
	problems []config.Problem
	keep     []string
	// unmatched has the selectors that match no host.
	unmatched []config.Problem
	// imported says that a host has written the file, so that no local file is opened. Wanted are those
	// that it names.
	imported bool
	wanted   []string
	// opened has the absolute paths of the local files that have been read.
	opened map[string]bool
}

// Load reads the content of a file. Source names it in messages, and the local paths in it are
// relative to dir. The error is a *kubeadm.Error with every mistake.
func Load(source, dir string, data []byte) (*Spec, error) {
	return (&loader{dir: dir, Spec: Spec{Source: source}}).load(data)
}

// CheckImported is Load for a file that is made of a host's answers. It opens no local file, and returns the
// names of those that Load would open.
func CheckImported(source string, data []byte) (localFiles []string, _ error) {
	l := &loader{imported: true, Spec: Spec{Source: source}}
	_, err := l.load(data)
	return l.wanted, err
}

func (l *loader) load(data []byte) (*Spec, error) {
	source := l.Source
	_, err := kubeadm.Load(source, data, l.read)
	failure := &kubeadm.Error{Source: source}
	if err != nil && !errors.As(err, &failure) {
		return nil, err
	}
	switch {
	case len(failure.Problems) > 0 && len(l.Documents.Kinds) == 0 && IsForeign(data): // to correct it leads nowhere
		first := failure.Problems[0]
		first.Fix = FirstFileFix
		return nil, &kubeadm.Error{Source: source, Problems: []config.Problem{first}}
	case l.Documents.Hosts != nil && l.Documents.Init != nil:
		l.warnOfUnmatched()
		l.warnOfTwoMembers()
		l.takeDefaults()
		l.warnOfAnonymous()
		l.checkRegistrations()
		l.checkPlaneTaints()
		l.checkSubnets()
		l.completeManifests()
		l.checkUsable()
		l.checkKeys()
		l.checkKeyless()
		l.Kept = slices.DeleteFunc(l.keep, l.sets)
	case err == nil: // otherwise, the document may only be unreadable
		l.problem("", "start from an example: hactl help examples/stacked.yaml; or, "+FirstFileFix,
			"needs a ClusterConfiguration and a Hosts document")
	}
	if l.addProblems(failure); len(failure.Problems) > 0 {
		return nil, failure
	}
	slices.SortFunc(l.Hosts, func(a, b Host) int { return strings.Compare(a.Name, b.Name) })
	l.notImported = readNotImported(textfile.Decode(data))
	l.Record, err = l.record(data)
	return &l.Spec, err
}

// read gets the documents before they have defaults.
func (l *loader) read(docs *kubeadm.Documents) {
	l.Documents = docs
	if docs.Join != nil {
		l.readJoin(docs.Join)
	}
	if docs.Hosts == nil {
		return
	}
	l.readHosts(docs.Hosts.Hosts)
	l.readSettings(docs.Hosts)
	l.readMachines(docs.Hosts)
	l.readRegistries(docs.Hosts.Registries)
	l.readProxy(docs.Hosts.Proxy)
	l.readCharts(docs.Hosts)
	l.readSnapshots(docs.Hosts.Snapshots)
	l.readMetricsDir(docs.Hosts.MetricsDir)
	l.readExceptions(docs.Hosts.DrainExceptions)
	l.readDrainChecks(docs.Hosts.DrainChecks)
	l.keep = l.readKeep(docs.Hosts.Keep)
	l.readFiles(docs.Hosts)
	if docs.Init != nil {
		l.readInit(docs.Init)
		l.readCluster(&docs.Init.Cluster)
	}
}

func (l *loader) takeDefaults() {
	l.Cluster, l.Kinds, l.Warnings = l.Documents.Init.Cluster, l.Documents.Kinds, l.Documents.Warnings
	l.controlPlanes, l.workers = *l.Documents.Init, *config.NewJoin()
	if l.Documents.Join != nil {
		l.workers = *l.Documents.Join
	}
	l.workers.Default()
	l.controlPlanes.Node.PullSerial = l.Documents.AsksForSerialPulls(kubeadm.KindInit)
	l.workers.Node.PullSerial = l.Documents.AsksForSerialPulls(kubeadm.KindJoin)
}

func (l *loader) problem(path, fix, format string, args ...any) {
	l.problems = append(l.problems, config.Problem{Path: path, What: fmt.Sprintf(format, args...), Fix: fix})
}

// addProblems merges the loader's problems into the decoder's. A value that could not be
// decoded is not also reported as missing.
func (l *loader) addProblems(e *kubeadm.Error) {
	l.Documents.Locate(l.problems)
	decoded := e.Problems
	addHints(decoded)
	for _, p := range l.problems {
		follows := func(d config.Problem) bool { return d.Path != "" && strings.HasPrefix(p.Path+".", d.Path+".") }
		if !slices.ContainsFunc(decoded, follows) {
			p.Source = e.Source
			e.Problems = append(e.Problems, p)
		}
	}
	document.SortByPlace(e.Problems)
	if len(e.Problems) > document.MaxProblems {
		e.Problems, e.More = e.Problems[:document.MaxProblems], true
	}
}
