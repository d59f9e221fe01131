package cluster_test

import (
	"context"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/cluster"
	"github.com/hactl/hactl/app/cluster/clustertest"
	"github.com/hactl/hactl/app/cluster/fleet"
	"github.com/hactl/hactl/app/cluster/plan/step"
	"github.com/hactl/hactl/cmd"
	"github.com/hactl/hactl/config/kubeadm/kubeadmtest"
	"github.com/hactl/hactl/config/release"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/state"
)

// site is a file from docs/examples, and simulated machines for its hosts.
type site struct {
	testing.TB
	*clustertest.World
	file, dir string
	// in has the options of the next runs, and operator is the machine of the latest one.
	in       cluster.Input
	operator *clustertest.Operator
	// neighbor has the machines of another cluster, or is nil.
	neighbor *clustertest.World
	// promised is what each plan of the latest run has said about the API before it asked.
	promised []step.Availability
}

// asTested gives an example the patch release that the tests name.
var asTested = strings.NewReplacer(release.Default().NewestPatch(), release.Default().Version).Replace

func newSite(t testing.TB, example string) *site {
	file, err := os.ReadFile("../../docs/examples/" + example + ".yaml")
	if err != nil {
		t.Fatal(err)
	}
	return &site{TB: t, World: clustertest.NewWorld(), file: asTested(kubeadmtest.WithoutEncryption(string(file))), dir: t.TempDir()}
}

// simulate runs a test in simulated time, and then checks every command line that a host got.
func simulate(t *testing.T, example string, test func(*site)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, example)
		defer time.Sleep(time.Hour) // for commands that have lost their connection
		test(s)
		for _, argv := range s.Calls {
			checkCommandLine(t, argv)
		}
	})
}

var commandTree = sync.OnceValue(cmd.Tree)

func checkCommandLine(t *testing.T, argv []string) {
	line := strings.Join(argv, " ")
	if strings.Contains(line, clustertest.TokenSecret) || strings.Contains(line, clustertest.CertificateKey) {
		t.Errorf("a secret is in the process list: %s", line)
	}
	if !strings.Contains(argv[0], "hactl") {
		return
	}
	treeInUse.Lock()
	defer treeInUse.Unlock()
	c, rest, err := commandTree().Find(argv[1:])
	if err == nil {
		err = c.ParseFlags(rest)
	}
	if err == nil {
		err = c.ValidateArgs(c.Flags().Args())
	}
	if err != nil || c.Annotations["group"] != "" {
		t.Fatalf("hactl does not accept %q: %v", line, err)
	}
}

// input reads the file as a new operator, and installs machines for new hosts.
func (s *site) input() cluster.Input {
	s.Helper()
	in := s.in
	var err error
	if in.Spec, err = cluster.Load("cluster.yaml", s.dir, []byte(s.file)); err != nil {
		s.Fatal(err)
	}
	for _, h := range in.Spec.Hosts {
		if s.Machines[h.Name] == nil && s.at(h.Address.String()) == nil {
			s.Meanwhile(func() { s.Install(h.Name, h.Address.String()) })
		}
	}
	open := func() (io.ReadCloser, error) { return io.NopCloser(strings.NewReader("hactl")), nil }
	binaries := fleet.Binaries{"amd64": {SHA256: clustertest.Sum("hactl"), Open: open}}
	s.operator, s.Changes = &clustertest.Operator{World: s.World, Neighbor: s.neighbor}, nil
	in.Access = fleet.Options{Dialer: s.operator, Binary: binaries.For, Version: ownVersion, Notify: func(cluster.Event) {}}
	s.promised = nil
	in.Confirm = func(_ context.Context, r *cluster.Result) error {
		if r.Cost != nil {
			s.promised = append(s.promised, r.Cost.API)
		}
		return nil
	}
	return in
}

const ownVersion = "v1.2.0"

// at returns the machine with an address, in either cluster, or nil.
func (s *site) at(address string) *clustertest.Machine {
	for _, w := range []*clustertest.World{s.World, s.neighbor} {
		if w == nil {
			continue
		}
		for _, m := range w.Machines {
			if m.Addresses[0] == address {
				return m
			}
		}
	}
	return nil
}

