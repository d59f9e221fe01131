package render_test

import (
	"encoding/json"
	"io"
	"strings"
	"testing"

	"github.com/hactl/hactl/cmd/render"
)

func TestGoTemplate(t *testing.T) {
	object := json.RawMessage(`{"kind":"Images","images":["a","b"],"size":21000000,"seconds":1.5}`)
	for template, want := range map[string]string{
		`{{index . "images" 0}}`:                             "a",
		`{{eq .kind "x" "Images"}} {{ne .kind "x"}}`:         "true true",
		`{{printf "%d" (len .images)}}`:                      "2",
		`{{.size}} {{eq .size 21000000}} {{.seconds}}`:       "21000000 true 1.5",
		`{{printf "%d %.1f" .size .size}}`:                   "21000000 21000000.0",
		`{{eq .missing "x"}} {{.missing.deeper}}`:            "false <no value>",
		`{{range .images}}{{.}}{{break}}{{end}}`:             "a",
		`{{define "x"}}<{{.}}>{{end}}{{template "x" .kind}}`: "<Images>",
		``: "",
	} {
		var out strings.Builder
		r, err := render.New(render.Options{
			Format: "go-template=" + template, Out: &out, Err: io.Discard, Terminal: func() int { return 0 },
		})
		if err == nil {
			err = r.Result(shown{object})
		}
		if err != nil || out.String() != want {
			t.Errorf("%s: %q (%v), want %q", template, out.String(), err, want)
		}
	}
}
