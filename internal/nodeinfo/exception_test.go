package nodeinfo

import (
	"fmt"
	"strings"
	"testing"
)

func TestParseExceptions(t *testing.T) {
	for text, want := range map[string]string{
		"db=ignore-budget,may-go-down  db/Cluster/pg=not-awaited": "[db=may-go-down,ignore-budget db/Cluster/pg=not-awaited]",
		"db/pg=may-go-dwon":      `"may-go-dwon" is not`,
		"db/pg":                  "allows nothing",
		"db/../x=not-awaited":    "is not NAMESPACE",
		"=not-awaited":           "is not NAMESPACE",
		"db/\x1b[2J=not-awaited": `"db/\x1b[2J" is not`,
	} {
		got := fmt.Sprint(ParseExceptions(text))
		if !strings.Contains(got, want) {
			t.Errorf("%q: %s, want %s", text, got, want)
		}
	}
}

func TestExceptionMatches(t *testing.T) {
	pg := Workload{Kind: "StatefulSet", Namespace: "db", Name: "pg"}
	for target, want := range map[string]bool{
		"db": true, "db/pg": true, "db/statefulset/pg": true, "db/Deployment/pg": false, "shop/pg": false, "db/p": false,
	} {
		e, err := ParseTarget(target)
		if err != nil || e.Matches(pg) != want {
			t.Errorf("%s: matches is not %t; %v", target, want, err)
		}
	}
}
