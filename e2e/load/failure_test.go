package load

import (
	"context"
	"errors"
	"io"
	"slices"
	"testing"
	"time"
)

func TestExplain(t *testing.T) {
	at := func(s int) time.Time { return time.Unix(int64(s), 0) }
	notes, moves := []note{{at(1), "first"}, {at(5), "second"}, {at(11), "third"}, {at(30), "last"}}, []time.Time{at(11)}
	for name, c := range map[string]struct {
		at             int
		method, server string
		err            error
		want           Class
	}{
		"DroppedWrite":       {10, "PATCH", "cp-1", errors.New("500 Internal Server Error: etcdserver: request timed out"), LeaderMove},
		"WriteAfterTheMove":  {12, "PATCH", "cp-1", context.DeadlineExceeded, Late},
		"WriteLongBefore":    {2, "PATCH", "cp-1", context.DeadlineExceeded, Late},
		"ReadDuringTheMove":  {10, "GET", "cp-1", context.DeadlineExceeded, Late},
		"CutDuringTheMove":   {10, "PATCH", "cp-1", io.EOF, Cut},
		"NoConnection":       {10, "PATCH", "", context.DeadlineExceeded, Unconnected},
		"RefusedByTheServer": {10, "GET", "cp-1", errors.New("429 Too Many Requests"), Rejected},
	} {
		got := explain(Failure{At: at(c.at), Took: 5 * time.Second, Method: c.method, Server: c.server, Err: c.err}, notes, moves)
		if got.Class != c.want || c.at == 10 && !slices.Equal(got.During, []string{"second", "third"}) {
			t.Errorf("%s: %s, want the class %s", name, got, c.want)
		}
	}
}
