package render

import (
	"encoding/json"
	"io"
	"time"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/workflow"
)

// jsonLines writes one JSON object a line: {"type":"event",…} for each
// event, then {"type":"result",…} or {"type":"error",…}.
type jsonLines struct{ out io.Writer }

// SchemaVersion is the field schemaVersion of every JSON line. It changes only when a
// field is removed or changes its meaning, not when one is added.
const SchemaVersion = 1

type resultLine struct {
	Type    string `json:"type"`
	Result  Result `json:"result"`
	Version int    `json:"schemaVersion"`
}

type errorLine struct {
	Type    string          `json:"type"`
	What    string          `json:"what"`
	Phase   string          `json:"phase,omitempty"`
	Why     string          `json:"why,omitempty"`
	Fix     []string        `json:"fix,omitempty"`
	Code    faults.Code     `json:"code"`
	Reason  string          `json:"reason,omitempty"`
	Actions []faults.Action `json:"actions,omitempty"`
	Version int             `json:"schemaVersion"`
}

type eventLine struct {
	Type    string    `json:"type"`
	Time    time.Time `json:"time"`
	Host    string    `json:"host,omitempty"` // with Step, only in hactl cluster
	Step    string    `json:"step,omitempty"`
	Phase   string    `json:"phase"`
	Kind    string    `json:"kind"`
	Seconds float64   `json:"seconds"` // since the phase started
	Reason  string    `json:"reason,omitempty"`
	Code    string    `json:"code,omitempty"` // of some warnings
	Error   string    `json:"error,omitempty"`
	Version int       `json:"schemaVersion"`
}

func (*jsonLines) Title(string) {}

func (*jsonLines) Ask(string) {}

func (j *jsonLines) Event(e workflow.Event) { WriteHostEvent(j.out, "", "", e) }

// WriteHostEvent writes the JSON line of an event within a step on another host.
func WriteHostEvent(out io.Writer, host, step string, e workflow.Event) {
	line := eventLine{
		Host: host, Step: step,
		Type: "event", Time: e.At.UTC(), Phase: e.Phase, Kind: string(e.Kind),
		Seconds: e.Elapsed.Seconds(), Reason: e.Reason, Code: e.Code, Version: SchemaVersion,
	}
	if e.Err != nil {
		line.Error = e.Err.Error()
	}
	_ = (&jsonLines{out}).write(line)
}

func (j *jsonLines) Result(r Result) error {
	return j.write(resultLine{"result", r, SchemaVersion})
}

func (j *jsonLines) Error(x app.Explanation) {
	_ = j.write(errorLine{
		Type: "error", What: x.What, Phase: x.Phase, Why: x.Why, Code: x.Code, Reason: x.Reason,
		Fix: x.Fix.Texts(), Actions: x.Fix.Commands(), Version: SchemaVersion,
	})
}

func (j *jsonLines) write(v any) error {
	e := json.NewEncoder(j.out)
	e.SetEscapeHTML(false) // commands hold "&&" and "<token>"
	return e.Encode(v)
}