func (s *site) edit(old, replacement string) {
	s.Helper()
	if !strings.Contains(s.file, old) {
		s.Fatalf("the file has no %q", old)
	}
	s.file = strings.ReplaceAll(s.file, old, replacement)
}

// set adds a line to the document of a kind.
func (s *site) set(kind, line string) { s.edit("kind: "+kind+"\n", "kind: "+kind+"\n"+line+"\n") }

func (s *site) add(name, role string) {
	n := strings.Count(s.file, "- {name")
	s.edit("\nhosts:\n", fmt.Sprintf("\nhosts:\n- {name: %s, address: 10.1.%d.%d, role: %s}\n", name, n/200, n%200+1, role))
}

// addWorkers adds worker-2 to worker-N.
func (s *site) addWorkers(n int) {
	for i := 2; i <= n; i++ {
		s.add(fmt.Sprint("worker-", i), "worker")
	}
}

func (s *site) markAbsent(name string) { s.edit("name: "+name+",", "name: "+name+", absent: true,") }

func (s *site) wipe(name string) { s.Install(name, s.Machines[name].Addresses[0]) }

func (s *site) writeLocal(name, content string) string {
	name = filepath.Join(s.dir, name)
	if err := os.WriteFile(name, []byte(content), 0o600); err != nil {
		s.Fatal(err)
	}
	return name
}

// outcome is what a user sees of a run.
type outcome struct {
	*site
	text string
	code faults.Code
}

// result is that of any command.
type result interface{ Text(io.Writer) error }

func (s *site) saw(r result, err error) outcome {
	s.Helper()
	o := outcome{site: s}
	if err != nil {
		x := app.Explain(err)
		o.text, o.code = x.String(), x.Code
	} else {
		var text strings.Builder
		if err := r.Text(&text); err != nil {
			s.Fatal(err)
		}
		o.text = text.String()
		if judged, has := r.(interface{ Code() faults.Code }); has {
			o.code = judged.Code()
		}
	}
	s.checkAdvice(o.text)
	return o
}

func (s *site) apply() outcome { return s.saw(cluster.Apply(s.Context(), s.input())) }

func (o outcome) exits(code faults.Code, texts ...string) outcome {
	o.Helper()
	if o.code != code || slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(o.text, text) }) {
		o.Fatalf("exit code %d, want %d and %q:\n%s\nafter:\n%s", o.code, code, texts, o.text, strings.Join(o.Changes, "\n"))
	}
	return o
}

// ran checks that the last run's changes include commands with these beginnings, in order.
func (s *site) ran(commands ...string) {
	s.Helper()
	for _, change := range s.Changes {
		if len(commands) > 0 && strings.HasPrefix(strings.Replace(change, "hactl ", "", 1), commands[0]) {
			commands = commands[1:]
		}
	}
	if len(commands) > 0 {
		s.Fatalf("%q is missing or out of order:\n%s", commands[0], strings.Join(s.Changes, "\n"))
	}
}

func (s *site) neverRan(part string) {
	s.Helper()
	for _, change := range s.Changes {
		if strings.Contains(change, part) {
			s.Fatalf("this should not have run: %s", change)
		}
	}
}

func (s *site) unchanged() {
	s.Helper()
	s.neverRan("")
}

// failOn makes a host's commands with that beginning fail.
func (s *site) failOn(host, command string, err error) {
	s.Before = func(m *clustertest.Machine, line string) error {
		if m.Hostname == host && strings.HasPrefix(line, "hactl "+command) {
			return err
		}
		return nil
	}
}

func equal[T any](t testing.TB, what string, want, got T) {
	t.Helper()
	if diff := cmp.Diff(want, got); diff != "" {
		t.Fatalf("%s (-want +got):\n%s", what, diff)
	}
}

// filesOf returns the disk of a machine without the copy of hactl that each command may leave there, and without
// the record of the last run.
func filesOf(m *clustertest.Machine) map[string]string {
	disk := maps.Clone(m.Disk)
	maps.DeleteFunc(disk, func(name, _ string) bool { return filepath.Dir(name) == state.ProgramsDir })
	delete(disk, state.LastRunFile)
	return disk
}
