package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// scriptedGo logs the pattern of tests, and passes those of them that $PASSING lists.
const scriptedGo = `#!/bin/sh
while [ "$1" != -run ]; do shift; done
echo "$2$HACTL_PART" >>"$0.log"
eval "$DURING"
for test in $PASSING; do
	echo "$test" | grep -qE "$2" && echo '{"Action": "pass", "Test": "'$test'"}'
done
exit ${CODE:-0}
`

// commitShards makes a repository with these shards and passes, and puts scriptedGo on the path.
func commitShards(t *testing.T, shards, passes string) (commit, goLog string) {
	if _, err := exec.LookPath("git"); err != nil {
		t.Skip("git is not installed")
	}
	bin := t.TempDir()
	write(t, filepath.Join(bin, "go"), scriptedGo)
	write(t, filepath.Join(bin, "make"), "#!/bin/sh\necho \"$2\" >>\"${0%/*}/go.log\"\nexit ${RACES:-0}\n")
	t.Setenv("PATH", bin+":"+os.Getenv("PATH"))
	t.Setenv("GIT_CONFIG_GLOBAL", os.DevNull)
	t.Chdir(t.TempDir())
	write(t, shardsFile, shards)
	write(t, passesFile, passes)
	write(t, ".gitignore", "logs\n")
	if _, err := git("init"); err != nil {
		t.Fatal(err)
	}
	return commitFile(t, "main.go"), filepath.Join(bin, "go.log")
}

// commitFile changes a file, and commits everything.
func commitFile(t *testing.T, file string) (commit string) {
	before, _ := os.ReadFile(file) // it may be new
	write(t, file, string(before)+"// another line\n")
	for _, args := range []string{"add .", "-c user.name=a -c user.email=a@example.com commit -m a", "rev-parse --short HEAD"} {
		out, err := git(strings.Fields(args)...)
		if err != nil {
			t.Fatal(err)
		}
		commit = strings.TrimSpace(out)
	}
	return commit
}

// ran returns what the scripted programs were asked to run since the last call.
func ran(t *testing.T, goLog string) string {
	data, _ := os.ReadFile(goLog) // nothing may have run
	write(t, goLog, "")
	return strings.Join(strings.Fields(strings.NewReplacer("^(", "", ")$", "").Replace(string(data))), " ")
}

func TestSoakRecordsOnlyCommittedPasses(t *testing.T) {
	commit, _ := commitShards(t, "a ./e2e TestA\nb ./e2e TestB\nfails ./e2e TestC CODE=1\nskips ./e2e TestE\ndirty ./e2e TestD\n",
		"a 5m0s 0000000\nfails 1m0s 1111111\n")
	t.Setenv("PASSING", "TestA TestB TestC TestD")
	for _, name := range []string{"a", "b", "fails", "skips", "dirty"} {
		if name == "dirty" {
			write(t, "new.go", "package new\n")
		}
		if err := soak(name, false); (err != nil) != (name == "fails" || name == "skips") {
			t.Fatalf("shard %s: %v", name, err)
		}
	}
	got, err := readPasses()
	if err != nil {
		t.Fatal(err)
	}
	if len(got) != 3 || got["a"].commit != commit || got["a"].took == 5*time.Minute || got["b"].commit != commit ||
		got["fails"] != (pass{time.Minute, "1111111"}) {
		t.Errorf("want new passes of a and b at %s, and the old one of fails; got %v", commit, got)
	}
}

func TestSoakRepeatsOnlyWhatFailed(t *testing.T) {
	commit, goLog := commitShards(t, "a ./e2e TestA TestB TestC\n", "")
	for _, round := range []struct {
		passing              string
		onlyFailed, recorded bool
	}{{"TestC", false, false}, {"TestA", false, false}, {"TestB", true, false}, {"TestC", true, true}} {
		t.Setenv("PASSING", round.passing)
		failure := soak("a", round.onlyFailed)
		passes, err := readPasses()
		if err != nil {
			t.Fatal(err)
		}
		if (failure == nil) != round.recorded || (passes["a"].commit == commit) != round.recorded {
			t.Fatalf("%+v: %v; the passes are %v", round, failure, passes)
		}
	}
	const want = "^(TestA|TestB|TestC)$\n^(TestA|TestB|TestC)$\n^(TestB|TestC)$\n^(TestC)$\n"
	if got := read(t, goLog); got != want {
		t.Errorf("go test ran:\n%s", got)
	}
}

