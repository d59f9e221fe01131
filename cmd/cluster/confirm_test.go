package cluster

import (
	"errors"
	"io"
	"strings"
	"testing"

	"github.com/hactl/hactl/cmd/cli"
)

func TestEachQuestionGetsItsOwnLine(t *testing.T) {
	s := cli.Streams{In: oneByOne(strings.NewReader("y\nn\n")), Err: io.Discard}
	for _, want := range []bool{true, false} {
		if got, err := cli.Confirmed(t.Context(), s, errors.New("no answer")); err != nil || got != want {
			t.Errorf("got %t, %v; want %t", got, err, want)
		}
	}
}
