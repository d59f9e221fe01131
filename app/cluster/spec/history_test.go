package spec

import (
	"slices"
	"strings"
	"testing"
)

// The hosts may have the old value or the new one, so an imported file must neither set nor remove it.
func TestImportLeavesAnUnprovenEditAlone(t *testing.T) {
	recordWith := func(settings string) []byte {
		s, err := load(strings.Replace(example(t, "stacked"), "kind: Hosts\n", "kind: Hosts\n"+settings+"\n", 1))
		if err != nil {
			t.Fatal(err)
		}
		return s.Record
	}
	stored, err := Follow(
		recordWith("sysctls: {vm.swappiness: 2}\npackages: [jq, tree]"),
		recordWith("sysctls: {vm.swappiness: 1}\npackages: [jq]"), true)
	if err != nil {
		t.Fatal(err)
	}
	r, err := ReadRecord(stored)
	if err != nil {
		t.Fatal(err)
	}
	if got := r.WithoutUnproven(); !slices.Equal(got, []string{"packages", "sysctls"}) {
		t.Errorf("it warns of %q", got)
	}
	if len(r.Hosts.Sysctls) > 0 || !slices.Equal(r.Hosts.Keep, []string{"sysctls"}) {
		t.Errorf("it sets %v, and keeps %q", r.Hosts.Sysctls, r.Hosts.Keep)
	}
	if !slices.Equal(r.Hosts.Packages, []string{"jq"}) { // none is ever removed
		t.Errorf("it has the packages %q", r.Hosts.Packages)
	}
}