func TestSoakRecordsOnlyAWholeLife(t *testing.T) {
	commitShards(t, "life ./e2e TestLife\n", "")
	t.Setenv("PASSING", "TestLife")
	for _, name := range []string{"HACTL_FROM", "HACTL_OPERATIONS"} {
		t.Setenv(name, "2")
		failure := soak("life", false)
		if passes, err := readPasses(); failure != nil || err != nil || len(passes) > 0 {
			t.Errorf("with %s: %v, %v; the passes are %v", name, failure, err, passes)
		}
		t.Setenv(name, "")
	}
}

func TestFailedContinuesOnlyWithTheSameProduct(t *testing.T) {
	for file, want := range map[string]string{
		"app/init.go":                "TestA|TestB",
		"go.mod":                     "TestA|TestB",
		"Makefile":                   "TestA|TestB",
		"templates/unit.tmpl":        "TestA|TestB",
		"docs/examples/stacked.yaml": "TestA|TestB",
		"app/init_test.go":           "TestB",
		"app/testdata/a.golden":      "TestB",
		"app/apptest/world.go":       "TestB",
		"e2e/nodes/lab.go":           "TestB",
		"docs/support.md":            "TestB",
	} {
		t.Run(file, func(t *testing.T) {
			_, goLog := commitShards(t, "a ./e2e TestA TestB\n", "")
			t.Setenv("PASSING", "TestA")
			if soak("a", false) == nil || ran(t, goLog) != "TestA|TestB" {
				t.Fatal("the first run has not failed")
			}
			fix := commitFile(t, file)
			t.Setenv("PASSING", "TestA TestB")
			failure := soak("a", true)
			passes, err := readPasses()
			if got := ran(t, goLog); failure != nil || err != nil || got != want || passes["a"].commit != fix {
				t.Errorf("%s ran, want %s; the passes are %v, want one at %s: %v, %v", got, want, passes, fix, failure, err)
			}
		})
	}
}

func TestCommitsDrawEachPart(t *testing.T) {
	s := shard{env: []string{"HACTL_PART=?/3"}}
	drawn := map[string]int{}
	for i := range 60 {
		commit := fmt.Sprintf("%07x", i*104729)
		part := s.variables(commit)[0]
		if longer := s.variables(commit + "ab")[0]; longer != part {
			t.Errorf("commit %s draws %s, and %s by a longer name", commit, part, longer)
		}
		drawn[part]++
	}
	if len(drawn) != 3 || min(drawn["HACTL_PART=1/3"], drawn["HACTL_PART=2/3"], drawn["HACTL_PART=3/3"]) < 10 {
		t.Errorf("60 commits have drawn %v", drawn)
	}
}

func TestPassedSinceNamesTheOldestPass(t *testing.T) {
	first, _ := commitShards(t, "a ./e2e TestA\nb ./e2e TestB +release\nrare ./e2e TestC +on-demand\n", "")
	second := commitFile(t, "main.go")
	third := commitFile(t, "main.go")
	shards, err := readShards()
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		passes map[string]pass
		want   string
	}{
		{map[string]pass{"a": {commit: third}, "b": {commit: second}, "rare": {commit: first}}, "with commit " + second},
		{map[string]pass{"a": {commit: first}, "b": {commit: third}}, "with commit " + first},
		{map[string]pass{"a": {commit: third}}, "no pass: b."},
		{map[string]pass{"a": {commit: third}, "b": {commit: "1111111"}}, "lacks the history"},
	} {
		if got := passedSince(shards, c.passes); !strings.Contains(got, c.want) {
			t.Errorf("%v: want %q in: %s", c.passes, c.want, got)
		}
	}
}
