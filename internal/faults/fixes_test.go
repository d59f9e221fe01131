package faults_test

import (
	"slices"
	"testing"

	"github.com/hactl/hactl/internal/faults"
)

type result struct {
	Fix  faults.Fixes `json:"fix"`
	Node string       `json:"node"`
}

func TestFixesKeepTheirCommandsInJSON(t *testing.T) {
	restart := faults.Action{Text: "restart it", Command: "a && b"}
	const words = `{"fix":["wait"],"node":"cp-1"}`
	const both = `{"fix":["wait","restart it: a && b"],"actions":[{"text":"restart it","command":"a && b"}],"node":"cp-1"}`
	for want, fixes := range map[string]faults.Fixes{words: faults.Words("wait"), both: faults.Words("wait").With(restart)} {
		object, err := faults.EncodeFixes(result{Fix: fixes, Node: "cp-1"}, "fix", fixes)
		if err != nil || string(object) != want {
			t.Errorf("got %s and %v, want %s", object, err, want)
		}
		var read result
		if err := faults.DecodeFixes(object, &read, &read.Fix); err != nil || !slices.Equal(read.Fix, fixes) {
			t.Errorf("%s is read as %+v: %v", object, read.Fix, err)
		}
	}
}

func TestAnActionWithoutACommandIsOnlyWords(t *testing.T) {
	hint := faults.Action{Text: "see its log", Looks: true}
	if got := faults.Offer(hint); !slices.Equal(got, faults.Words(hint.String())) {
		t.Errorf("got %+v", got)
	}
}
