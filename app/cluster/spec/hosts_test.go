package spec

import (
	"fmt"
	"strings"
	"testing"
)

func TestTwoStackedMembersGetAWarning(t *testing.T) {
	for _, c := range []struct {
		reason, example, third string
		warns                  bool
	}{
		{"three control planes", "stacked", "name: cp-3,", false},
		{"one of them leaves", "stacked", "name: cp-3, absent: true,", true},
		{"etcd has its own hosts", "external-etcd", "name: cp-3, absent: true,", false},
	} {
		s, err := load(strings.Replace(example(t, c.example), "name: cp-3,", c.third, 1))
		if err != nil {
			t.Fatalf("%s: %v", c.reason, err)
		}
		if strings.Contains(fmt.Sprint(s.Warnings), "neither may fail") != c.warns {
			t.Errorf("%s: got %q", c.reason, s.Warnings)
		}
	}
}
