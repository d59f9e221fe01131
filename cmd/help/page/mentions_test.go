package page_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/hactl/hactl/cmd/help/page"
)

func TestMentionsNamesTheInnermostSections(t *testing.T) {
	got := page.Mentions([]string{"maxsessions"})
	if !slices.Contains(got, "cluster.md ssh") || slices.Contains(got, "cluster.md manage-a-cluster") {
		t.Errorf("got %q", got)
	}
	for _, topic := range page.Mentions([]string{"jump", "host"}) {
		name, anchor, _ := strings.Cut(topic, " ")
		p, _ := page.Find(name)
		if text, _ := p.Part(anchor); !strings.Contains(strings.ToLower(text), "jump") {
			t.Errorf("%s does not have the words", topic)
		}
	}
	for _, word := range []string{"axsessions", "max.essions", "\xff"} {
		if got := page.Mentions([]string{word}); len(got) > 0 {
			t.Errorf("%q is found in %q", word, got)
		}
	}
}
