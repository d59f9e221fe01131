package survival

import (
	"fmt"
	"testing"
)

func probed(s State) edit { return func(p *Picture) { p.Probe = s } }

func TestNow(t *testing.T) {
	noHolder := held(Holder{Host: "lb-1", State: Down})
	for _, c := range []struct {
		reason string
		edits  []edit
		want   string
	}{
		{"the endpoint answers", []edit{dead("c"), probed(Up)}, "yes "},
		{"without a probe, the picture decides", nil, "yes "},
		{"something unknown serves it", []edit{noHolder, probed(Up)}, "yes "},
		{"it refuses", []edit{probed(Down)}, "no endpoint"},
		{"slow is not dead", []edit{probed(Unsure)}, "unknown endpoint"},
		{"silence with a cause", []edit{noHolder, probed(Unsure)}, "no endpoint"},
		{"no server is ready", []edit{noAPI, probed(Unsure)}, "no api-server"},
		{"no quorum, whatever answers", []edit{dead("b"), dead("c"), probed(Up)}, "no quorum"},
		{"nothing has answered in time", []edit{func(p *Picture) { *p = Picture{Unlisted: "timeout", Probe: Unsure} }}, "unknown api-server"},
	} {
		p := stacked(3)
		for _, edit := range c.edits {
			edit(&p)
		}
		if v := p.Now(); fmt.Sprint(v.Answer, " ", v.Need) != c.want {
			t.Errorf("%s: %+v, want %s", c.reason, v, c.want)
		}
	}
}
